"""The settings of a node, as a tree of immutable values.

The flag `--api.cert-filename` becomes `settings.api.cert_filename`; durations are in seconds, and
their names end in `_s`. `settings.admin_port` holds the `--rest.*` flags of the admin port.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from regatta.config.endpoint import Endpoint
from regatta.config.flags import Address
from regatta.config.kafka_properties import TlsFiles
from regatta.config.topic_settings import TopicSettings


@dataclass(frozen=True, slots=True)
class ApiSettings:
    """Settings of the API port."""

    address: Endpoint
    advertise_address: Endpoint | None  # None to derive it from address
    cert_filename: Path  # the certificate and the key are used only with TLS
    key_filename: Path
    ca_filename: Path | None  # verifies client certificates; None if they are not required
    allowed_cn: str  # required in client certificates, like allowed_hostname; empty allows any
    allowed_hostname: str
    max_connection_age_s: float  # 0 for no limit
    drain_s: float  # how long a stopping node keeps serving
    max_concurrent_connections: int  # 0 to derive the limit from the available memory
    max_concurrent_streams: int  # per connection
    allowed_hosts: tuple[str, ...]  # accepted by the host check, besides the certificate's names
    checks_hosts: bool  # on every address, not only on loopback
    allowed_origins: tuple[str, ...]  # of web pages, as browsers send them
    access_filename: Path | None  # the ACL file; None gives every client full access
    reflection_api: bool
    max_read_age_s: float  # maximum staleness of reads from the local replica; 0 for no limit
    workers: int  # number of additional reader processes


@dataclass(frozen=True, slots=True)
class AdminPortSettings:
    """Settings of the admin port, which serves metrics, health and the console."""

    address: Address | None  # None if the port is disabled
    encrypted: bool  # uses the certificate of the API port
    ca_filename: Path | None  # verifies client certificates; None if they are not required
    address_given: bool  # False for the default address, which may already be in use
    read_timeout_s: float
    health_socket: Path | None


@dataclass(frozen=True, slots=True)
class ConsoleSettings:
    """Settings of the web console on the admin port."""

    write: bool  # whether the console may modify data


@dataclass(frozen=True, slots=True)
class TablesSettings:
    """Settings and limits for creating tables."""

    auto_create: bool
    max: int
    max_made_per_second: int
    enabled: bool  # whether the Tables service is enabled
    names: tuple[str, ...]  # created at startup
    delete: tuple[str, ...]  # deleted at startup
    token: str = field(repr=False)  # protects the service; empty for none


@dataclass(frozen=True, slots=True)
class MaintenanceSettings:
    """Settings of the maintenance services on the API port."""

    enabled: bool
    token: str = field(repr=False)  # protects these services; empty for none


@dataclass(frozen=True, slots=True)
class TxnSettings:
    """Limits on transactions."""

    max_operations: int


@dataclass(frozen=True, slots=True)
class MemorySettings:
    """The memory limit for requests and responses."""

    max_bytes: int  # across all processes; 0 for a share of the available memory


@dataclass(frozen=True, slots=True)
class StorageSettings:
    """How this node stores its tables."""

    compression: bool


@dataclass(frozen=True, slots=True)
class ScrubSettings:
    """Settings of the background check for corrupt data."""

    max_bytes_per_second: int  # 0 disables the check


@dataclass(frozen=True, slots=True)
class HistorySettings:
    """Limits of the tables' history."""

    retention_s: float  # for tables without a retention of their own; 0 keeps none
    max_bytes: int


@dataclass(frozen=True, slots=True)
class KafkaSettings:
    """Settings of the Kafka consumer, which runs only if there are topics."""

    brokers: tuple[Address, ...]
    timeout_s: float
    group_id: str
    topics: tuple[str, ...]  # without duplicates
    ttls: tuple[tuple[str, float], ...]  # record TTLs in seconds, by topic
    check_topics: bool
    tls: TlsFiles | None  # None for no TLS
    # Additional librdkafka properties. They may contain passwords, so they are never logged.
    properties: Mapping[str, str] = field(repr=False)
    topic_settings: tuple[TopicSettings, ...]  # one for each topic
    # The properties of the Schema Registry's client, with its URL; empty without a registry.
    registry: Mapping[str, str] = field(repr=False)

    @property
    def tables(self) -> tuple[str, ...]:
        """The tables that the topics fill."""
        return tuple(setting.table for setting in self.topic_settings)


@dataclass(frozen=True, slots=True)
class MemberlistSettings:
    """The cluster and node names reported to clients."""

    cluster_name: str
    node_name: str  # empty to derive it from the node id


@dataclass(frozen=True, slots=True)
class PeerTlsSettings:
    """The raft.tls.* files with which nodes authenticate each other."""

    cert_filename: Path
    key_filename: Path
    ca_filename: Path


@dataclass(frozen=True, slots=True)
class ReplicaSet:
    """Nodes with numbered addresses, which join their cluster by themselves."""

    addresses: tuple[Address, ...]  # by ordinal, including those that are not in use
    cluster_id: int
    cluster_name: str

    def ordinal_of(self, address: str) -> int | None:
        """Return the ordinal of the node at *address*, or None if it is not in this set."""
        return next(
            (at for at, candidate in enumerate(self.addresses) if str(candidate) == address), None
        )


@dataclass(frozen=True, slots=True)
class RaftSettings:
    """The node's identity, its cluster and its directories."""

    address: Address
    listen_address: Address
    initial_members: Mapping[int, Address]  # excludes this node if it is joining
    replica_set: ReplicaSet | None
    takes_part: bool  # whether the node belongs to a cluster, even as its only member
    cluster_id: int
    node_id: int
    log_dir: Path
    log_flag: str  # the flag that sets log_dir: --raft.wal-dir or --raft.node-host-dir
    data_dir: Path  # raft.state-machine-dir with the ids appended
    tls: PeerTlsSettings | None  # between nodes
    send_queue_bytes_max: int  # per peer; 0 for the built-in limit
    rtt_s: float
    heartbeat_rtt: int  # in ticks of rtt_s, like election_rtt
    election_rtt: int
    compare_interval_s: float  # between comparisons of a table's replicas; 0 for never
    log_kept_bytes: int  # across all tables
    log_max_bytes: int
    snapshot_entries: int  # per table, like compaction_overhead; 0 for no limit
    compaction_overhead: int


@dataclass(frozen=True, slots=True)
class ReplicationSettings:
    """Settings for following a leader cluster, which any cluster may do after a switchover."""

    leaders: tuple[Endpoint, ...]  # nodes of the leader or of follower clusters; used one at a time
    ca_filename: Path | None  # None for the system's CAs
    cert_filename: Path | None
    key_filename: Path | None
    server_name: str  # expected in the server certificate; empty for the address's host
    skips_verification: bool
    local_tables: frozenset[bytes]
    selected_tables: tuple[bytes, ...]  # patterns; none for all tables
    delay_s: float
    undelayed_tables: tuple[bytes, ...]  # patterns
    copies_max: int  # maximum concurrent full table copies
    copy_bytes_per_s: int  # 0 for no limit
    token: str = field(repr=False)  # empty for none


@dataclass(frozen=True, slots=True)
class ReplicationPortSettings:
    """The separate port for follower clusters."""

    address: Endpoint
    cert_and_key: tuple[Path, Path] | None  # None without TLS
    ca_filename: Path | None  # verifies client certificates; None if they are not required


@dataclass(frozen=True, slots=True)
class EtcdSettings:
    """The port that serves a table through etcd's API."""

    address: Endpoint
    advertise_address: Endpoint | None
    table: bytes
    is_topic: bool  # this node fills the table from Kafka
    has_local_reads: bool  # a follower cluster serves linearizable reads without its leader cluster
    progress_interval_s: float
    txn_operations_max: int
    request_bytes_max: int


@dataclass(frozen=True, slots=True)
class Settings:
    """All settings of a node."""

    dev_mode: bool
    core_dumps: bool
    log_level: str  # DEBUG, INFO, WARN or ERROR
    api: ApiSettings
    admin_port: AdminPortSettings
    console: ConsoleSettings
    tables: TablesSettings
    maintenance: MaintenanceSettings
    txn: TxnSettings
    memory: MemorySettings
    storage: StorageSettings
    scrub: ScrubSettings
    history: HistorySettings
    etcd: EtcdSettings | None  # None unless the node serves etcd's API
    kafka: KafkaSettings
    memberlist: MemberlistSettings
    raft: RaftSettings
    replication: ReplicationSettings
    replication_port: ReplicationPortSettings | None  # None if followers only use the API port
    followers_bytes_per_s: int  # combined send rate to follower clusters; 0 for no limit
    shown: Mapping[str, str]  # every flag as a string, with secrets masked
    given: Mapping[str, str]  # the location of each explicitly set flag
    # About settings without effect, such as compatibility flags and unknown keys.
    warnings: tuple[str, ...]
