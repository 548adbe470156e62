"""A command line yields either settings or one clear error."""

from pathlib import Path

import pytest

from regatta.base.errors import StartError
from regatta.config import FLAGS, LEADER_DEFAULTS, Settings, load
from regatta.config.endpoint import Endpoint
from regatta.config.flags import Address
from regatta.config.ignored_flags import ACCEPTED

TLS_FILES = ("server-cert", "client-cert", "client-key")


def settings(*arguments: str) -> Settings:
    """Return the settings from a command line."""
    given, rest = FLAGS.read(arguments)
    assert rest == []
    return load(given)


def refusal(*arguments: str) -> StartError:
    """Return the error raised for a command line."""
    with pytest.raises(StartError) as caught:
        settings(*arguments)
    assert caught.value.usage
    assert caught.value.remedy
    assert "\n" not in f"{caught.value}{caught.value.remedy}"
    return caught.value


def test_flag_types_and_defaults_are_stable() -> None:
    assert {flag.name: (flag.kind.name, flag.default) for flag in FLAGS.by_name.values()} == {
        "config": ("path", ""),
        "replication.leader-address": ("strings", ""),
        "replication.ca-filename": ("path", ""),
        "replication.cert-filename": ("path", ""),
        "replication.key-filename": ("path", ""),
        "replication.token": ("string", ""),
        "replication.token-filename": ("path", ""),
        "replication.server-name": ("string", ""),
        "replication.insecure-skip-verify": ("bool", "false"),
        "replication.local-tables": ("strings", ""),
        "replication.tables": ("strings", ""),
        "replication.delay": ("duration", "0s"),
        "replication.undelayed-tables": ("strings", ""),
        "replication.max-recovery-in-flight": ("uint", "2"),
        "replication.max-snapshot-recv-bytes-per-second": ("size", "0"),
        "replication.max-send-bytes-per-second": ("size", "0"),
        "replication.address": ("string", ""),
        "replication.enabled": ("bool", "true"),
        "replication.client-cert-auth": ("bool", "false"),
        "dev-mode": ("bool", "false"),
        "core-dumps": ("bool", "false"),
        "log-level": ("level", "DEBUG"),
        "api.address": ("address", "localhost:8443"),
        "api.advertise-address": ("address", ""),
        "api.cert-filename": ("path", "hack/server.crt"),
        "api.key-filename": ("path", "hack/server.key"),
        "api.ca-filename": ("path", ""),
        "api.client-cert-auth": ("bool", "false"),
        "api.allowed-cn": ("string", ""),
        "api.allowed-hostname": ("string", ""),
        "api.max-connection-age": ("duration", "0s"),
        "api.drain": ("duration", "0s"),
        "api.max-concurrent-connections": ("uint", "0"),
        "api.max-concurrent-streams": ("uint", "0"),
        "api.allowed-hosts": ("strings", ""),
        "api.check-hosts": ("bool", "false"),
        "api.allowed-origins": ("strings", ""),
        "api.access-filename": ("path", ""),
        "api.max-read-age": ("duration", "0s"),
        "api.workers": ("count", "0"),
        "api.reflection-api": ("bool", "false"),
        "rest.address": ("URL", "http://127.0.0.1:8079"),
        "rest.ca-filename": ("path", ""),
        "rest.read-timeout": ("duration", "5s"),
        "rest.health-socket": ("path", ""),
        "console.write": ("bool", "false"),
        "tables.auto-create": ("bool", "true"),
        "tables.max": ("uint", "10000"),
        "tables.max-made-per-second": ("uint", "100"),
        "tables.enabled": ("bool", "true"),
        "tables.names": ("strings", ""),
        "tables.delete": ("strings", ""),
        "tables.token": ("string", ""),
        "tables.token-filename": ("path", ""),
        "maintenance.enabled": ("bool", "true"),
        "maintenance.token": ("string", ""),
        "maintenance.token-filename": ("path", ""),
        "txn.max-operations": ("uint", "10000"),
        "history.retention": ("duration", "24h"),
        "history.max-bytes": ("size", "1073741824"),
        "etcd.address": ("address", ""),
        "etcd.advertise-address": ("address", ""),
        "etcd.table": ("string", "etcd"),
        "etcd.local-reads": ("bool", "false"),
        "etcd.max-txn-ops": ("uint", "128"),
        "etcd.max-request-bytes": ("size", "1536KiB"),
        "etcd.progress-interval": ("duration", "5s"),
        "memory.max-bytes": ("size", "0"),
        "storage.compression": ("bool", "true"),
        "scrub.max-bytes-per-second": ("size", "16777216"),
        "kafka.brokers": ("strings", "localhost:9092"),
        "kafka.timeout": ("duration", "10s"),
        "kafka.group-id": ("string", "regatta-local"),
        "kafka.topics": ("strings", ""),
        "kafka.topic-setting": ("topic.key=value", ""),
        "kafka.registry-url": ("strings", ""),
        "kafka.registry-property": ("key=value", ""),
        "kafka.check-topics": ("bool", "false"),
        "kafka.ttl": ("topic=time,…", ""),
        "kafka.tls": ("bool", "false"),
        "kafka.server-cert-filename": ("path", ""),
        "kafka.client-cert-filename": ("path", ""),
        "kafka.client-key-filename": ("path", ""),
        "kafka.property": ("key=value", ""),
        "raft.address": ("host:port", ""),
        "raft.listen-address": ("host:port", ""),
        "raft.initial-members": ("id=host:port,…", ""),
        "raft.address-pattern": ("string", ""),
        "memberlist.cluster-name": ("string", "default"),
        "memberlist.node-name": ("string", ""),
        "raft.cluster-id": ("uint", "1"),
        "raft.node-id": ("uint", "1"),
        "raft.rtt": ("duration", "50ms"),
        "raft.heartbeat-rtt": ("uint", "1"),
        "raft.election-rtt": ("uint", "20"),
        "raft.compare-interval": ("duration", "1h"),
        "raft.tls.cert-filename": ("path", ""),
        "raft.tls.key-filename": ("path", ""),
        "raft.tls.ca-filename": ("path", ""),
        "raft.max-send-queue-size": ("size", "0"),
        "raft.max-recv-queue-size": ("size", "0"),
        "raft.max-in-mem-log-size": ("size", "6291456"),
        "raft.logdb": ("string", "tan"),
        "raft.snapshot-recovery-type": ("string", ""),
        "raft.node-host-dir": ("path", "/tmp/regatta/raft"),
        "raft.wal-dir": ("path", ""),
        "raft.state-machine-dir": ("path", "/tmp/regatta/state-machine"),
        "raft.state-machine-wal-dir": ("path", ""),
        "raft.log-kept-bytes": ("size", "268435456"),
        "raft.log-max-bytes": ("size", "1073741824"),
        "raft.snapshot-entries": ("uint", "10000"),
        "raft.compaction-overhead": ("uint", "5000"),
        **{flag.name: (flag.kind.name, flag.default) for flag in ACCEPTED},
    }


def test_defaults_configure_single_node_on_loopback() -> None:
    node = settings()
    assert node.api.address == Endpoint(Address("localhost", 8443), encrypted=True)
    assert node.raft.address == node.raft.listen_address == Address("127.0.0.1", 5012)
    assert node.raft.initial_members == {1: Address("127.0.0.1", 5012)}
    assert node.raft.log_dir == Path("/tmp/regatta/raft")
    assert node.raft.data_dir == Path("/tmp/regatta/state-machine-1-1")
    assert node.kafka.topics == ()
    assert node.kafka.timeout_s == 10.0
    assert (node.dev_mode, node.log_level, node.warnings) == (False, "DEBUG", ())


@pytest.mark.parametrize(
    "arguments",
    [
        ["--api.address", "[::1]:9000", "--dev-mode", "--log-level", "warn"],
        ["--api.address=[::1]:9000", "--dev-mode=true", "--log-level=Warn"],
        ["--api.address=a:1", "--log-level=WARN", "--api.address=[::1]:9000", "--dev-mode=T"],
    ],
    ids=["spaces", "equals", "the last one wins"],
)
def test_flag_value_follows_space_or_equals_sign(arguments: list[str]) -> None:
    node = settings(*arguments)
    assert node.api.address.where == Address("::1", 9000)
    assert str(node.api.address) == "https://[::1]:9000"
    assert node.dev_mode
    assert node.log_level == "WARN"


def test_data_directory_includes_ids_and_wal_dir_moves_log() -> None:
    node = settings(
        "--raft.state-machine-dir=/data/state/",
        "--raft.cluster-id=0x10",
        "--raft.node-id=18446744073709551615",
        "--raft.wal-dir=/fast",
    )
    assert node.raft.data_dir == Path("/data/state-16-18446744073709551615")
    assert node.raft.log_dir == Path("/fast")


def test_list_accepts_repeated_flag_or_commas() -> None:
    node = settings("--kafka.brokers=a:1,b:2", "--kafka.brokers", "c:3")
    assert node.kafka.brokers == (Address("a", 1), Address("b", 2), Address("c", 3))


def test_duplicate_topics_are_removed() -> None:
    node = settings("--kafka.topics=b,a,b", "--kafka.topics=a", "--kafka.topics=...")
    assert node.kafka.topics == ("b", "a", "...")
    assert not node.kafka.check_topics
    assert settings("--kafka.check-topics").kafka.check_topics


def test_topics_may_have_ttls() -> None:
    node = settings("--kafka.topics=a,b,c", "--kafka.ttl=a=24h,b=1ms", "--kafka.ttl=c=30m")
    assert node.kafka.ttls == (("a", 86_400.0), ("b", 0.001), ("c", 1800.0))
    assert settings("--kafka.topics=a").kafka.ttls == ()
    node = settings("--kafka.topics=a,b,c", "--kafka.ttl=a=7 days b=1 h 30 min, c=1d,")
    assert node.kafka.ttls == (("a", 604_800.0), ("b", 5400.0), ("c", 86_400.0))


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("a", '"a" is not a list of topic=time'),
        ("a=", '"a=" is not a list of topic=time'),
        ("a=1h,30m", '"a=1h,30m" is not a list of topic=time'),
        ("a=soon", '"a=soon" is not a list of topic=time'),
        ("a=1h,b=1h", '"b" is not listed in --kafka.topics'),
        ("=1h", '"" is not listed in --kafka.topics'),
        ("a=0s", 'the TTL of "a" is out of range'),
        ("a=-1h", 'the TTL of "a" is out of range'),
        ("a=999us", 'the TTL of "a" is out of range'),
        ("a=876001h", 'the TTL of "a" is out of range'),
    ],
)
def test_invalid_topic_ttl_is_rejected(text: str, problem: str) -> None:
    error = refusal("--kafka.topics=a", f"--kafka.ttl={text}")
    assert str(error) == f"--kafka.ttl: {problem}"
    assert error.remedy


def test_properties_accumulate_and_values_are_kept_verbatim() -> None:
    pem = "-----BEGIN CERTIFICATE-----\nAB==\n"
    node = settings(
        "--kafka.property=sasl.oauthbearer.config=principal=me, scope=a=b",
        *("--kafka.property", "debug=broker,topic"),
        *("--kafka.property", f"ssl.ca.pem={pem}"),
        "--kafka.property=client.id=first",
        "--kafka.property= client.id=",
        "--kafka.property=test.mock.num.brokers=1",
    )
    assert node.kafka.properties == {
        "sasl.oauthbearer.config": "principal=me, scope=a=b",
        "debug": "broker,topic",
        "ssl.ca.pem": pem,
        "client.id": "",  # the last value wins
        "test.mock.num.brokers": "1",
    }
    assert settings().kafka.properties == settings("--kafka.property=").kafka.properties == {}


@pytest.mark.parametrize("text", ["sasl.password:hunter2", "=hunter2", " =hunter2", "a=hunter2\0"])
def test_invalid_property_is_rejected_without_being_shown(text: str) -> None:
    error = refusal(f"--kafka.property={text}")
    assert str(error) == "--kafka.property: the value is not key=value"
    assert "hunter2" not in error.remedy


def test_settings_repr_hides_properties() -> None:
    assert "hunter2" not in repr(settings("--kafka.property=sasl.password=hunter2"))


@pytest.mark.parametrize(
    ("name", "remedy"),
    [
        ("bootstrap.servers", "Use --kafka.brokers."),
        ("metadata.broker.list", "Use --kafka.brokers."),
        ("group.id", "Use --kafka.group-id."),
        ("enable.auto.commit", "Remove it: offsets are stored with the data"),
        ("auto.commit.enable", "Remove it: offsets are stored with the data"),
        ("enable.auto.offset.store", "Remove it: offsets are stored with the data"),
        ("auto.offset.reset", "Remove it: offsets are stored with the data"),
        ("offset.store.method", "Remove it: offsets are stored with the data"),
        ("enable.partition.eof", "Remove it: "),
        ("partition.assignment.strategy", "Remove it: the consumer requires all partitions"),
        ("group.protocol", "Remove it: the consumer requires all partitions"),
        ("group.remote.assignor", "Remove it: the consumer requires all partitions"),
        ("error_cb", "Remove it: this property takes a callback or an object, not a string."),
        ("rebalance_cb", "Remove it: this property takes a callback or an object, not a string."),
        ("logger", "Remove it: this property takes a callback or an object, not a string."),
        ("default.topic.config", "Set each of its entries as a separate property."),
    ],
)
def test_reserved_property_is_rejected(name: str, remedy: str) -> None:
    error = refusal(f"--kafka.property={name}=hunter2")
    assert str(error) == f'--kafka.property: "{name}" cannot be set'
    assert error.remedy.startswith(remedy)


def test_property_cannot_disable_kafka_tls(tmp_path: Path) -> None:
    (tmp_path / "pem").touch()
    tls = ["--kafka.tls", *(f"--kafka.{name}-filename={tmp_path / 'pem'}" for name in TLS_FILES)]
    for protocol in ("plaintext", "SASL_PLAINTEXT", "nope"):
        error = refusal(*tls, f"--kafka.property=security.protocol={protocol}")
        assert str(error) == (
            "--kafka.property: security.protocol does not use TLS, but --kafka.tls is set"
        )
        settings(f"--kafka.property=security.protocol={protocol}")
    for protocol in ("ssl", "SASL_SSL"):
        settings(*tls, f"--kafka.property=security.protocol={protocol}")


def test_admin_port_records_whether_address_was_set() -> None:
    default = settings()
    assert default.admin_port.address == Address("127.0.0.1", 8079)
    assert not default.admin_port.address_given
    given = settings("--rest.address=http://127.0.0.1:8079/", "--rest.read-timeout=300ms")
    assert given.admin_port.address == default.admin_port.address
    assert given.admin_port.address_given
    assert given.admin_port.read_timeout_s == 0.3
    assert settings("--rest.address=").admin_port.address is None


def test_client_certificate_flags_are_validated() -> None:
    api = settings("--api.ca-filename=ca.crt", "--api.allowed-cn=alice").api
    assert (api.ca_filename, api.allowed_cn, api.allowed_hostname) == (Path("ca.crt"), "alice", "")
    empty = ("ca-filename", "client-cert-auth=false", "allowed-cn", "allowed-hostname")
    plain = [f"--api.{name}{'' if '=' in name else '='}" for name in empty]
    assert settings("--api.address=http://a:1", *plain).api.ca_filename is None
    ca, both = "--api.ca-filename=a", ("--api.allowed-cn=a", "--api.allowed-hostname=a")
    assert "cannot be combined with api.allowed-cn" in str(refusal(ca, *both))
    assert "requires TLS" in str(refusal(ca, "--api.address=http://a:1"))


def test_admin_port_supports_tls() -> None:
    admin_port = settings("--rest.address=https://a:1", "--rest.ca-filename=ca.crt").admin_port
    assert (admin_port.address, admin_port.encrypted) == (Address("a", 1), True)
    assert admin_port.ca_filename == Path("ca.crt")
    assert not settings().admin_port.encrypted
    assert "must not be empty" in str(refusal("--rest.address=https://a:1", "--api.key-filename="))


@pytest.mark.parametrize(
    ("text", "level"),
    [("warning", "WARN"), ("trace", "DEBUG"), ("Err", "ERROR"), ("fatal", "ERROR")],
)
def test_log_level_aliases_are_accepted(text: str, level: str) -> None:
    assert settings(f"--log-level={text}").log_level == level


def test_invalid_address_remedy_shows_matching_example() -> None:
    assert "10.0.0.1:5012" in refusal("--raft.address=a").remedy
    assert "localhost:9092" in refusal("--kafka.brokers=a").remedy


def test_kafka_settings_without_topics_cause_warning() -> None:
    (warning,) = settings("--kafka.brokers=a:1").warnings
    assert warning == "--kafka.brokers has no effect without --kafka.topics"
    assert settings("--kafka.brokers=a:1", "--kafka.topics=a").warnings == ()


def test_single_member_cluster_is_accepted() -> None:
    node = settings("--raft.address=a:5012", "--raft.initial-members=1=a:5012")
    assert node.raft.initial_members == {1: Address("a", 5012)}
    assert node.raft.takes_part


def test_unlisted_node_joins_and_listed_node_may_change_address() -> None:
    joining = settings("--raft.address=a:1", "--raft.initial-members=2=b:2,3=c:3")
    assert joining.raft.initial_members == {2: Address("b", 2), 3: Address("c", 3)}
    moved = settings("--raft.address=a:1", "--raft.initial-members=1=old:1,2=b:2")
    assert moved.raft.initial_members == {1: Address("a", 1), 2: Address("b", 2)}
    assert not settings().raft.takes_part


def test_ignored_flag_is_accepted_with_warning() -> None:
    (warning,) = settings("--raft.state-machine-wal-dir=/x").warnings
    assert "--raft.state-machine-wal-dir has no effect" in warning


def test_flags_ignored_for_same_reason_share_one_warning() -> None:
    node = settings(
        *("--storage.block-cache-size=796917760", "--storage.table-cache-size=1024"),
        *("--replication.enabled=false", "--replication.ca-filename=", "--raft.logdb=tan"),
    )
    assert node.warnings == (
        "--storage.block-cache-size, --storage.table-cache-size have no effect: the operating "
        "system caches frequently read data",
    )


def test_follower_settings_include_leader_addresses_and_local_tables() -> None:
    found = settings(
        *("--replication.leader-address=a:1, http://b:2,", "--replication.local-tables=own"),
        *("--tables.names=named", "--kafka.topics=topic"),
    ).replication
    assert list(map(str, found.leaders)) == ["https://a:1", "http://b:2"]
    assert found.local_tables == {b"own"}
    hub = settings(
        "--replication.local-tables=own", "--tables.names=named", "--replication.delay=1m"
    )
    assert (hub.replication.leaders, hub.replication.local_tables) == ((), {b"own"})
    assert hub.warnings == (
        "--replication.delay has no effect without --replication.leader-address",
    )


def test_delay_for_all_tables_warns_about_locks() -> None:
    flags = "--replication.leader-address=a:1", "--replication.delay=10m"
    (warning,) = settings(*flags).warnings
    assert "locks do not work" in warning
    exempt = settings(*flags, "--replication.undelayed-tables=locks*", "--replication.tables=a,b*")
    assert (exempt.warnings, exempt.replication.delay_s) == ((), 600)
    assert exempt.replication.selected_tables == (b"a", b"b*")


@pytest.mark.parametrize(
    ("address", "more", "words"),
    [
        ("core", "--dev-mode", '--replication.leader-address: invalid address "core"'),
        ("http://core:1", "--replication.token=secret", "cannot send the token to http://core:1"),
        ("core:1", "--replication.cert-filename=client.crt", "must be set together"),
    ],
)
def test_invalid_leader_connection_settings_are_rejected(
    address: str, more: str, words: str
) -> None:
    assert words in str(refusal(f"--replication.leader-address={address}", more))


@pytest.mark.parametrize(
    ("flags", "words"),
    [
        (["--replication.cert-filename=client.crt"], "must be set together"),
        (["--replication.token-filename=/missing"], "cannot read /missing"),
        (["--replication.token-filename=/missing", "--replication.token=a"], "cannot both be set"),
    ],
)
def test_invalid_credentials_only_warn_without_leader_address(flags: list[str], words: str) -> None:
    node = settings(*flags)
    (warning,) = node.warnings
    assert words in warning
    assert (node.replication.cert_filename, node.replication.token) == (None, "")


def test_leader_command_listens_on_all_interfaces_by_default() -> None:
    node = load({}, LEADER_DEFAULTS)
    assert (node.api.reflection_api, node.tables.auto_create) == (True, False)
    assert (str(node.api.address), node.log_level) == ("http://0.0.0.0:8443", "INFO")
    given, _ = FLAGS.read(["--api.address=localhost:1", "--log-level=WARN"])
    node = load(given, LEADER_DEFAULTS)
    assert (str(node.api.address), node.log_level) == ("https://localhost:1", "WARN")


def test_admin_address_needs_no_scheme() -> None:
    assert settings("--rest.address=0.0.0.0:8079").admin_port.address == Address("0.0.0.0", 8079)


def test_table_cannot_be_both_created_and_deleted() -> None:
    for keeps in ("--tables.names=a,b", "--kafka.topics=b"):
        error = refusal(keeps, "--tables.delete=b,c")
        assert (
            str(error)
            == '--tables.delete: table "b" is also listed in tables.names or kafka.topics'
        )


def test_tokens_are_never_shown() -> None:
    assert "hunter2" not in repr(settings("--maintenance.token=hunter2"))
    given, _ = FLAGS.read(["--maintenance.token=hunter2"])
    assert "hunter2" not in FLAGS.resolve(given).shown.values()


@pytest.mark.parametrize(
    ("argument", "problem"),
    [
        ("--rest.address=unix:///a", '--rest.address: "unix:///a" is not host:port or a URL with'),
        ("--rest.ca-filename=a", "--rest.ca-filename requires TLS, but rest.address does not use"),
        ("--api.client-cert-auth", "--api.client-cert-auth requires --api.ca-filename"),
        ("--api.allowed-cn=a", "--api.allowed-cn requires --api.ca-filename"),
        ("--api.allowed-hostname=a", "--api.allowed-hostname requires --api.ca-filename"),
        ("--memberlist.node-name=a\nb", '--memberlist.node-name: "a\\nb" is not a name'),
        ("--memberlist.cluster-name=" + "a" * 256, "--memberlist.cluster-name: "),
        ("--rest.address=http://a", '--rest.address: "http://a" is not host:port or a URL with'),
        (
            "--rest.address=http://a:1/x",
            '--rest.address: "http://a:1/x" is not host:port or a URL with',
        ),
        ("--api.max-connection-age=-1s", "--api.max-connection-age must not be negative"),
        ("--api.drain=601s", "--api.drain must be from 0s to 600s"),
        ("--raft.compare-interval=-1s", "--raft.compare-interval must not be negative"),
        ("--rest.read-timeout=0", "--rest.read-timeout must be positive"),
        ("--txn.max-operations=0", "--txn.max-operations must not be 0"),
        ("--memory.max-bytes=1000", "--memory.max-bytes must be at least 33554432"),
        ("--kafka.timeout=10 parsecs", '--kafka.timeout: "10 parsecs" is not a duration'),
        ("--kafka.timeout=0", "--kafka.timeout must be positive"),
        ("--kafka.timeout=-1s", "--kafka.timeout must be positive"),
        ("--kafka.brokers=a", '--kafka.brokers: "a" is not host:port'),
        ("--kafka.brokers=:1", '--kafka.brokers: ":1" is not host:port'),
        ("--kafka.brokers=a:0", '--kafka.brokers: "a:0" is not host:port'),
        ("--kafka.topics=a,b/c", '--kafka.topics: "b/c" is not a topic name, and regular expr'),
        ("--kafka.topics=^orders", '--kafka.topics: "^orders" is not a topic name, and regular'),
        ("--kafka.topics=orders.*", '--kafka.topics: "orders.*" is not a topic name, and regular'),
        ("--kafka.topics=.", '--kafka.topics: "." is not a topic'),
        ("--kafka.topics=a,..", '--kafka.topics: ".." is not a topic'),
        ("--kafka.topics=" + "a" * 250, '--kafka.topics: "aaaaa'),
        ("--kafka.group-id=a\0b", '--kafka.group-id: "a\\u0000b" is not a valid group id'),
        ("--kafka.group-id=", "--kafka.group-id must not be empty"),
        ("--raft.node-id=0", "--raft.node-id must not be 0"),
        ("--raft.node-id=-1", '--raft.node-id: "-1" is not an unsigned 64-bit integer'),
        ("--raft.node-id=1.5", '--raft.node-id: "1.5" is not an unsigned 64-bit integer'),
        ("--raft.node-id=", '--raft.node-id: "" is not an unsigned 64-bit integer'),
        ("--raft.cluster-id=18446744073709551616", "--raft.cluster-id: "),
        ("--raft.cluster-id=0x10000000000000000", "--raft.cluster-id: "),
        ("--raft.cluster-id=\u0663", "--raft.cluster-id: "),
        ("--raft.address=:5012", "--raft.address: :5012 is not reachable"),
        ("--raft.address=a:0", "--raft.address: a:0 is not reachable"),
        ("--raft.initial-members=1=a:1", "raft address must be set"),
        ("--raft.node-host-dir=", "--raft.node-host-dir must not be empty"),
        ("--raft.state-machine-dir=", "--raft.state-machine-dir must not be empty"),
        ("--api.address=", "--api.address must not be empty"),
        ("--api.address=localhost", '--api.address: "localhost" is not host:port or a URL'),
        ("--api.address=localhost:65536", '--api.address: "localhost:65536" is not host:port'),
        ("--api.address=[127.0.0.1]:1", '--api.address: "[127.0.0.1]:1" is not host:port'),
        ("--api.address=ftp://a:1", '--api.address: "ftp://a:1" is not host:port or a URL'),
        ("--api.address=unix:///" + "a" * 108, "--api.address: a Unix socket path must be at most"),
        ("--api.cert-filename=", "--api.cert-filename must not be empty"),
        ("--raft.wal-dir=a\0b", '--raft.wal-dir: "a\\u0000b" is not a path'),
        ("--log-level=a\nb", '--log-level: "a\\nb" is not a log level'),
        ("--dev-mode=yes", '--dev-mode: "yes" is not true or false'),
        ("--log-level=loud", '--log-level: "loud" is not a log level'),
    ],
)
def test_invalid_value_error_names_flag(argument: str, problem: str) -> None:
    assert str(refusal(argument)).startswith(problem)


@pytest.mark.parametrize(
    ("members", "problem"),
    [
        ("1=a:1,1=b:2", "--raft.initial-members contains a duplicate id"),
        ("a:1", '--raft.initial-members: "a:1" is not a list of id=host:port'),
    ],
)
def test_invalid_members_are_rejected(members: str, problem: str) -> None:
    assert str(refusal("--raft.address=a:1", f"--raft.initial-members={members}")) == problem


def test_long_value_is_truncated_in_error() -> None:
    assert len(str(refusal("--raft.node-id=" + "9" * 100_000))) < 300


def test_certificate_is_required_only_with_tls() -> None:
    for address in ("http://a:1", "unix:///run/regatta.sock"):
        settings(f"--api.address={address}", "--api.cert-filename=", "--api.key-filename=")
    for address in ("a:1", "https://a:1", "unixs:///run/regatta.sock"):
        refusal(f"--api.address={address}", "--api.key-filename=")


def test_kafka_tls_needs_its_three_files(tmp_path: Path) -> None:
    given = ["--kafka.tls"]
    for name in TLS_FILES:
        assert f"requires --kafka.{name}-filename" in str(refusal(*given))
        path = tmp_path / name
        given.append(f"--kafka.{name}-filename={path}")
        assert f"--kafka.{name}-filename: file not found: {path}" in str(refusal(*given))
        path.touch()
    assert settings(*given).kafka.tls == tuple(tmp_path / name for name in TLS_FILES)
    assert settings(*given[1:]).kafka.tls is None


@pytest.mark.parametrize(
    ("argument", "remedy"),
    [
        ("--api.adress=a:1", "Did you mean --api.address?"),
        ("--raft.nodeid", "Did you mean --raft.node-id?"),
        ("-dev-mode", "Did you mean --dev-mode?"),
        ("--raft_node_host_dir=x", "Did you mean --raft.node-host-dir?"),
        ("--zzz", "See `regatta --help` for all flags."),
    ],
)
def test_unknown_flag_suggests_closest_flag(argument: str, remedy: str) -> None:
    error = refusal(argument)
    assert str(error) == f"unknown flag: {argument.partition('=')[0]}"
    assert error.remedy == remedy


def test_trailing_flag_without_value_is_rejected() -> None:
    error = refusal("--raft.address")
    assert str(error) == "--raft.address needs a value"
    assert error.remedy == "Use --raft.address=<host:port>."


def test_arguments_after_double_dash_are_not_flags() -> None:
    assert FLAGS.read(["--", "--dev-mode", "-h"]) == ({}, ["--dev-mode", "-h"])


def test_flags_set_table_limits() -> None:
    tables = settings("--tables.max=0", "--tables.max-made-per-second=7").tables
    assert (tables.max, tables.max_made_per_second) == (0, 7)
    error = refusal("--tables.max-made-per-second=0")
    assert str(error) == "--tables.max-made-per-second must not be 0"


def test_token_comes_from_flag_or_file(tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_text("from a file\n")
    found = settings("--tables.token=given", f"--maintenance.token-filename={file}")
    assert (found.tables.token, found.maintenance.token) == ("given", "from a file")
    assert found.shown["tables.token"] == "*" * 10
    assert "given" not in repr(found.tables)
    assert settings().tables.token == ""
    both = refusal("--tables.token=given", f"--tables.token-filename={file}")
    assert str(both) == "--tables.token and --tables.token-filename cannot both be set"
    for content in (b"", b"\n", b"a\nb", b"\xff", b"a" * 2000):
        file.write_bytes(content)
        assert str(file) in str(refusal(f"--tables.token-filename={file}"))
    assert "No such file" in str(refusal(f"--tables.token-filename={tmp_path / 'none'}"))
    assert "\u20ac" not in str(refusal("--tables.token=\u20ac"))


def test_drain_defaults_to_5_seconds_in_kubernetes_pod(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    assert settings().api.drain_s == 0
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.0.0.1")
    assert settings().api.drain_s == 5
    assert settings("--api.drain=0s").api.drain_s == 0


REPLICA = "--raft.address-pattern=kv-{}.peers:5012", "--raft.address=kv-1.peers:5012"


@pytest.mark.parametrize(
    ("names", "node", "initial"),
    [
        ([], 1, [1]),
        (["data-1-1/data.mdb"], 1, [1]),
        (["data-1-12/data.mdb", "data-discarded/data.mdb", "data-x-1-22/data.mdb"], 12, []),
        (["data-1-1/data.mdb", "data-1-11/regatta.lock"], 1, [1]),
        (["data-7-2/data.mdb"], 2, []),
    ],
)
def test_replica_takes_its_id_from_its_directories(
    tmp_path: Path, names: list[str], node: int, initial: list[int]
) -> None:
    for name in names:
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).touch()
    raft = settings(*REPLICA, f"--raft.state-machine-dir={tmp_path}/data").raft
    assert (raft.node_id, raft.data_dir.name) == (node, f"data-1-{node}")
    assert (list(raft.initial_members), raft.takes_part) == (initial, True)


@pytest.mark.parametrize(
    ("flag", "problem"),
    [
        ("--raft.address-pattern=kv:5012", "is not a host and a port with one {}"),
        ("--raft.address-pattern=kv-{}", "is not a host and a port with one {}"),
        ("--raft.address-pattern=kv-{}:501{}", "is not a host and a port with one {}"),
        ("--raft.address-pattern=:501{}", "is not a host and a port with one {}"),
        ("--raft.address=kv-9.peers:5012", "--raft.address must match --raft.address-pattern"),
        ("--raft.node-id=2", "--raft.node-id conflicts with --raft.address-pattern"),
        ("--raft.initial-members=1=a:1", "--raft.initial-members conflicts with"),
    ],
)
def test_invalid_replica_settings_are_rejected(flag: str, problem: str) -> None:
    assert problem in str(refusal(*REPLICA, flag))
