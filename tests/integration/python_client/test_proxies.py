"""Which nodes a client reaches through the forward proxy configured in the environment."""

from pathlib import Path

import pytest

from regatta_client import NoConnection, proxies
from regatta_client.address import parse_address
from regatta_client.proxies import EXCEPTIONS, PROXIES, proxy_variable
from testing.daemon import Daemon, free_port
from tests.integration.python_client.connecting import reaches


@pytest.fixture(autouse=True)
def _proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    """Configure a proxy that is not running."""
    for name in (*PROXIES, *EXCEPTIONS):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("https_proxy", f"http://127.0.0.1:{free_port()}")


@pytest.mark.parametrize(
    "host",
    [
        *("localhost", "LOCALHOST", "db.localhost", "127.0.0.1", "127.1", "127.0.0.2", "0.0.0.0"),
        *("[::1]", "[::]", "[::ffff:127.0.0.1]"),
    ],
)
def test_loopback_address_bypasses_proxy(host: str) -> None:
    assert proxy_variable(parse_address(f"https://{host}:8443")) == ""


def test_loopback_name_in_hosts_file_bypasses_proxy(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(proxies, "HOSTS", tmp_path / "hosts")
    (tmp_path / "hosts").write_text("# ours\n127.0.0.1 localhost KV.test # kv\n10.0.0.1 other\n\n")
    for host, expected in (("kv.test", ""), ("other", "https_proxy"), ("kv", "https_proxy")):
        assert proxy_variable(parse_address(f"https://{host}:8443")) == expected
    monkeypatch.setattr(proxies, "HOSTS", tmp_path / "none")
    assert proxy_variable(parse_address("https://kv.test:8443")) == "https_proxy"


def test_unix_socket_bypasses_proxy() -> None:
    assert proxy_variable(parse_address("unix:///run/api.sock")) == ""


@pytest.mark.parametrize("variable", EXCEPTIONS)
@pytest.mark.parametrize(
    ("entry", "host", "is_covered"),
    [
        ("*", "kv", True),
        ("kv", "KV", True),
        ("a, kv", "kv", True),
        ("a kv", "kv", True),
        ("kv:8443", "kv", True),
        ("kv:1", "kv", False),
        ("example.com", "kv.example.com", True),
        (".example.com", "kv.example.com", True),
        ("*.example.com", "kv.example.com", True),
        ("example.com", "another-example.com", False),
        ("10.0.0.1", "10.0.0.1", True),
        ("10.0.0.0/8", "10.1.2.3", True),
        ("10.0.0.0/8", "11.1.2.3", False),
        ("fd00::/8", "[fd00::1]", True),
        ("[fd00::1]:8443", "[fd00::1]", True),
        ("", "kv", False),
    ],
)
def test_no_proxy_is_respected(
    monkeypatch: pytest.MonkeyPatch, variable: str, entry: str, host: str, is_covered: bool
) -> None:
    monkeypatch.setenv(variable, entry)
    asked = proxy_variable(parse_address(f"https://{host}:8443"))
    assert asked == ("" if is_covered else "https_proxy")


def test_local_node_is_reachable_although_proxy_is_set(node: Daemon) -> None:
    for host in ("localhost", "127.0.0.1"):
        assert reaches(f"https://{host}:{node.port}", ca=node.certificate.certificate_path)


def test_connection_error_names_failed_proxy() -> None:
    reason = "through the proxy set in https_proxy: connection refused. Set no_proxy=kv.invalid"
    with pytest.raises(NoConnection, match=reason):
        reaches("https://kv.invalid:8443")
