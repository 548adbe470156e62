"""Every certificate in the CA file for brokers or for a registry is a trust anchor."""

import re
import socket
import ssl
from collections.abc import Callable
from pathlib import Path

import pytest

from regatta.kafka import client
from regatta.kafka.client import SILENT, BrokerAdmin, new_consumer
from testing.authority import Issued
from testing.schema_registry import StandInRegistry
from testing.serializing import avro_writer
from testing.waiting import TIMEOUT_S
from tests.integration.kafka.consuming import properties
from tests.integration.kafka.decoding import decoding, settings


@pytest.fixture
def root(tmp_path: Path) -> Issued:
    return Issued.root(tmp_path)


def consumer(given: dict[str, str]) -> object:
    return new_consumer(given, logger=SILENT)


def admin(given: dict[str, str]) -> object:
    return BrokerAdmin(given).client()


def accepts(create: Callable[[dict[str, str]], object], broker: Issued, **given: str) -> bool:
    """Return whether a client completes the handshake with a server that has this certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(broker.certificate_path, broker.key_path)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(TIMEOUT_S)
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        eager = {"security_protocol": "ssl", "enable_sparse_connections": "false"}
        made = create(properties(address, **eager, **given))
        with listener.accept()[0] as plain:
            plain.settimeout(TIMEOUT_S)
            try:
                context.wrap_socket(plain, server_side=True).close()
            except ssl.SSLError as error:
                if error.reason != "TLSV1_ALERT_UNKNOWN_CA":
                    raise
                return False
            finally:
                del made
    return True


@pytest.mark.parametrize("create", [consumer, admin])
@pytest.mark.parametrize("is_text", [False, True])
def test_intermediate_ca_admits_exactly_its_brokers(create, is_text: bool, root: Issued) -> None:
    team, other = root.issue("team", is_ca=True), root.issue("other", is_ca=True)
    department = team.issue("department", is_ca=True)

    def trusting(ca: Issued) -> dict[str, str]:
        path = ca.certificate_path
        return {"ssl_ca_pem": path.read_text()} if is_text else {"ssl_ca_location": str(path)}

    assert accepts(create, team.issue("member"), **trusting(team))
    assert accepts(create, department.issue("low").with_chain(department, team), **trusting(team))
    assert not accepts(create, root.issue("high").with_chain(team, root), **trusting(team))
    stranger = other.issue("stranger").with_chain(other, root)
    assert not accepts(create, stranger, **trusting(team))
    assert accepts(create, stranger, **trusting(root))
    assert accepts(create, stranger, **trusting(team.with_chain(other)))


def test_ca_file_and_ca_text_are_both_trusted(root: Issued) -> None:
    first, second = root.issue("first", is_ca=True), root.issue("second", is_ca=True)
    given = {
        "ssl_ca_location": str(first.certificate_path),
        "ssl_ca_pem": second.certificate_path.read_text(),
    }
    assert accepts(consumer, first.issue("one"), **given)
    assert accepts(consumer, second.issue("two"), **given)


def test_only_one_module_creates_clients() -> None:
    creation = re.compile(r"\b(?:Admin)?Client\(")
    modules = Path(client.__file__).parent.glob("*.py")
    assert [module.name for module in modules if creation.search(module.read_text())] == [
        "client.py"
    ]


def test_intermediate_ca_admits_exactly_its_registries(root: Issued) -> None:
    team = root.issue("team", is_ca=True)
    trust = {"ssl.ca.location": str(team.certificate_path)}

    def decoded(certificate: Issued):
        with StandInRegistry(certificate) as registry:
            data = avro_writer(registry, "int")(1)
            return decoding(settings("avro"), registry.url, **trust)(data)

    assert decoded(team.issue("member")).values == [b"1"]
    assert "CERTIFICATE_VERIFY_FAILED" in decoded(root.issue("high").with_chain(team, root)).problem
