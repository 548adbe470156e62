"""What a node prints when it is ready."""

import logging
import re
import shlex
from pathlib import Path

import pytest

from regatta.config import load
from regatta.config.endpoint import parse_endpoint
from regatta.config.flags import FlagInput
from regatta.node.banner import announce, banner, reboot_risk

ROOT = Path(__file__).parents[3]


@pytest.mark.parametrize(
    ("listening", "curl", "grpcurl"),
    [
        ("127.0.0.1:9000", "-k https://127.0.0.1:9000", "-insecure 127.0.0.1:9000"),
        (":9000", "-k https://localhost:9000", "-insecure localhost:9000"),
        ("0.0.0.0:9000", "-k https://localhost:9000", "-insecure localhost:9000"),
        ("[::1]:9000", "-k https://[::1]:9000", "-insecure [::1]:9000"),
        ("http://[::]:9000", "http://localhost:9000", "-plaintext localhost:9000"),
        ("unix:/a b", "--unix-socket '/a b' http://localhost", "-plaintext 'unix:///a b'"),
        ("unixs:///a", "-k --unix-socket /a https://localhost", "-insecure unix:///a"),
    ],
)
def test_banner_shows_commands_that_reach_node(listening: str, curl: str, grpcurl: str) -> None:
    reflection = {"api.reflection-api": FlagInput(["true"], "here")}
    endpoint = parse_endpoint(listening)
    lines = banner(load(reflection), endpoint).splitlines()
    (command,) = [line for line in lines if line.startswith("    curl ")]
    expected = f"curl {curl}/v1/tables/table_1/keys/key_1 -X PUT -d table_1value_1"
    assert shlex.split(command) == shlex.split(expected)
    assert f"    grpcurl {grpcurl} list" in lines
    assert any("certificate" in line for line in lines) is endpoint.encrypted
    assert "grpcurl" not in banner(load(), endpoint)


@pytest.mark.parametrize(
    ("data", "log", "flags"),
    [
        ("/tmp/a", "/b", ["--raft.state-machine-dir"]),
        ("/a", "/tmp/b", ["--raft.node-host-dir"]),
        ("/dev/shm/a", "/run/b", ["--raft.state-machine-dir", "--raft.node-host-dir"]),
        ("/a", "/tmpfiles", []),
    ],
)
def test_volatile_directories_are_named_with_their_flags(
    data: str, log: str, flags: list[str]
) -> None:
    settings = load(
        {
            "raft.state-machine-dir": FlagInput([data], "here"),
            "raft.node-host-dir": FlagInput([log], "here"),
        }
    )
    assert re.findall(r"--raft[a-z.-]+", reboot_risk(settings)) == flags
    shown = banner(settings, parse_endpoint("localhost:8443"))
    assert ("a reboot may delete" in shown) is bool(flags)


def test_banner_with_kafka_topics_shows_read_command() -> None:
    shown = banner(load({"kafka.topics": FlagInput(["a"], "")}), parse_endpoint("localhost:8443"))
    assert "curl -k 'https://localhost:8443/v1/tables/a/keys?limit=10'\n" in shown
    assert "-X PUT" not in shown


@pytest.mark.parametrize(
    ("listening", "command"),
    [
        ("localhost:8443", "make run-client"),
        ("https://:8443", "make run-client"),
        ("http://localhost:8080", "make run-client ARGS=http://localhost:8080"),
    ],
)
def test_banner_in_checkout_shows_example_client(
    monkeypatch: pytest.MonkeyPatch, listening: str, command: str
) -> None:
    monkeypatch.chdir(ROOT)
    lines = banner(load(), parse_endpoint(listening)).splitlines()
    assert f"    {command}" in lines


@pytest.mark.parametrize(
    ("hosts", "warned"),
    [(["127.0.0.1", "::1"], False), (["127.0.0.1", "10.0.0.1"], True), (["::"], True), ([], False)],
)
def test_reachable_node_without_acl_logs_warning(
    caplog: pytest.LogCaptureFixture, hosts: list[str], warned: bool
) -> None:
    log = logging.getLogger("test")
    announce(load(), parse_endpoint("http://a:1"), hosts, log)
    assert ("anyone who can reach http://a:1 can read, change and delete" in caplog.text) is warned
