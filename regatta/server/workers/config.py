"""What a node and a reader process exchange on its standard input and output."""

import json
from dataclasses import asdict, dataclass
from typing import Self

HEARTBEAT = b"serving\n"


@dataclass(frozen=True, slots=True)
class EtcdWorkerConfig:
    """The settings of the etcd port."""

    table: str  # its name in hexadecimal
    node_socket: str  # path of the node's socket for the forwarded calls of this port
    is_encrypted: bool
    has_local_reads: bool
    request_bytes_max: int


@dataclass(frozen=True, slots=True)
class WorkerConfig:
    """The settings of a reader process."""

    number: int  # of the process, from 0
    node_id: int
    data_dir: str
    node_socket: str  # path of the node's socket for forwarded calls
    memory: int  # descriptor of the shared memory
    methods: tuple[str, ...]  # gRPC paths that are served
    sockets: tuple[int, ...]  # descriptors of listening sockets for clients
    cert_filename: str  # empty for no TLS
    key_filename: str
    ca_filename: str  # for clients' certificates; empty if none are required
    required_names: tuple[str, str]  # a RequiredNames for these certificates
    max_connection_age_s: float  # 0 for no limit
    max_read_age_s: float  # for reads served here; 0 for no limit
    txn_operations_max: int
    connections_max: int  # of this process
    streams_max: int  # of a connection
    allowed_hosts: tuple[str, ...]  # host names that requests may have
    checks_hosts: bool  # on every address, not only on loopback
    allowed_origins: tuple[str, ...]
    access_filename: str  # of the ACL file; empty for none
    token: str  # authenticates this process to the node if permissions are checked
    memory_max_bytes: int  # for requests and responses of this process
    log_level: str
    dev_mode: bool
    etcd: EtcdWorkerConfig | None = None  # None without an etcd port
    etcd_sockets: tuple[int, ...] = ()

    def encode(self) -> bytes:
        """Return the settings as a line of JSON."""
        return json.dumps(asdict(self)).encode() + b"\n"

    @classmethod
    def decode(cls, line: bytes) -> Self:
        """Return the settings in a line of JSON."""
        fields = json.loads(line)
        etcd = fields.pop("etcd")
        return cls(**fields, etcd=etcd and EtcdWorkerConfig(**etcd))
