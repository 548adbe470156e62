"""Every setting: its flag, type, default and meaning.

Parsing, `--help`, docs/configuration.md, the keys of configuration files and the names of
environment variables all come from FLAGS.
"""

from regatta.base import limits
from regatta.config.endpoint import ENDPOINT, ENDPOINT_TEXT, HTTP_URL
from regatta.config.flags import (
    ADDRESS,
    BOOL,
    DURATION,
    DURATION_OR_OFF,
    MEMBERS,
    NAMES,
    PATH,
    PROPERTIES,
    REGISTRY_PROPERTIES,
    RETENTION,
    SECRET,
    SIZE,
    SIZE_OR_OFF,
    STRING,
    STRINGS,
    TOPIC_SETTINGS,
    TTLS,
    UINT,
    UINT_OR_AUTO,
    Address,
    Flag,
    FlagInput,
    Flags,
    Kind,
    Source,
)
from regatta.config.ignored_flags import ACCEPTED, no_effect

default_cert_filename = "hack/server.crt"
default_key_filename = "hack/server.key"
single_node_address = Address("127.0.0.1", 5012)

# Accepted spellings, and the level that each selects.
log_levels = {
    "DEBUG": "DEBUG",
    "INFO": "INFO",
    "WARN": "WARN",
    "ERROR": "ERROR",
    "TRACE": "DEBUG",
    "WARNING": "WARN",
    "ERR": "ERROR",
    "CRITICAL": "ERROR",
    "FATAL": "ERROR",
}


def parse_log_level(text: str) -> str:
    """Return the level in upper case. Raises ValueError for an unknown level."""
    if text.upper() not in log_levels:
        raise ValueError(text)
    return log_levels[text.upper()]


def parse_name(text: str) -> str:
    """Return a valid node or cluster name. Raises ValueError."""
    if len(text) > limits.member_name_max or not text.isprintable():
        raise ValueError(text)
    return text


NAME = Kind("string", "a name", parse_name, "regatta-0")
LOG_LEVEL = Kind("level", "a log level", parse_log_level, "DEBUG, INFO, WARN or ERROR")

FLAGS = Flags(
    [
        Flag("config", PATH, "", "configuration file; if unset, the node searches for one"),
        Flag("dev-mode", BOOL, "false", "for development: readable logs, a generated certificate"),
        Flag(
            "core-dumps",
            BOOL,
            "false",
            "allow a core dump after a crash; it contains the private key and stored data",
        ),
        Flag("log-level", LOG_LEVEL, "DEBUG", "minimum log level: DEBUG, INFO, WARN or ERROR"),
        Flag(
            "api.address",
            ENDPOINT,
            "localhost:8443",
            "listen address for gRPC and REST: host:port, https://host:port or unixs:///path with "
            "TLS, http://host:port or unix:///path without; an empty host means all interfaces",
        ),
        Flag(
            "api.advertise-address",
            ENDPOINT,
            "",
            "address of this node advertised to clients; defaults to api.address, with the host of "
            "raft.address if it listens on all interfaces",
        ),
        Flag(
            "api.cert-filename",
            PATH,
            default_cert_filename,
            "server certificate (PEM); only needed for TLS",
        ),
        Flag("api.key-filename", PATH, default_key_filename, "server private key (PEM)"),
        Flag(
            "api.ca-filename",
            PATH,
            "",
            "CA certificate used to verify clients (PEM); if set, client certificates are required",
        ),
        Flag(
            "api.client-cert-auth",
            BOOL,
            "false",
            "require client certificates; needs api.ca-filename, which has the same effect",
        ),
        Flag("api.allowed-cn", STRING, "", "common name required in client certificates"),
        Flag(
            "api.allowed-hostname",
            STRING,
            "",
            "host name or IP address required in client certificates; conflicts with "
            "api.allowed-cn",
        ),
        Flag(
            "api.max-connection-age",
            DURATION_OR_OFF,
            "0s",
            "close connections after this time (with up to 10% jitter), once their requests have "
            "finished; 0s or off means never",
        ),
        Flag(
            "api.drain",
            DURATION_OR_OFF,
            "0s",
            "keep serving for this long after SIGTERM while /readyz fails, so that load balancers "
            "stop sending new clients; defaults to 5s in a Kubernetes pod",
        ),
        Flag(
            "api.max-concurrent-connections",
            UINT,
            "0",
            "maximum number of connections; at the limit, the address with the most connections "
            "loses one, idle ones first; 0 means as many as fit in 1/8 of memory, up to 10,000",
        ),
        Flag(
            "api.max-concurrent-streams",
            UINT,
            "0",
            f"maximum concurrent requests per HTTP/2 connection; 0 means {limits.streams_max:,}",
        ),
        Flag(
            "api.allowed-hosts",
            STRINGS,
            "",
            "host names accepted in addition to localhost, IP addresses and the names in the "
            "certificate, on loopback or with api.check-hosts",
        ),
        Flag(
            "api.check-hosts",
            BOOL,
            "false",
            "reject requests for other host names on every address, not only on loopback; blocks "
            "DNS rebinding on the published ports of a container",
        ),
        Flag(
            "api.allowed-origins",
            STRINGS,
            "",
            "origins of web pages that may use the API, such as https://app.example.com",
        ),
        Flag(
            "api.access-filename",
            PATH,
            "",
            "ACL file (YAML), reloaded when it changes; without it, every client that can connect "
            "has full access",
        ),
        Flag(
            "api.max-read-age",
            DURATION_OR_OFF,
            "0s",
            "maximum staleness of reads from the local replica; if the data may be older, the node "
            "contacts the leader first; 0s or off means no limit",
        ),
        Flag(
            "api.workers",
            UINT_OR_AUTO,
            "0",
            "number of additional reader processes, each serving reads on its own core; auto "
            "follows the CPU limit",
        ),
        Flag(
            "api.reflection-api",
            BOOL,
            "false",
            "enable gRPC reflection, so that tools such as grpcurl can list services and types",
        ),
        Flag(
            "rest.address",
            HTTP_URL,
            "http://127.0.0.1:8079",
            "listen address of the admin port (metrics and health); https:// uses the API "
            "certificate; empty disables the port",
        ),
        Flag(
            "rest.ca-filename",
            PATH,
            "",
            "CA certificate used to verify clients of the admin port (PEM); requires https://",
        ),
        Flag(
            "rest.read-timeout", DURATION, "5s", "timeout for reading a request on the admin port"
        ),
        Flag(
            "rest.health-socket",
            PATH,
            "",
            "Unix socket that reports the state of /healthz, for the health check of the image",
        ),
        Flag("console.write", BOOL, "false", "allow the console to modify data"),
        Flag(
            "tables.auto-create",
            BOOL,
            "true",
            "create a missing table on the first put; if false, only regatta.v1.Tables/Create and "
            "Kafka topics create tables",
        ),
        Flag(
            "tables.max",
            UINT,
            str(limits.tables_max),
            "number of tables at which writes to new tables are rejected; Kafka topics are exempt",
        ),
        Flag(
            "tables.max-made-per-second",
            UINT,
            str(limits.tables_made_per_second_max),
            "maximum tables that clients may create per second; bursts may be ten times as large",
        ),
        Flag("tables.enabled", BOOL, "true", "enable the regatta.v1.Tables service"),
        Flag("tables.names", NAMES, "", "tables to create at startup if they do not exist"),
        Flag("tables.delete", NAMES, "", "tables to delete at every startup"),
        Flag(
            "tables.token",
            SECRET,
            "",
            "token required for regatta.v1.Tables requests; empty means no token",
        ),
        Flag(
            "tables.token-filename",
            PATH,
            "",
            "file containing tables.token, which keeps the token out of the process list",
        ),
        Flag("maintenance.enabled", BOOL, "true", "enable the regatta.v1.Maintenance service"),
        Flag(
            "maintenance.token",
            SECRET,
            "",
            "token required for Maintenance and regatta.v1.Members requests; empty means no token",
        ),
        Flag("maintenance.token-filename", PATH, "", "file containing maintenance.token"),
        Flag(
            "txn.max-operations",
            UINT,
            str(limits.txn_operations_max),
            "maximum comparisons and operations per transaction; large transactions block other "
            "requests",
        ),
        Flag(
            "memory.max-bytes",
            SIZE,
            "0",
            "memory limit for the requests and responses of all connections; at the limit, the "
            "connections that hold the most memory and make the least progress are closed; 0 means "
            "a quarter of the available memory",
        ),
        Flag(
            "storage.compression",
            BOOL,
            "true",
            "compress the values of large tables on this node, if they shrink enough; false "
            "decompresses them",
        ),
        Flag(
            "scrub.max-bytes-per-second",
            SIZE_OR_OFF,
            str(limits.scrub_bytes_per_second),
            "rate at which a running node verifies its stored data; 0 or off disables scrubbing",
        ),
        Flag(
            "history.retention",
            RETENTION,
            "24h",
            "how long replaced and deleted values stay readable, unless a table sets its own "
            "retention; 0s or off keeps none",
        ),
        Flag(
            "history.max-bytes",
            SIZE,
            str(limits.history_bytes_default),
            "disk space for the history of all tables; at most 1/10 of the disk",
        ),
        Flag(
            "etcd.address",
            ENDPOINT_TEXT,
            "",
            "serve a table through etcd's v3 API here; host:port has TLS if the API port has",
        ),
        Flag(
            "etcd.advertise-address",
            ENDPOINT_TEXT,
            "",
            "address of that port in etcd's member list; by default --etcd.address",
        ),
        Flag("etcd.table", STRING, "etcd", "the table that is served through etcd's API"),
        Flag(
            "etcd.local-reads",
            BOOL,
            "false",
            "at a follower cluster, answer linearizable reads locally; they may then be stale",
        ),
        Flag(
            "etcd.max-txn-ops",
            UINT,
            str(limits.etcd_txn_operations_default),
            "maximum number of comparisons, or of operations in a branch, of an etcd transaction",
        ),
        Flag(
            "etcd.max-request-bytes",
            SIZE,
            f"{limits.etcd_request_bytes_default // limits.KIB}KiB",
            "maximum size of an etcd request that writes",
        ),
        Flag(
            "etcd.progress-interval",
            DURATION,
            f"{limits.etcd_progress_s_default:g}s",
            "interval of the progress notifications that an idle etcd watch may ask for",
        ),
        Flag("kafka.brokers", STRINGS, "localhost:9092", "broker addresses"),
        Flag(
            "kafka.timeout",
            DURATION,
            "10s",
            "timeout for each attempt to connect to a broker; at least 1s is used",
        ),
        Flag("kafka.group-id", STRING, "regatta-local", "consumer group"),
        Flag("kafka.topics", STRINGS, "", "topics to consume, each into its own table"),
        Flag(
            "kafka.topic-setting",
            TOPIC_SETTINGS,
            "",
            "a topic's table, format, key-format, value-format, key-fields, key-from, debezium, "
            "placeholder, serializer, on-deleted, on-error or on-truncate; may be repeated",
        ),
        Flag(
            "kafka.registry-url", STRINGS, "", "Schema Registry, for Avro, Protobuf and JSON Schema"
        ),
        Flag(
            "kafka.registry-property",
            REGISTRY_PROPERTIES,
            "",
            "property for the Schema Registry's client, such as credentials; may be repeated",
        ),
        Flag(
            "kafka.check-topics",
            BOOL,
            "false",
            "at startup, wait until every topic has a partition before serving",
        ),
        Flag("kafka.ttl", TTLS, "", "TTL per topic, counted from each record's timestamp"),
        Flag("kafka.tls", BOOL, "false", "connect to the brokers with TLS"),
        Flag("kafka.server-cert-filename", PATH, "", "CA certificate used to verify the brokers"),
        Flag("kafka.client-cert-filename", PATH, "", "client certificate presented to the brokers"),
        Flag("kafka.client-key-filename", PATH, "", "private key of the client certificate"),
        Flag(
            "kafka.property",
            PROPERTIES,
            "",
            "property for librdkafka, the Kafka client library; may be repeated",
        ),
        Flag(
            "raft.address",
            ADDRESS,
            "",
            "address at which other nodes reach and identify this node; a single node defaults to "
            f"{single_node_address}",
        ),
        Flag(
            "raft.listen-address",
            ADDRESS,
            "",
            "Raft listen address, if different from raft.address; 0.0.0.0 means all interfaces",
        ),
        Flag(
            "raft.initial-members",
            MEMBERS,
            "",
            "initial members of the cluster; a node that is not listed joins the cluster; if "
            "unset, the node runs alone",
        ),
        Flag(
            "raft.address-pattern",
            STRING,
            "",
            "raft.address of all nodes, with {} for an ordinal from 0 to 8; the node then chooses "
            "its id and joins the cluster by itself",
        ),
        Flag(
            "memberlist.cluster-name",
            NAME,
            "default",
            "cluster name shown to clients and other clusters; must be the same on all nodes",
        ),
        Flag(
            "memberlist.node-name",
            NAME,
            "",
            "node name reported by Cluster/MemberList; defaults to node- followed by the node id",
        ),
        Flag("raft.cluster-id", UINT, "1", "id of the cluster"),
        Flag("raft.node-id", UINT, "1", "id of this node, 1 or greater"),
        Flag("raft.rtt", DURATION, "50ms", "length of a Raft tick"),
        Flag("raft.heartbeat-rtt", UINT, "1", "ticks between a leader's heartbeats"),
        Flag(
            "raft.election-rtt",
            UINT,
            "20",
            "election timeout in ticks; randomized to up to twice this value",
        ),
        Flag(
            "raft.compare-interval",
            DURATION_OR_OFF,
            "1h",
            "interval between comparisons of a table's replicas; 0s or off disables them",
        ),
        Flag("raft.tls.cert-filename", PATH, "", "certificate presented to other nodes (PEM)"),
        Flag("raft.tls.key-filename", PATH, "", "private key of the node certificate (PEM)"),
        Flag(
            "raft.tls.ca-filename",
            PATH,
            "",
            "CA certificate used to verify other nodes; any certificate it signed is accepted",
        ),
        Flag(
            "raft.max-send-queue-size",
            SIZE,
            "0",
            f"maximum bytes queued for each other node; 0 means {limits.peer_queue_bytes_max:,}",
        ),
        Flag(
            "raft.max-recv-queue-size", SIZE, "0", f"{no_effect}: incoming messages are not queued"
        ),
        Flag(
            "raft.max-in-mem-log-size",
            SIZE,
            "6291456",
            f"{no_effect}: pending writes have a node-wide limit",
        ),
        Flag("raft.logdb", STRING, "tan", f"{no_effect}: there is only one log implementation"),
        Flag(
            "raft.snapshot-recovery-type",
            STRING,
            "",
            f"{no_effect}: there is only one snapshot format",
        ),
        Flag("raft.node-host-dir", PATH, "/tmp/regatta/raft", "directory of the Raft log"),
        Flag(
            "raft.wal-dir",
            PATH,
            "",
            "alternative directory for the Raft log, such as on a fast, power-safe disk",
        ),
        Flag(
            "raft.state-machine-dir",
            PATH,
            "/tmp/regatta/state-machine",
            "prefix of the data directory, which is named <path>-<cluster id>-<node id>",
        ),
        Flag(
            "raft.state-machine-wal-dir",
            PATH,
            "",
            f"{no_effect}: the Raft log is the only write-ahead log; see raft.wal-dir",
        ),
        Flag(
            "raft.log-kept-bytes",
            SIZE,
            str(limits.log_kept_bytes),
            "bytes of log retained for lagging nodes, across all tables; at most 1/16 of the disk",
        ),
        Flag(
            "raft.snapshot-entries",
            UINT,
            str(limits.log_entries_min),
            "number of log entries per table before the oldest are removed; 0 keeps as many as "
            "space allows",
        ),
        Flag(
            "raft.compaction-overhead",
            UINT,
            str(limits.log_entries_kept),
            "number of log entries per table that are retained after compaction",
        ),
        Flag(
            "raft.log-max-bytes",
            SIZE,
            str(limits.log_bytes_max),
            "log size above which fewer entries are retained; at most 1/4 of the disk",
        ),
        Flag(
            "replication.leader-address",
            STRINGS,
            "",
            "API addresses of the leader cluster to follow, or of its follower clusters",
        ),
        Flag(
            "replication.ca-filename",
            PATH,
            "",
            "CA certificate used to verify the leader cluster, by default the system's CAs; on the "
            "replication port, the CA whose certificates followers need",
        ),
        Flag(
            "replication.cert-filename",
            PATH,
            "",
            "client certificate for the leader cluster, or certificate of the replication port",
        ),
        Flag("replication.key-filename", PATH, "", "private key of that certificate"),
        Flag("replication.token", SECRET, "", "token sent to the leader cluster"),
        Flag("replication.token-filename", PATH, "", "file containing replication.token"),
        Flag(
            "replication.server-name",
            STRING,
            "",
            "name expected in the leader cluster's certificates; defaults to the address's host",
        ),
        Flag(
            "replication.insecure-skip-verify",
            BOOL,
            "false",
            "do not verify the leader cluster's certificates",
        ),
        Flag(
            "replication.local-tables", NAMES, "", "writable tables that exist only in this cluster"
        ),
        Flag(
            "replication.tables",
            NAMES,
            "",
            "tables to replicate, in whose names * matches any text; defaults to all tables",
        ),
        Flag(
            "replication.delay",
            DURATION_OR_OFF,
            "0s",
            "apply each change only this long after it was written",
        ),
        Flag(
            "replication.undelayed-tables",
            NAMES,
            "",
            "tables that replication.delay does not apply to, such as those with locks; * matches "
            "any text",
        ),
        Flag(
            "replication.max-recovery-in-flight",
            UINT,
            "2",
            "maximum concurrent full table copies per node",
        ),
        Flag(
            "replication.max-snapshot-recv-bytes-per-second",
            SIZE_OR_OFF,
            "0",
            "combined receive rate limit for full table copies; writes since a copy began do not "
            "count; 0 or off means no limit",
        ),
        Flag(
            "replication.max-send-bytes-per-second",
            SIZE_OR_OFF,
            "0",
            "combined send rate limit from this node to all follower clusters; changes have "
            "priority over full copies; 0 or off means no limit",
        ),
        Flag(
            "replication.address",
            STRING,  # an invalid address only keeps the port closed
            "",
            "listen address of a separate port for follower clusters, written like api.address",
        ),
        Flag("replication.enabled", BOOL, "true", "open the port of replication.address"),
        Flag(
            "replication.client-cert-auth",
            BOOL,
            "false",
            "require client certificates on that port; needs replication.ca-filename, which has "
            "the same effect",
        ),
        *ACCEPTED,
    ],
    titles={
        "": "General",
        "api": "API: gRPC and REST",
        "rest": "Metrics and health",
        "console": "Console",
        "tables": "Tables",
        "maintenance": "Maintenance",
        "txn": "Transactions",
        "memory": "Memory",
        "scrub": "Scrubbing",
        "history": "History",
        "etcd": "etcd's API",
        "kafka": "Kafka",
        "memberlist": "Cluster and node names",
        "raft": "Raft and storage",
        "raft.tls": "TLS between nodes",
        "storage": "Compression and caches",
        "replication": "Following another cluster",
    },
    suggestions={
        "c": "config",
        "cert": "api.cert-filename",
        "data": "raft.state-machine-dir",
        "data-dir": "raft.state-machine-dir",
        "dev": "dev-mode",
        "dir": "raft.state-machine-dir",
        "host": "api.address",
        "key": "api.key-filename",
        "listen": "api.address",
        "metrics": "rest.address",
        "p": "api.address",
        "port": "api.address",
        "verbose": "log-level",
    },
)

# Defaults in which `regatta leader` differs from `regatta`; the source with the lowest precedence.
LEADER_DEFAULTS: Source = {
    name: FlagInput([text], f"--{name}")
    for name, text in {
        "api.address": "http://0.0.0.0:8443",
        "api.reflection-api": "true",
        "log-level": "INFO",
        "tables.auto-create": "false",
    }.items()
}
