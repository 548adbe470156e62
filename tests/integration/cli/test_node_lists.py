"""Commands that are given a list of nodes, one of which is down or hung."""

import json
import os
import signal
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta.cli.exits import NO_RESPONSE, SUCCESS
from testing.daemon import Certificate, Daemon, free_port
from testing.nodes import cluster
from testing.waiting import wait_until
from tests.integration.cli.user import User
from tests.integration.cli.watching import client_of, watching

pytestmark = pytest.mark.long


def url(node: Daemon) -> str:
    return f"https://127.0.0.1:{node.port}"


def user_of(home: Path, node: Daemon, *addresses: str) -> User:
    """Return a user who trusts the certificate of *node*, and connects to *addresses*."""
    variables = {
        "REGATTA_CLIENT_ADDRESS": ", ".join(addresses),
        "REGATTA_CLIENT_CA": str(node.certificate.certificate_path),
        "REGATTA_CLIENT_TOKEN": "sesame",
    }
    return User(home, variables)


@pytest.fixture
def hanging() -> Iterator[str]:
    """The address of a process that accepts connections and never responds."""
    with socket.create_server(("127.0.0.1", 0), backlog=1000) as listener:
        yield f"https://127.0.0.1:{listener.getsockname()[1]}"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Daemon]]:
    with cluster(tmp_path_factory.mktemp("cluster"), short_elections=False) as running:
        yield running


@pytest.fixture(params=["down", "hanging"])
def lost(request: pytest.FixtureRequest, nodes: list[Daemon]) -> Iterator[Daemon]:
    """The first node of the cluster, which is killed or paused."""
    first = nodes[0]
    if request.param == "down":
        first.kill_9()
        yield first
        first.start()
    else:
        os.kill(first.process_id, signal.SIGSTOP)
        yield first
        os.kill(first.process_id, signal.SIGCONT)


def test_every_command_works_without_first_node(
    nodes: list[Daemon], lost: Daemon, tmp_path: Path
) -> None:
    user = user_of(tmp_path, lost, *map(url, nodes))
    for key in ("a", "b", "c"):  # the first writes wait for elections
        wait_until(lambda key=key: user.run("put", "t", key, 1).code == SUCCESS, "no leader")
    script = """set -e
        regatta incr t a; regatta get t a b; regatta del t b c; regatta scan t
        regatta put t b 1 --ttl=1h; regatta touch t b --ttl=2h; regatta del t b
        echo 'then get a' | regatta txn t
        regatta dump t | regatta load copy
        regatta backup --table=copy >&2; regatta del copy a; regatta restore >&2; regatta scan copy
        regatta tables delete copy --yes; regatta tables | grep -cx -e t -e copy
        regatta lock job -- echo locked
        regatta members list | grep -c 127.0.0.1
        regatta report --output=report.tgz >&2; tar -xzOf report.tgz --wildcards '*/status.txt' |
            grep -o '^node [0-9]'
    """
    done = user.shell(script)
    assert done.code == SUCCESS, done.err
    assert done.out.decode().splitlines() == [
        *("2", "a\t2", "b\t1", "2", "a\t2", "1", "1", "a\t2", "1 key stored", "1", "a\t2"),
        *("1", "locked", "3", "node 2"),
    ]
    asking = f"regatta: using node {url(nodes[1])}\n"
    for command in ("hash", "replication status", "status -o json"):
        done = user.run(*command.split())
        silent = "regatta: node 1 did not respond, so its followers may be missing\n"
        assert (done.code, done.err) == (SUCCESS, asking + silent * ("replication" in command))
    assert json.loads(done.out)["id"] == "2"
    done = user.run("bench", "read", "--keys=5", "--duration=100ms", "--streams=1")
    assert done.code == SUCCESS, done.err
    assert done.err.startswith("regatta: measuring ")
    assert url(lost) not in done.err
    with client_of(nodes[1]) as client, watching(user, client.table("t")) as watch:
        client.table("t").put("a", "watched")
        assert "watched" in watch.lines(1)[0]


def test_status_watch_fails_over_to_next_node(
    node: Daemon, tmp_path: Path, certificate: Certificate
) -> None:
    pipe = subprocess.PIPE
    with Daemon(tmp_path, certificate) as first:
        user = user_of(tmp_path, node, url(first), url(node))
        with user.start("status", "--watch", "-ojson", stdout=pipe, stderr=pipe) as process:
            assert process.stdout is not None
            assert process.stderr is not None
            try:
                assert process.stderr.readline() == f"regatta: using node {url(first)}\n".encode()
                assert json.loads(process.stdout.readline())["id"] == "1"
                first.kill_9()
                assert process.stderr.readline()  # the error, which is not JSON
                assert process.stderr.readline() == f"regatta: using node {url(node)}\n".encode()
            finally:
                process.kill()


@pytest.mark.parametrize("uses_grpc", ["0", "1"])
def test_write_is_not_sent_to_hung_node(
    node: Daemon, hanging: str, tmp_path: Path, uses_grpc: str
) -> None:
    user = user_of(tmp_path, node, hanging, url(node))
    user.variables["REGATTA_CLIENT_GRPC"] = uses_grpc
    # The timeout expires before the client would give up connecting.
    assert user.run("incr", "counts", uses_grpc, "--timeout=2.9") == (SUCCESS, b"1\n", "")


@pytest.mark.parametrize("command", ["get t a", "put t a 1", "hash", "watch t", "lock a -- true"])
def test_error_gives_reason_for_each_node(
    node: Daemon, hanging: str, tmp_path: Path, command: str
) -> None:
    down, no_tls = f"https://127.0.0.1:{free_port()}", f"https://127.0.0.1:{node.rest_port}"
    user = user_of(tmp_path, node, down, no_tls, hanging)
    user.variables["REGATTA_CLIENT_TIMEOUT"] = "1"
    done = user.run(*command.split())
    assert done.code == NO_RESPONSE
    line = done.err.splitlines()[-2]  # the remedy follows
    assert all(address in line for address in (down, no_tls, hanging))
    assert f"no connection to {down}: connection refused" in line
