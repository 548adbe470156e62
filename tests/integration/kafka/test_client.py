"""Tests librdkafka's properties, startup errors for invalid settings, and waiting for topics.

The tests use librdkafka's mock cluster, or a real broker where the mock is not enough.
"""

import asyncio
import datetime
import subprocess
import sys
import threading
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from regatta.base.errors import StartError, Unavailable
from regatta.config.kafka_properties import REMEDIES, TlsFiles
from regatta.kafka import client
from regatta.kafka.client import check_client, client_properties, wait_for_topics
from testing.broker import Broker
from testing.waiting import TIMEOUT_S, wait_until, wait_until_async
from tests.integration.kafka.consuming import NOBODY, dotted, properties
from tests.integration.kafka.mock_cluster import MockCluster

KEY_PASSWORD = "a passphrase"


def refusal(tls: TlsFiles | None = None, **given: str) -> StartError:
    """Return the error that check_client raises."""
    with pytest.raises(StartError) as caught:
        check_client(properties(tls=tls, **given), dotted(given))
    assert caught.value.usage
    assert caught.value.remedy
    assert "\n" not in f"{caught.value}{caught.value.remedy}"
    return caught.value


def write_pair(directory: Path, name: str) -> None:
    """Write a self-signed certificate and its key, plain and encrypted."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
    now = datetime.datetime.now(datetime.UTC)
    certificate = (
        x509.CertificateBuilder(subject, subject, key.public_key(), x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(days=1))
        .not_valid_after(now + datetime.timedelta(days=1))
        .sign(key, hashes.SHA256())
    )
    (directory / f"{name}.crt").write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
    password = serialization.BestAvailableEncryption(KEY_PASSWORD.encode())
    for suffix, encryption in (("key", serialization.NoEncryption()), ("encrypted", password)):
        form = serialization.PrivateFormat.PKCS8
        data = key.private_bytes(serialization.Encoding.PEM, form, encryption)
        (directory / f"{name}.{suffix}").write_bytes(data)


@pytest.fixture(scope="module")
def files(tmp_path_factory: pytest.TempPathFactory) -> TlsFiles:
    """A CA certificate, a client certificate and a key that librdkafka accepts."""
    directory = tmp_path_factory.mktemp("tls")
    for name in ("ca", "own", "other"):
        write_pair(directory, name)
    (directory / "junk").write_text("junk")
    lines = (directory / "ca.crt").read_text().splitlines()
    (directory / "indented").write_text("".join(f"    {line}\n" for line in lines))
    return TlsFiles(directory / "ca.crt", directory / "own.crt", directory / "own.key")


def topics_of(cluster: MockCluster) -> set[str]:
    """Return the names of all topics."""
    admin = AdminClient({"bootstrap.servers": cluster.address, "log_level": 0})
    return set(admin.list_topics(timeout=10).topics)


@pytest.fixture
def cluster() -> MockCluster:
    """A cluster without topics."""
    return MockCluster()


# Properties.


def test_consumer_reads_committed_records_and_disables_auto_commit() -> None:
    reported = properties()
    assert reported["bootstrap.servers"] == NOBODY
    assert reported["group.id"] == "group"
    assert reported["isolation.level"] == "read_committed"
    assert reported["enable.auto.commit"] == reported["enable.auto.offset.store"] == "false"
    assert reported["auto.offset.reset"] == "error"
    assert reported["allow.auto.create.topics"] == "false"
    assert "security.protocol" not in reported


def test_brokers_are_joined_into_one_list() -> None:
    reported = client_properties(["a:1", "[::1]:2"], "group", 10.0, None, {})
    assert reported["bootstrap.servers"] == "a:1,[::1]:2"


@pytest.mark.parametrize(
    ("given", "used"),
    [("100", "100"), ("60000", "60000"), ("86400000", "60000"), ("0", "60000"), (" 00", "60000")],
)
def test_statistics_cannot_be_turned_off(given: str, used: str) -> None:
    assert properties(statistics_interval_ms=given)["statistics.interval.ms"] == used


@pytest.mark.parametrize(
    ("timeout_s", "expected"),
    [(10.0, "10000"), (1.5, "1500"), (0.3, "1000"), (1e-9, "1000"), (1e9, "2147483647")],
)
def test_connection_timeout_is_clamped_to_librdkafka_limits(
    timeout_s: float, expected: str
) -> None:
    found = properties(timeout_s=timeout_s)
    assert found["socket.connection.setup.timeout.ms"] == expected
    check_client(found, {})


def test_user_property_overrides_default_but_not_fixed_property() -> None:
    reported = properties(isolation_level="read_uncommitted", client_id="me", auto_offset_reset="x")
    assert reported["isolation.level"] == "read_uncommitted"
    assert reported["client.id"] == "me"
    assert reported["auto.offset.reset"] == "error"


def test_tls_verifies_chain_but_not_host_name(files: TlsFiles) -> None:
    reported = properties(tls=files)
    assert reported["security.protocol"] == "ssl"
    assert reported["ssl.ca.location"] == str(files.ca)
    assert reported["ssl.endpoint.identification.algorithm"] == "none"
    assert "enable.ssl.certificate.verification" not in reported  # it is on by default
    check_client(reported, {})


def test_warning_if_brokers_are_not_verified(files: TlsFiles) -> None:
    def warning(tls: TlsFiles | None = None, **given: str) -> str:
        return client.verification_warning(properties(tls=tls, **given))

    unnamed = {"ssl_endpoint_identification_algorithm": "none"}
    assert "algorithm=https" in warning(files)
    assert "algorithm=https" in warning(security_protocol="SASL_SSL", **unnamed)
    assert "certificates" in warning(files, enable_ssl_certificate_verification="false")
    assert not warning(files, ssl_endpoint_identification_algorithm="https")
    assert not warning(security_protocol="ssl")
    assert not warning(**unnamed)


def test_fixed_properties_cannot_be_set_by_users() -> None:
    assert client.FIXED.keys() | {"bootstrap.servers", "group.id"} <= REMEDIES.keys()


# Validation.


@pytest.mark.parametrize(
    ("given", "problem"),
    [
        ({"nope": "1"}, '--kafka.property: No such configuration property: "nope"'),
        ({"session_timeout_ms": "abc"}, "--kafka.property: Invalid value for configuration prop"),
        ({"session_timeout_ms": "-5"}, '--kafka.property: Configuration property "session.timeou'),
        ({"security_protocol": "foo"}, '--kafka.property: Invalid value "foo" for configuration'),
        ({"fetch_max_bytes": "10"}, "--kafka.property: `fetch.max.bytes` must be >= `message.max"),
        (
            {"security_protocol": "sasl_ssl", "sasl_mechanism": "PLAIN"},
            "--kafka.property: sasl.username and sasl.password must be set",
        ),
        ({"default_topic_config": "a"}, "--kafka.property: 'str' object"),
    ],
)
def test_invalid_property_is_reported_in_one_line(given: dict[str, str], problem: str) -> None:
    assert str(refusal(None, **given)).startswith(problem)


@pytest.mark.parametrize(
    ("given", "problem"),
    [
        ({}, "sasl.mechanism is not set, and its default GSSAPI (Kerberos) is not supported"),
        ({"sasl_mechanism": "GSSAPI"}, "the SASL mechanism GSSAPI is not supported"),
        ({"sasl_mechanism": "AWS_MSK_IAM"}, "the SASL mechanism AWS_MSK_IAM is not supported"),
        ({"sasl_jaas_config": "any"}, "sasl.jaas.config is only for Java"),
    ],
)
def test_unsupported_sasl_mechanism_lists_the_others(given: dict[str, str], problem: str) -> None:
    error = refusal(None, security_protocol="sasl_ssl", **given)
    assert str(error) == f"--kafka.property: {problem}"
    assert "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER" in error.remedy


@pytest.mark.parametrize("name", ["sasl.password", "ssl.key.password", "sasl.oauthbearer.config"])
def test_secrets_are_not_in_errors(name: str) -> None:
    given = {name: "hunter2", "security.protocol": "hunter2"}
    with pytest.raises(StartError) as caught:
        check_client(client_properties([NOBODY], "group", 10.0, None, given), given)
    assert "hunter2" not in str(caught.value)
    assert "***" in str(caught.value)


@pytest.mark.long
def test_validation_prints_nothing_and_contacts_no_broker() -> None:
    code = (
        "from regatta.kafka import client\n"
        "from regatta.kafka.client import *\n"
        # A client without brokers has no look-up or connection to wait for.
        "def without_brokers(properties, **options):\n"
        "    assert 'bootstrap.servers' not in properties\n"
        "    return Consumer(properties, **options)\n"
        "client.Consumer = without_brokers\n"
        "for given in ({'acks': '1'}, {'security.protocol': 'ssl', 'ssl.ca.location': '/no'}):\n"
        "    told = client_properties(['no.such.host.invalid:1'], 'g', 1.0, None, given)\n"
        "    try:\n"
        "        check_client(told, given)\n"
        "    except StartError as error:\n"
        "        assert 'ssl.ca.location' in str(error)\n"
    )
    command = [sys.executable, "-c", code]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


@pytest.mark.parametrize(
    ("field", "name", "problem"),
    [
        ("ca", "junk", "--kafka.server-cert-filename: PATH is not a PEM certificate"),
        ("ca", "nowhere", "--kafka.server-cert-filename: cannot read PATH: No such file"),
        ("certificate", "junk", "--kafka.client-cert-filename: PATH is not a PEM certificate"),
        ("certificate", "own.key", "--kafka.client-cert-filename: PATH is a private key, where"),
        (
            "ca",
            "indented",
            "--kafka.server-cert-filename: PATH has a certificate that is damaged or",
        ),
        ("key", "junk", "--kafka.client-key-filename: PATH is not a PEM private key"),
        ("key", "own.encrypted", "--kafka.client-key-filename: PATH is not a readable PEM private"),
        ("key", "other.key", "--kafka.client-key-filename: PATH does not match the certificate"),
    ],
)
def test_invalid_tls_file_error_names_its_flag(
    files: TlsFiles, field: str, name: str, problem: str
) -> None:
    path = files.ca.parent / name
    error = refusal(files._replace(**{field: path}))
    assert str(error).startswith(problem.replace("PATH", str(path)))


def test_encrypted_key_is_accepted_with_its_password(files: TlsFiles) -> None:
    encrypted = files._replace(key=files.key.with_suffix(".encrypted"))
    check_client(properties(tls=encrypted, ssl_key_password=KEY_PASSWORD), {})
    error = refusal(encrypted, ssl_key_password="wrong")
    assert str(error).startswith("--kafka.client-key-filename: ")


def test_tls_file_set_by_property_is_reported_as_property(files: TlsFiles) -> None:
    error = refusal(files, ssl_ca_location="/nowhere")
    assert str(error).startswith("--kafka.property: ssl.ca.location failed: ")


def test_client_that_knows_only_its_coordinator_is_unusable() -> None:
    def check(*sources: str) -> None:
        client.check_brokers({"brokers": {source: {"source": source} for source in sources}})

    client.check_brokers({})  # before its first statistics
    check("logical", "learned")
    check("logical", "configured")
    with pytest.raises(Unavailable, match="lost all brokers"):
        check("logical")


# Waiting for topics.


@pytest.fixture
def impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    """Ask for missing topics ten times a second."""
    monkeypatch.setattr(client, "ask_interval_s", 0.1)


@pytest.mark.usefixtures("impatient")
def test_waiting_ends_when_every_topic_has_partition(cluster: MockCluster) -> None:
    reported: list[str] = []

    async def scene() -> None:
        found = wait_for_topics(properties(cluster.address), ["a", "b"], reported.append)
        waiting = asyncio.create_task(found)
        await wait_until_async(lambda: len(reported) >= 3)
        assert set(reported) == {"waiting for a partition of a, b"}
        assert topics_of(cluster) == set()  # asking creates nothing
        cluster.produce("b", [(b"key", b"value")])
        await wait_until_async(lambda: reported[-1] == "waiting for a partition of a")
        assert not waiting.done()
        cluster.produce("a", [(b"key", b"value")])
        await waiting

    asyncio.run(scene())


def test_topic_search_recovers_from_client_without_brokers(
    cluster: MockCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.produce("a", [(b"key", b"value")])
    monkeypatch.setattr(client, "ask_timeout_s_min", 0.5)
    given = {"group.id": "group"}
    search = client.TopicSearch(given, ["a"])
    search.ask()
    given["bootstrap.servers"] = cluster.address

    def is_found() -> bool:
        search.ask()
        return not search.missing

    wait_until(is_found)


def test_existing_topics_are_found_by_first_request(
    cluster: MockCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client, "ask_timeout_s_min", TIMEOUT_S)
    monkeypatch.setattr(client, "ask_interval_s", 3600)  # there is no second request
    cluster.produce("a", [(b"key", b"value")])
    waiting = wait_for_topics(properties(cluster.address), ["a"], lambda text: None)
    asyncio.run(asyncio.wait_for(waiting, TIMEOUT_S))


def test_waiting_reports_why_no_broker_responds() -> None:
    reported: list[str] = []

    async def scene() -> None:
        waiting = asyncio.create_task(wait_for_topics(properties(), ["a"], reported.append))
        await wait_until_async(lambda: any("Connection refused" in line for line in reported))
        waiting.cancel()

    asyncio.run(scene())
    assert reported[0] == "waiting for a partition of a"
    assert reported[-1].startswith(
        "waiting for a partition of a: 127.0.0.1:1/bootstrap: Connect to "
    )
    assert "Connection refused" in reported[-1]


def test_waiting_stops_immediately_when_cancelled(monkeypatch: pytest.MonkeyPatch) -> None:
    has_begun, may_end, has_ended = threading.Event(), threading.Event(), threading.Event()

    def ask(_: client.TopicSearch) -> None:
        has_begun.set()
        may_end.wait(TIMEOUT_S)
        has_ended.set()

    async def scene() -> None:
        waiting = asyncio.create_task(wait_for_topics(properties(), ["a"], lambda text: None))
        await wait_until_async(has_begun.is_set)
        waiting.cancel()
        await waiting

    monkeypatch.setattr(client.TopicSearch, "ask", ask)
    with pytest.raises(asyncio.CancelledError):
        asyncio.run(scene())
    assert not has_ended.is_set()
    may_end.set()


def test_waiting_finds_topic_on_real_broker(broker: Broker, topic: str) -> None:
    broker.create_topic(topic)
    waiting = wait_for_topics(properties(broker.address), [topic], lambda text: None)
    asyncio.run(waiting)
