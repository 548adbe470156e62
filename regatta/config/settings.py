"""The settings of a node, as a tree of immutable values.

The flag `--api.cert-filename` becomes `settings.api.cert_filename`; durations are in seconds, and
their names end in `_s`. `settings.operators` has the flags `--rest.*`: the operators' port.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from regatta.config.endpoint import Endpoint
from regatta.config.flags import Address
from regatta.config.kafka_properties import TlsFiles


@dataclass(frozen=True, slots=True)
class ApiSettings:
    """The port that clients use."""

    address: Endpoint
    advertise_address: Endpoint | None  # None for what address comes to
    cert_filename: Path  # this and the key only count where the address is encrypted
    key_filename: Path
    ca_filename: Path | None  # of the clients' certificates; None if they show none
    allowed_cn: str  # that those must have; empty for any, as allowed_hostname
    allowed_hostname: str
    max_connection_age_s: float  # 0 for no limit
    drain_s: float  # for which a node that stops goes on to serve
    max_concurrent_connections: int  # 0 for what there is room for
    max_concurrent_streams: int  # of a connection
    allowed_hosts: tuple[str, ...]  # beside the certificate's, where hosts are judged
    access_filename: Path | None  # of who may do what; None if everybody may do everything
    reflection_api: bool
    max_read_age_s: float  # of what is read from this node's own copy; 0 for any
    workers: int  # reader processes beside the node


@dataclass(frozen=True, slots=True)
class OperatorsSettings:
    """The port that operators use: metrics, health and the console."""

    address: Address | None  # None for no such port
    encrypted: bool  # with the certificate of the clients' port
    ca_filename: Path | None  # of the certificates that operators show, None if they show none
    address_given: bool  # False where it is the default, which others may have taken
    read_timeout_s: float


@dataclass(frozen=True, slots=True)
class ConsoleSettings:
    """The pages on the port that operators use."""

    write: bool  # whether they change data


@dataclass(frozen=True, slots=True)
class TablesSettings:
    """How clients make tables, and how many."""

    auto_create: bool
    max: int
    max_made_per_second: int
    enabled: bool  # the service
    names: tuple[str, ...]  # made at the start
    delete: tuple[str, ...]  # deleted at the start
    token: str = field(repr=False)  # that guards the service; empty for none


@dataclass(frozen=True, slots=True)
class MaintenanceSettings:
    """What operators do through the clients' port."""

    enabled: bool
    token: str = field(repr=False)  # that guards these services; empty for none


@dataclass(frozen=True, slots=True)
class TxnSettings:
    """What a transaction may be."""

    max_operations: int


@dataclass(frozen=True, slots=True)
class MemorySettings:
    """What requests and answers may take."""

    max_bytes: int  # of all processes; 0 for a share of what there is


@dataclass(frozen=True, slots=True)
class ScrubSettings:
    """How damage in the data is looked for."""

    max_bytes_per_second: int  # 0 for not at all


@dataclass(frozen=True, slots=True)
class KafkaSettings:
    """Where topics are consumed from; no topics, no consumer."""

    brokers: tuple[Address, ...]
    timeout_s: float
    group_id: str
    topics: tuple[str, ...]  # each once
    ttls: tuple[tuple[str, float], ...]  # times to live of records in seconds, by topic
    check_topics: bool
    tls: TlsFiles | None  # None for no TLS
    # For librdkafka, beside what the others come to; may hold passwords, so that no log shows it.
    properties: Mapping[str, str] = field(repr=False)


@dataclass(frozen=True, slots=True)
class MemberlistSettings:
    """What clients are told that the cluster and this node are called."""

    cluster_name: str
    node_name: str  # empty for one made of its id


@dataclass(frozen=True, slots=True)
class PeerTlsSettings:
    """By what nodes know each other, raft.tls.*."""

    cert_filename: Path
    key_filename: Path
    ca_filename: Path


@dataclass(frozen=True, slots=True)
class RaftSettings:
    """This node in its cluster, and where its files are."""

    address: Address
    listen_address: Address
    initial_members: Mapping[int, Address]  # without this node if it joins them
    takes_part: bool  # in a cluster, if only as its first node
    cluster_id: int
    node_id: int
    log_dir: Path
    log_flag: str  # the flag that names it: --raft.wal-dir, else --raft.node-host-dir
    data_dir: Path  # raft.state-machine-dir with the ids appended
    tls: PeerTlsSettings | None  # between nodes
    send_queue_bytes_max: int  # for one peer; 0 is our own bound
    rtt_s: float
    heartbeat_rtt: int  # in units of that, as election_rtt
    election_rtt: int
    compare_interval_s: float  # of a table's copies; 0 for never
    log_kept_bytes: int  # of all tables
    log_max_bytes: int
    snapshot_entries: int  # of a table, as compaction_overhead; 0 for no bound
    compaction_overhead: int


@dataclass(frozen=True, slots=True)
class ReplicationSettings:
    """The cluster that this one follows."""

    leaders: tuple[Endpoint, ...]  # its nodes, or those of other followers; one is called at a time
    ca_filename: Path | None  # None for those that the system trusts
    cert_filename: Path | None
    key_filename: Path | None
    server_name: str  # that its certificate must have; empty for the host that is called
    skips_verification: bool
    local_tables: frozenset[bytes]
    copies_max: int  # tables that are copied at once
    copy_bytes_per_s: int  # 0 for no limit
    token: str = field(repr=False)  # empty for none


@dataclass(frozen=True, slots=True)
class Settings:
    """All settings of a node."""

    dev_mode: bool
    core_dumps: bool
    log_level: str  # DEBUG, INFO, WARN or ERROR
    api: ApiSettings
    operators: OperatorsSettings
    console: ConsoleSettings
    tables: TablesSettings
    maintenance: MaintenanceSettings
    txn: TxnSettings
    memory: MemorySettings
    scrub: ScrubSettings
    kafka: KafkaSettings
    memberlist: MemberlistSettings
    raft: RaftSettings
    replication: ReplicationSettings | None  # None unless the node follows another cluster
    followers_bytes_per_s: int  # that all followers get together; 0 for no limit
    shown: Mapping[str, str]  # every flag as text, without secrets
    given: Mapping[str, str]  # the place of each flag that is not as by default
    # What has no effect: settings accepted for others' sake, unknown keys.
    warnings: tuple[str, ...]
