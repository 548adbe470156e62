"""The command line becomes settings, or one clear error."""

from pathlib import Path

import pytest

from regatta.base.errors import StartError
from regatta.config import FLAGS, LEADER_DEFAULTS, Settings, load
from regatta.config.endpoint import Endpoint
from regatta.config.flags import Address
from regatta.config.ignored_flags import ACCEPTED

TLS_FILES = ("server-cert", "client-cert", "client-key")


def settings(*arguments: str) -> Settings:
    """Return the settings that a command line gives."""
    given, rest = FLAGS.read(arguments)
    assert rest == []
    return load(given)


def refusal(*arguments: str) -> StartError:
    """Return the error that a command line meets."""
    with pytest.raises(StartError) as caught:
        settings(*arguments)
    assert caught.value.usage
    assert caught.value.remedy
    assert "\n" not in f"{caught.value}{caught.value.remedy}"
    return caught.value


def test_defaults_are_those_of_the_contract() -> None:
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
        "replication.max-recovery-in-flight": ("uint", "2"),
        "replication.max-snapshot-recv-bytes-per-second": ("uint", "0"),
        "replication.max-send-bytes-per-second": ("uint", "0"),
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
        "api.access-filename": ("path", ""),
        "api.max-read-age": ("duration", "0s"),
        "api.workers": ("uint", "0"),
        "api.reflection-api": ("bool", "false"),
        "rest.address": ("URL", "http://127.0.0.1:8079"),
        "rest.ca-filename": ("path", ""),
        "rest.read-timeout": ("duration", "5s"),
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
        "memory.max-bytes": ("uint", "0"),
        "scrub.max-bytes-per-second": ("uint", "16777216"),
        "kafka.brokers": ("strings", "localhost:9092"),
        "kafka.timeout": ("duration", "10s"),
        "kafka.group-id": ("string", "regatta-local"),
        "kafka.topics": ("strings", ""),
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
        "raft.max-send-queue-size": ("uint", "0"),
        "raft.max-recv-queue-size": ("uint", "0"),
        "raft.max-in-mem-log-size": ("uint", "6291456"),
        "raft.logdb": ("string", "tan"),
        "raft.snapshot-recovery-type": ("string", ""),
        "raft.node-host-dir": ("path", "/tmp/regatta/raft"),
        "raft.wal-dir": ("path", ""),
        "raft.state-machine-dir": ("path", "/tmp/regatta/state-machine"),
        "raft.state-machine-wal-dir": ("path", ""),
        "raft.log-kept-bytes": ("uint", "268435456"),
        "raft.log-max-bytes": ("uint", "1073741824"),
        "raft.snapshot-entries": ("uint", "10000"),
        "raft.compaction-overhead": ("uint", "5000"),
        **{flag.name: (flag.kind.name, flag.default) for flag in ACCEPTED},
    }


def test_no_flags_make_a_single_node_on_loopback() -> None:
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
def test_a_flag_takes_its_value_after_a_space_or_an_equals_sign(arguments: list[str]) -> None:
    node = settings(*arguments)
    assert node.api.address.where == Address("::1", 9000)
    assert str(node.api.address) == "https://[::1]:9000"
    assert node.dev_mode
    assert node.log_level == "WARN"


def test_directories_carry_the_ids_and_the_log_may_live_elsewhere() -> None:
    node = settings(
        "--raft.state-machine-dir=/data/state/",
        "--raft.cluster-id=0x10",
        "--raft.node-id=18446744073709551615",
        "--raft.wal-dir=/fast",
    )
    assert node.raft.data_dir == Path("/data/state-16-18446744073709551615")
    assert node.raft.log_dir == Path("/fast")


def test_a_list_may_repeat_its_flag_or_use_commas() -> None:
    node = settings("--kafka.brokers=a:1,b:2", "--kafka.brokers", "c:3")
    assert node.kafka.brokers == (Address("a", 1), Address("b", 2), Address("c", 3))


def test_a_topic_that_is_named_twice_counts_once() -> None:
    node = settings("--kafka.topics=b,a,b", "--kafka.topics=a", "--kafka.topics=...")
    assert node.kafka.topics == ("b", "a", "...")
    assert not node.kafka.check_topics
    assert settings("--kafka.check-topics").kafka.check_topics


def test_topics_may_have_times_to_live() -> None:
    node = settings("--kafka.topics=a,b,c", "--kafka.ttl=a=24h,b=1ms", "--kafka.ttl=c=30m")
    assert node.kafka.ttls == (("a", 86_400.0), ("b", 0.001), ("c", 1800.0))
    assert settings("--kafka.topics=a").kafka.ttls == ()


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("a", '"a" is not a list of topic=time'),
        ("a=", '"a=" is not a list of topic=time'),
        ("a=soon", '"a=soon" is not a list of topic=time'),
        ("a=1h,b=1h", '"b" is not among --kafka.topics'),
        ("=1h", '"" is not among --kafka.topics'),
        ("a=0s", 'the time of "a" is out of range'),
        ("a=-1h", 'the time of "a" is out of range'),
        ("a=999us", 'the time of "a" is out of range'),
        ("a=876001h", 'the time of "a" is out of range'),
    ],
)
def test_what_is_no_time_to_live_of_a_topic_is_refused(text: str, problem: str) -> None:
    error = refusal("--kafka.topics=a", f"--kafka.ttl={text}")
    assert str(error) == f"--kafka.ttl: {problem}"
    assert error.remedy


def test_properties_add_up_and_their_values_are_taken_as_they_are() -> None:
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
        "client.id": "",  # the last one counts
        "test.mock.num.brokers": "1",
    }
    assert settings().kafka.properties == settings("--kafka.property=").kafka.properties == {}


@pytest.mark.parametrize("text", ["sasl.password:hunter2", "=hunter2", " =hunter2", "a=hunter2\0"])
def test_what_is_no_property_is_refused_without_being_shown(text: str) -> None:
    error = refusal(f"--kafka.property={text}")
    assert str(error) == "--kafka.property: what is given is not key=value"
    assert "hunter2" not in error.remedy


def test_settings_in_a_log_do_not_show_properties() -> None:
    assert "hunter2" not in repr(settings("--kafka.property=sasl.password=hunter2"))


@pytest.mark.parametrize(
    ("name", "remedy"),
    [
        ("bootstrap.servers", "Use --kafka.brokers."),
        ("metadata.broker.list", "Use --kafka.brokers."),
        ("group.id", "Use --kafka.group-id."),
        ("enable.auto.commit", "Leave it out: positions are kept with the data"),
        ("auto.commit.enable", "Leave it out: positions are kept with the data"),
        ("enable.auto.offset.store", "Leave it out: positions are kept with the data"),
        ("auto.offset.reset", "Leave it out: positions are kept with the data"),
        ("offset.store.method", "Leave it out: positions are kept with the data"),
        ("enable.partition.eof", "Leave it out: "),
        ("partition.assignment.strategy", "Leave it out: partitions are given and taken back"),
        ("group.protocol", "Leave it out: partitions are given and taken back"),
        ("group.remote.assignor", "Leave it out: partitions are given and taken back"),
        ("error_cb", "Leave it out: it takes code, not text."),
        ("rebalance_cb", "Leave it out: it takes code, not text."),
        ("logger", "Leave it out: it takes code, not text."),
        ("default.topic.config", "Give its entries one by one."),
    ],
)
def test_a_property_that_is_for_regatta_to_set_is_refused(name: str, remedy: str) -> None:
    error = refusal(f"--kafka.property={name}=hunter2")
    assert str(error) == f'--kafka.property: "{name}" can\'t be given'
    assert error.remedy.startswith(remedy)


def test_a_property_may_not_switch_tls_off_again(tmp_path: Path) -> None:
    (tmp_path / "pem").touch()
    tls = ["--kafka.tls", *(f"--kafka.{name}-filename={tmp_path / 'pem'}" for name in TLS_FILES)]
    for protocol in ("plaintext", "SASL_PLAINTEXT", "nope"):
        error = refusal(*tls, f"--kafka.property=security.protocol={protocol}")
        assert str(error) == (
            "--kafka.property: security.protocol is one without TLS, and --kafka.tls is on"
        )
        settings(f"--kafka.property=security.protocol={protocol}")
    for protocol in ("ssl", "SASL_SSL"):
        settings(*tls, f"--kafka.property=security.protocol={protocol}")


def test_the_operators_port_knows_whether_its_address_was_given() -> None:
    default = settings()
    assert default.operators.address == Address("127.0.0.1", 8079)
    assert not default.operators.address_given
    given = settings("--rest.address=http://127.0.0.1:8079/", "--rest.read-timeout=300ms")
    assert given.operators.address == default.operators.address
    assert given.operators.address_given
    assert given.operators.read_timeout_s == 0.3
    assert settings("--rest.address=").operators.address is None


def test_certificates_of_clients_are_checked_as_asked_or_the_node_does_not_start() -> None:
    api = settings("--api.ca-filename=ca.crt", "--api.allowed-cn=alice").api
    assert (api.ca_filename, api.allowed_cn, api.allowed_hostname) == (Path("ca.crt"), "alice", "")
    empty = ("ca-filename", "client-cert-auth=false", "allowed-cn", "allowed-hostname")
    plain = [f"--api.{name}{'' if '=' in name else '='}" for name in empty]
    assert settings("--api.address=http://a:1", *plain).api.ca_filename is None
    ca, both = "--api.ca-filename=a", ("--api.allowed-cn=a", "--api.allowed-hostname=a")
    assert "can't be given with api.allowed-cn" in str(refusal(ca, *both))
    assert "needs TLS" in str(refusal(ca, "--api.address=http://a:1"))


def test_operators_may_be_served_over_tls() -> None:
    operators = settings("--rest.address=https://a:1", "--rest.ca-filename=ca.crt").operators
    assert (operators.address, operators.encrypted) == (Address("a", 1), True)
    assert operators.ca_filename == Path("ca.crt")
    assert not settings().operators.encrypted
    assert "must not be empty" in str(refusal("--rest.address=https://a:1", "--api.key-filename="))


@pytest.mark.parametrize(
    ("text", "level"),
    [("warning", "WARN"), ("trace", "DEBUG"), ("Err", "ERROR"), ("fatal", "ERROR")],
)
def test_levels_may_be_written_as_elsewhere(text: str, level: str) -> None:
    assert settings(f"--log-level={text}").log_level == level


def test_a_wrong_address_is_answered_with_one_of_its_kind() -> None:
    assert "10.0.0.1:5012" in refusal("--raft.address=a").remedy
    assert "localhost:9092" in refusal("--kafka.brokers=a").remedy


def test_settings_for_topics_are_warned_of_where_there_are_none() -> None:
    (warning,) = settings("--kafka.brokers=a:1").warnings
    assert warning == "--kafka.brokers has no effect without --kafka.topics"
    assert settings("--kafka.brokers=a:1", "--kafka.topics=a").warnings == ()


def test_a_cluster_of_one_is_accepted() -> None:
    node = settings("--raft.address=a:5012", "--raft.initial-members=1=a:5012")
    assert node.raft.initial_members == {1: Address("a", 5012)}
    assert node.raft.takes_part


def test_a_node_joins_those_of_a_list_without_it_and_may_have_moved() -> None:
    joining = settings("--raft.address=a:1", "--raft.initial-members=2=b:2,3=c:3")
    assert joining.raft.initial_members == {2: Address("b", 2), 3: Address("c", 3)}
    moved = settings("--raft.address=a:1", "--raft.initial-members=1=old:1,2=b:2")
    assert moved.raft.initial_members == {1: Address("a", 1), 2: Address("b", 2)}
    assert not settings().raft.takes_part


def test_the_flag_without_effect_is_accepted_with_a_warning() -> None:
    (warning,) = settings("--raft.state-machine-wal-dir=/x").warnings
    assert "--raft.state-machine-wal-dir has no effect" in warning


def test_flags_that_have_nothing_to_do_for_one_reason_share_a_warning() -> None:
    node = settings(
        *("--storage.block-cache-size=796917760", "--storage.table-cache-size=1024"),
        *("--replication.enabled=false", "--replication.ca-filename=", "--raft.logdb=tan"),
    )
    assert node.warnings == (
        "--storage.block-cache-size, --storage.table-cache-size have no effect: the system itself "
        "keeps in memory what is read often",
    )


def test_a_follower_has_its_leaders_and_its_own_tables() -> None:
    found = settings(
        *("--replication.leader-address=a:1, http://b:2,", "--replication.local-tables=own"),
        *("--tables.names=named", "--kafka.topics=topic"),
    ).replication
    assert found is not None
    assert list(map(str, found.leaders)) == ["https://a:1", "http://b:2"]
    assert found.local_tables == {b"own", b"named", b"topic"}
    alone = settings("--replication.local-tables=own")
    assert alone.replication is None
    assert alone.warnings == (
        "--replication.local-tables has no effect without a leader's address",
    )


@pytest.mark.parametrize(
    ("address", "more", "words"),
    [
        ("core", "--dev-mode", '--replication.leader-address: "core" is no address'),
        ("http://core:1", "--replication.token=secret", "the token is not sent to http://core:1"),
        ("core:1", "--replication.cert-filename=client.crt", "go together"),
    ],
)
def test_a_leader_that_can_not_be_called_so_is_refused(address: str, more: str, words: str) -> None:
    assert words in str(refusal(f"--replication.leader-address={address}", more))


def test_a_leader_listens_everywhere_unless_it_is_told_otherwise() -> None:
    node = load({}, LEADER_DEFAULTS)
    assert (node.api.reflection_api, node.tables.auto_create) == (True, False)
    assert (str(node.api.address), node.log_level) == ("http://0.0.0.0:8443", "INFO")
    given, _ = FLAGS.read(["--api.address=localhost:1", "--log-level=WARN"])
    node = load(given, LEADER_DEFAULTS)
    assert (str(node.api.address), node.log_level) == ("https://localhost:1", "WARN")


def test_the_operators_address_needs_no_scheme() -> None:
    assert settings("--rest.address=0.0.0.0:8079").operators.address == Address("0.0.0.0", 8079)


def test_a_table_is_not_both_made_and_deleted() -> None:
    for keeps in ("--tables.names=a,b", "--kafka.topics=b"):
        error = refusal(keeps, "--tables.delete=b,c")
        assert str(error) == '--tables.delete: "b" is a table that is to be there'


def test_tokens_are_never_shown() -> None:
    assert "hunter2" not in repr(settings("--maintenance.token=hunter2"))
    given, _ = FLAGS.read(["--maintenance.token=hunter2"])
    assert "hunter2" not in FLAGS.resolve(given).shown.values()


@pytest.mark.parametrize(
    ("argument", "problem"),
    [
        ("--rest.address=unix:///a", '--rest.address: "unix:///a" is not host:port or a URL with'),
        ("--rest.ca-filename=a", "--rest.ca-filename needs TLS, which rest.address leaves out"),
        ("--api.client-cert-auth", "--api.client-cert-auth needs --api.ca-filename"),
        ("--api.allowed-cn=a", "--api.allowed-cn needs --api.ca-filename"),
        ("--api.allowed-hostname=a", "--api.allowed-hostname needs --api.ca-filename"),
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
        ("--rest.read-timeout=0", "--rest.read-timeout must be longer than nothing"),
        ("--txn.max-operations=0", "--txn.max-operations must not be 0"),
        ("--memory.max-bytes=1000", "--memory.max-bytes must be at least 33554432"),
        ("--kafka.timeout=10 parsecs", '--kafka.timeout: "10 parsecs" is not a duration'),
        ("--kafka.timeout=0", "--kafka.timeout must be longer than nothing"),
        ("--kafka.timeout=-1s", "--kafka.timeout must be longer than nothing"),
        ("--kafka.brokers=a", '--kafka.brokers: "a" is not host:port'),
        ("--kafka.brokers=:1", '--kafka.brokers: ":1" is not host:port'),
        ("--kafka.brokers=a:0", '--kafka.brokers: "a:0" is not host:port'),
        ("--kafka.topics=a,b/c", '--kafka.topics: "b/c" is not a topic, and regular expressions'),
        ("--kafka.topics=^orders", '--kafka.topics: "^orders" is not a topic, and regular expr'),
        ("--kafka.topics=orders.*", '--kafka.topics: "orders.*" is not a topic, and regular exp'),
        ("--kafka.topics=.", '--kafka.topics: "." is not a topic'),
        ("--kafka.topics=a,..", '--kafka.topics: ".." is not a topic'),
        ("--kafka.topics=" + "a" * 250, '--kafka.topics: "aaaaa'),
        ("--kafka.group-id=a\0b", '--kafka.group-id: "a\\u0000b" is not a group'),
        ("--kafka.group-id=", "--kafka.group-id must not be empty"),
        ("--raft.node-id=0", "--raft.node-id must not be 0"),
        ("--raft.node-id=-1", '--raft.node-id: "-1" is not a whole number below 2^64'),
        ("--raft.node-id=1.5", '--raft.node-id: "1.5" is not a whole number below 2^64'),
        ("--raft.node-id=", '--raft.node-id: "" is not a whole number below 2^64'),
        ("--raft.cluster-id=18446744073709551616", "--raft.cluster-id: "),
        ("--raft.cluster-id=0x10000000000000000", "--raft.cluster-id: "),
        ("--raft.cluster-id=\u0663", "--raft.cluster-id: "),
        ("--raft.address=:5012", "--raft.address: :5012 is not an address"),
        ("--raft.address=a:0", "--raft.address: a:0 is not an address"),
        ("--raft.initial-members=1=a:1", "raft address must be set"),
        ("--raft.node-host-dir=", "--raft.node-host-dir must not be empty"),
        ("--raft.state-machine-dir=", "--raft.state-machine-dir must not be empty"),
        ("--api.address=", "--api.address must not be empty"),
        ("--api.address=localhost", '--api.address: "localhost" is not host:port or a URL'),
        ("--api.address=localhost:65536", '--api.address: "localhost:65536" is not host:port'),
        ("--api.address=[127.0.0.1]:1", '--api.address: "[127.0.0.1]:1" is not host:port'),
        ("--api.address=ftp://a:1", '--api.address: "ftp://a:1" is not host:port or a URL'),
        ("--api.address=unix:///" + "a" * 108, "--api.address: the path of a Unix socket has at"),
        ("--api.cert-filename=", "--api.cert-filename must not be empty"),
        ("--raft.wal-dir=a\0b", '--raft.wal-dir: "a\\u0000b" is not a path'),
        ("--log-level=a\nb", '--log-level: "a\\nb" is not a log level'),
        ("--dev-mode=yes", '--dev-mode: "yes" is not true or false'),
        ("--log-level=loud", '--log-level: "loud" is not a log level'),
    ],
)
def test_a_wrong_value_is_named_with_its_flag(argument: str, problem: str) -> None:
    assert str(refusal(argument)).startswith(problem)


@pytest.mark.parametrize(
    ("members", "problem"),
    [
        ("1=a:1,1=b:2", "--raft.initial-members names one id twice"),
        ("a:1", '--raft.initial-members: "a:1" is not a list of id=host:port'),
    ],
)
def test_wrong_members_are_refused(members: str, problem: str) -> None:
    assert str(refusal("--raft.address=a:1", f"--raft.initial-members={members}")) == problem


def test_a_long_value_is_cut_off_in_its_error() -> None:
    assert len(str(refusal("--raft.node-id=" + "9" * 100_000))) < 300


def test_the_certificate_only_counts_where_there_is_tls() -> None:
    for address in ("http://a:1", "unix:///run/regatta.sock"):
        settings(f"--api.address={address}", "--api.cert-filename=", "--api.key-filename=")
    for address in ("a:1", "https://a:1", "unixs:///run/regatta.sock"):
        refusal(f"--api.address={address}", "--api.key-filename=")


def test_kafka_tls_needs_its_three_files(tmp_path: Path) -> None:
    given = ["--kafka.tls"]
    for name in TLS_FILES:
        assert f"--kafka.{name}-filename is not given" in str(refusal(*given))
        path = tmp_path / name
        given.append(f"--kafka.{name}-filename={path}")
        assert f"--kafka.{name}-filename: there is no file {path}" in str(refusal(*given))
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
def test_an_unknown_flag_suggests_the_nearest(argument: str, remedy: str) -> None:
    error = refusal(argument)
    assert str(error) == f"unknown flag: {argument.partition('=')[0]}"
    assert error.remedy == remedy


def test_a_flag_at_the_end_needs_its_value() -> None:
    error = refusal("--raft.address")
    assert str(error) == "--raft.address needs a value"
    assert error.remedy == "Write --raft.address=<host:port>."


def test_what_follows_two_dashes_is_no_flag() -> None:
    assert FLAGS.read(["--", "--dev-mode", "-h"]) == ({}, ["--dev-mode", "-h"])


def test_tables_are_bounded_by_flags() -> None:
    tables = settings("--tables.max=0", "--tables.max-made-per-second=7").tables
    assert (tables.max, tables.max_made_per_second) == (0, 7)
    error = refusal("--tables.max-made-per-second=0")
    assert str(error) == "--tables.max-made-per-second must not be 0"


def test_a_token_is_given_as_it_is_or_in_a_file(tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_text("from a file\n")
    found = settings("--tables.token=given", f"--maintenance.token-filename={file}")
    assert (found.tables.token, found.maintenance.token) == ("given", "from a file")
    assert found.shown["tables.token"] == "*" * 10
    assert "given" not in repr(found.tables)
    assert settings().tables.token == ""
    both = refusal("--tables.token=given", f"--tables.token-filename={file}")
    assert str(both) == "--tables.token and --tables.token-filename are both given"
    for content in (b"", b"\n", b"a\nb", b"\xff", b"a" * 2000):
        file.write_bytes(content)
        assert str(file) in str(refusal(f"--tables.token-filename={file}"))
    assert "No such file" in str(refusal(f"--tables.token-filename={tmp_path / 'none'}"))
    assert "\u20ac" not in str(refusal("--tables.token=\u20ac"))


def test_a_node_in_a_pod_serves_on_while_others_learn_that_it_stops(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    assert settings().api.drain_s == 0
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "10.0.0.1")
    assert settings().api.drain_s == 5
    assert settings("--api.drain=0s").api.drain_s == 0
