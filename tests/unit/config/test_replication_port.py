"""The replication port opens only as it was asked for, and never keeps a node from starting."""

from pathlib import Path

import pytest

from regatta.config import FLAGS, load

HTTP, HTTPS = "--replication.address=http://:8444", "--replication.address=https://:8444"
PAIR = "--replication.cert-filename=r.crt", "--replication.key-filename=r.key"
CA = "--replication.ca-filename=r-ca.crt"


def settings(*arguments):
    return load(FLAGS.read(arguments)[0])


def test_port_needs_address_and_can_be_disabled():
    assert settings("--replication.enabled").replication_port is None
    assert str(settings(HTTP).replication_port.address) == "http://:8444"
    disabled = settings(HTTP, "--replication.enabled=false")
    assert disabled.replication_port is None
    assert disabled.warnings == (
        "--replication.address has no effect while --replication.enabled is false",
    )


def test_files_apply_only_with_tls():
    node = settings(HTTPS, *PAIR, CA, "--replication.client-cert-auth", "--api.ca-filename=a.crt")
    assert node.replication_port.cert_and_key == (Path("r.crt"), Path("r.key"))
    assert (node.replication_port.ca_filename, node.warnings) == (Path("r-ca.crt"), ())
    plain = settings(HTTP, *PAIR, CA).replication_port
    assert (plain.cert_and_key, plain.ca_filename) == (None, None)


@pytest.mark.parametrize(
    ("flags", "reason"),
    [
        (["--replication.address=8444"], '"8444" is not an address'),
        (["--replication.address=:8444"], "uses TLS, which requires"),
        ([HTTPS, *PAIR, "--replication.client-cert-auth"], "client-cert-auth requires"),
        ([HTTP, CA, "--replication.client-cert-auth"], "client-cert-auth requires"),
        ([HTTPS, *PAIR, "--api.ca-filename=a.crt"], "the API port requires client certificates"),
        ([HTTP, CA, "--api.ca-filename=a.crt"], "the API port requires client certificates"),
        ([HTTP, "--replication.leader-address=hub:1"], "cannot be combined"),
    ],
)
def test_port_stays_closed_with_warning(flags, reason):
    node = settings(*flags)
    (warning,) = node.warnings
    assert node.replication_port is None
    assert warning.startswith("the replication port stays closed")
    assert reason in warning


def test_https_leader_address_defaults_to_port_443():
    (leader,) = settings("--replication.leader-address=https://hub.example.com").replication.leaders
    assert str(leader) == "https://hub.example.com:443"
