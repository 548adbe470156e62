"""Every setting: its flag, type, default and meaning.

Parsing, `--help`, docs/configuration.md, the keys of configuration files and the names of
environment variables all come from FLAGS.
"""

from regatta.base import limits
from regatta.config.endpoint import ENDPOINT, HTTP_URL
from regatta.config.flags import (
    ADDRESS,
    BOOL,
    DURATION,
    MEMBERS,
    NAMES,
    PATH,
    PROPERTIES,
    SECRET,
    SIZE,
    STRING,
    STRINGS,
    TTLS,
    UINT,
    Address,
    Flag,
    Flags,
    Given,
    Kind,
    Source,
)
from regatta.config.ignored_flags import ACCEPTED, no_effect

default_cert_filename = "hack/server.crt"
default_key_filename = "hack/server.key"
single_node_address = Address("127.0.0.1", 5012)

# What people write, and the level that it is here.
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
    """Return the level in capitals; ValueError if there is none of that name."""
    if text.upper() not in log_levels:
        raise ValueError(text)
    return log_levels[text.upper()]


def parse_name(text: str) -> str:
    """Return what a node or a cluster may be called; ValueError for what is no name."""
    if len(text) > limits.member_name_max or not text.isprintable():
        raise ValueError(text)
    return text


NAME = Kind("string", "a name", parse_name, "regatta-0")
LOG_LEVEL = Kind("level", "a log level", parse_log_level, "DEBUG, INFO, WARN or ERROR")

FLAGS = Flags(
    [
        Flag("config", PATH, "", "configuration file; without it the node searches for one"),
        Flag("dev-mode", BOOL, "false", "for development: readable logs, a certificate is made"),
        Flag(
            "core-dumps",
            BOOL,
            "false",
            "leave a core dump after a crash; it holds the private key and stored data",
        ),
        Flag(
            "log-level", LOG_LEVEL, "DEBUG", "lowest level that is logged: DEBUG, INFO, WARN, ERROR"
        ),
        Flag(
            "api.address",
            ENDPOINT,
            "localhost:8443",
            "where gRPC and REST listen: host:port or https://host:port with TLS, http://host:port "
            "without, unix:///path, or unixs:///path with TLS; an empty host is all interfaces",
        ),
        Flag(
            "api.advertise-address",
            ENDPOINT,
            "",
            "address that clients are told for this node; if empty, api.address, or for all "
            "interfaces the host of raft.address",
        ),
        Flag(
            "api.cert-filename",
            PATH,
            default_cert_filename,
            "server certificate (PEM); only needed for TLS",
        ),
        Flag("api.key-filename", PATH, default_key_filename, "its private key (PEM)"),
        Flag(
            "api.ca-filename",
            PATH,
            "",
            "CA of the clients' certificates (PEM); with it, clients that show none are refused",
        ),
        Flag(
            "api.client-cert-auth",
            BOOL,
            "false",
            "refuse clients without a certificate, as api.ca-filename does, which this needs",
        ),
        Flag(
            "api.allowed-cn", STRING, "", "common name that the certificates of clients must have"
        ),
        Flag(
            "api.allowed-hostname",
            STRING,
            "",
            "host name or address that they must have; only one of the two",
        ),
        Flag(
            "api.max-connection-age",
            DURATION,
            "0s",
            "close connections after this time, varied by up to 10 %, once their calls have "
            "finished; 0s is never",
        ),
        Flag(
            "api.drain",
            DURATION,
            "0s",
            "serve clients for this time after SIGTERM, while /readyz says that the node stops, so "
            "that load balancers send no new ones; in a pod of Kubernetes 5s",
        ),
        Flag(
            "api.max-concurrent-connections",
            UINT,
            "0",
            "connections at once; at the limit the address with most of them loses one, idle ones "
            "first; 0 is what an eighth of the memory allows, 10,000 at most",
        ),
        Flag(
            "api.max-concurrent-streams",
            UINT,
            "0",
            f"calls that one HTTP/2 connection may have open at once; 0 is {limits.streams_max:,}",
        ),
        Flag(
            "api.allowed-hosts",
            STRINGS,
            "",
            "extra host names accepted on loopback, beside localhost, addresses and the names in "
            "the certificate",
        ),
        Flag(
            "api.access-filename",
            PATH,
            "",
            "file of rights (YAML), read again when it changes; without it everybody who reaches "
            "the port may do everything",
        ),
        Flag(
            "api.max-read-age",
            DURATION,
            "0s",
            "how old the data may be that a read gets from this node's own copy; if it may be "
            "older, the node asks the leader first; 0s is any age",
        ),
        Flag(
            "api.workers",
            UINT,
            "0",
            "reader processes beside the node, each serving reads on a core of its own",
        ),
        Flag(
            "api.reflection-api",
            BOOL,
            "false",
            "serve gRPC reflection: tools such as grpcurl can then list services and types",
        ),
        Flag(
            "rest.address",
            HTTP_URL,
            "http://127.0.0.1:8079",
            "where metrics and health are served; with https://, the certificate is that of the "
            "API; empty switches them off",
        ),
        Flag(
            "rest.ca-filename",
            PATH,
            "",
            "CA of the certificates (PEM) that callers must show there; needs https://",
        ),
        Flag("rest.read-timeout", DURATION, "5s", "time limit for reading a request there"),
        Flag("console.write", BOOL, "false", "allow changes of data in the console"),
        Flag(
            "tables.auto-create",
            BOOL,
            "true",
            "a put to a new table makes it; else only regatta.v1.Tables/Create and topics do",
        ),
        Flag(
            "tables.max",
            UINT,
            str(limits.tables_max),
            "number of tables at which a write to a new one is refused; topics still make theirs",
        ),
        Flag(
            "tables.max-made-per-second",
            UINT,
            str(limits.tables_made_per_second_max),
            "new tables that clients may make in a second; ten times as many in a burst",
        ),
        Flag("tables.enabled", BOOL, "true", "serve regatta.v1.Tables"),
        Flag("tables.names", NAMES, "", "tables that are made at the start if they are missing"),
        Flag("tables.delete", NAMES, "", "tables that are deleted at each start"),
        Flag(
            "tables.token",
            SECRET,
            "",
            "token that calls of regatta.v1.Tables must have; empty for none",
        ),
        Flag(
            "tables.token-filename",
            PATH,
            "",
            "file with that token, so that no list of processes shows it",
        ),
        Flag("maintenance.enabled", BOOL, "true", "serve regatta.v1.Maintenance"),
        Flag(
            "maintenance.token",
            SECRET,
            "",
            "token that calls of Maintenance and regatta.v1.Members must have; empty for none",
        ),
        Flag("maintenance.token-filename", PATH, "", "file with that token"),
        Flag(
            "txn.max-operations",
            UINT,
            str(limits.txn_operations_max),
            "comparisons and operations of a transaction; many of them block other calls",
        ),
        Flag(
            "memory.max-bytes",
            SIZE,
            "0",
            "memory for the requests and answers of all connections; at the limit those that hold "
            "most and progress least are closed; 0 is a quarter of the memory available",
        ),
        Flag(
            "scrub.max-bytes-per-second",
            SIZE,
            str(limits.scrub_bytes_per_second),
            "bytes of its data that a running node verifies each second; 0 disables that",
        ),
        Flag("kafka.brokers", STRINGS, "localhost:9092", "addresses of the brokers"),
        Flag("kafka.timeout", DURATION, "10s", "time limit for connecting to a broker"),
        Flag("kafka.group-id", STRING, "regatta-local", "consumer group"),
        Flag("kafka.topics", STRINGS, "", "topics to consume, each into the table of its name"),
        Flag(
            "kafka.check-topics",
            BOOL,
            "false",
            "wait at the start, before serving, until every topic has a partition",
        ),
        Flag("kafka.ttl", TTLS, "", "times to live of records, from their timestamps on"),
        Flag("kafka.tls", BOOL, "false", "talk TLS to the brokers"),
        Flag("kafka.server-cert-filename", PATH, "", "CA that signed the brokers' certificates"),
        Flag("kafka.client-cert-filename", PATH, "", "own certificate for the brokers"),
        Flag("kafka.client-key-filename", PATH, "", "its private key"),
        Flag(
            "kafka.property",
            PROPERTIES,
            "",
            "property of librdkafka, the Kafka client; repeat the flag for more",
        ),
        Flag(
            "raft.address",
            ADDRESS,
            "",
            "address of this node for others, which also identifies it; a single node without it "
            f"takes {single_node_address}",
        ),
        Flag(
            "raft.listen-address",
            ADDRESS,
            "",
            "where Raft listens, if not on raft.address; the host 0.0.0.0 is all interfaces",
        ),
        Flag(
            "raft.initial-members",
            MEMBERS,
            "",
            "first members of the cluster; a node that is not among them joins it, and without the "
            "flag it is alone",
        ),
        Flag(
            "memberlist.cluster-name",
            NAME,
            "default",
            "name of the cluster in Cluster/MemberList; the same on all nodes",
        ),
        Flag(
            "memberlist.node-name",
            NAME,
            "",
            "name of this node there; node- and its id if empty",
        ),
        Flag("raft.cluster-id", UINT, "1", "id of the cluster"),
        Flag("raft.node-id", UINT, "1", "id of this node, from 1"),
        Flag("raft.rtt", DURATION, "50ms", "a tick of the Raft clock"),
        Flag("raft.heartbeat-rtt", UINT, "1", "ticks between a leader's heartbeats"),
        Flag(
            "raft.election-rtt",
            UINT,
            "20",
            "ticks without a leader until an election; up to twice as many, at random",
        ),
        Flag(
            "raft.compare-interval",
            DURATION,
            "1h",
            "time between two comparisons of a table's copies on all nodes; 0s is none",
        ),
        Flag("raft.tls.cert-filename", PATH, "", "own certificate for other nodes (PEM)"),
        Flag("raft.tls.key-filename", PATH, "", "its private key (PEM)"),
        Flag(
            "raft.tls.ca-filename",
            PATH,
            "",
            "CA of all nodes' certificates; any certificate that it signed is accepted",
        ),
        Flag(
            "raft.max-send-queue-size",
            SIZE,
            "0",
            f"bytes that may wait for each other node; 0 is {limits.peer_queue_bytes_max:,}",
        ),
        Flag("raft.max-recv-queue-size", SIZE, "0", f"{no_effect}: what comes in never waits"),
        Flag(
            "raft.max-in-mem-log-size",
            SIZE,
            "6291456",
            f"{no_effect}: writes that wait have a bound for the whole node",
        ),
        Flag("raft.logdb", STRING, "tan", f"{no_effect}: there is one kind of log"),
        Flag(
            "raft.snapshot-recovery-type",
            STRING,
            "",
            f"{no_effect}: there is one way to bring a table up to date",
        ),
        Flag("raft.node-host-dir", PATH, "/tmp/regatta/raft", "directory of the Raft log"),
        Flag(
            "raft.wal-dir",
            PATH,
            "",
            "another place for the Raft log, such as a fast disk that survives a power cut",
        ),
        Flag(
            "raft.state-machine-dir",
            PATH,
            "/tmp/regatta/state-machine",
            "the data; the directory made is <path>-<cluster id>-<node id>",
        ),
        Flag(
            "raft.state-machine-wal-dir",
            PATH,
            "",
            f"{no_effect}: the Raft log is the data's log, and raft.wal-dir places it",
        ),
        Flag(
            "raft.log-kept-bytes",
            SIZE,
            str(limits.log_kept_bytes),
            "bytes of the log, of all tables together, that are kept for nodes that are behind; at "
            "most 1/16 of the disk",
        ),
        Flag(
            "raft.snapshot-entries",
            UINT,
            str(limits.log_entries_min),
            "entries that a table has in the log before its oldest are removed; 0 for as many as "
            "there is room for",
        ),
        Flag(
            "raft.compaction-overhead",
            UINT,
            str(limits.log_entries_kept),
            "entries of a table that are kept when older ones are removed",
        ),
        Flag(
            "raft.log-max-bytes",
            SIZE,
            str(limits.log_bytes_max),
            "size of the log from which on fewer entries are kept; at most 1/4 of the disk",
        ),
        Flag(
            "replication.leader-address",
            STRINGS,
            "",
            "follow another cluster: the clients' ports of its nodes, or of its followers",
        ),
        Flag(
            "replication.ca-filename",
            PATH,
            "",
            "who has signed their certificates; without it, those that the system trusts",
        ),
        Flag("replication.cert-filename", PATH, "", "certificate that is shown to them"),
        Flag("replication.key-filename", PATH, "", "its private key"),
        Flag("replication.token", SECRET, "", "token that is sent to them"),
        Flag("replication.token-filename", PATH, "", "file with that token"),
        Flag(
            "replication.server-name",
            STRING,
            "",
            "name that their certificates have, if it is not that in the address",
        ),
        Flag("replication.insecure-skip-verify", BOOL, "false", "accept any certificate of theirs"),
        Flag("replication.local-tables", NAMES, "", "tables that only this cluster has and writes"),
        Flag("replication.max-recovery-in-flight", UINT, "2", "tables that a node copies at once"),
        Flag(
            "replication.max-snapshot-recv-bytes-per-second",
            SIZE,
            "0",
            "of those copies together; 0 for no limit",
        ),
        Flag(
            "replication.max-send-bytes-per-second",
            SIZE,
            "0",
            "to all followers of this node, changes before copies; 0 for no limit",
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
        "scrub": "Damage",
        "kafka": "Kafka",
        "memberlist": "Names of cluster and node",
        "raft": "Raft and storage",
        "raft.tls": "Certificates between nodes",
        "storage": "Caches",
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

# Where `regatta leader` differs from `regatta`: the source of its settings that comes last.
LEADER_DEFAULTS: Source = {
    name: Given([text], f"--{name}")
    for name, text in {
        "api.address": "http://0.0.0.0:8443",
        "api.reflection-api": "true",
        "log-level": "INFO",
        "tables.auto-create": "false",
    }.items()
}
