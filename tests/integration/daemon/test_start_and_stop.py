"""What a user sees when a node can't start, and when its terminal is closed."""

import os
import signal
import socket
import subprocess
import urllib.request
from pathlib import Path

import pytest

from regatta.pb.regatta_pb2 import PutRequest
from testing.daemon import KV, Daemon, free_port
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.scrape import fetch

pytestmark = pytest.mark.long
# The tests may run under nohup, and a node leaves alone what it is told to ignore.
MINDS_SIGHUP = ("env", "--default-signal=HUP")


def test_a_service_stays_and_says_so(stopped_daemon: Daemon) -> None:
    stopped_daemon.command_prefix = (*MINDS_SIGHUP, "setsid")  # without the terminal of the tests
    stopped_daemon.start()
    os.kill(stopped_daemon.process_id, signal.SIGHUP)
    assert stopped_daemon.stop() == 0
    assert "SIGHUP: nothing to do" in stopped_daemon.stderr


def test_a_node_ends_with_its_terminal(stopped_daemon: Daemon) -> None:
    terminal, end_of_node = os.openpty()
    process = subprocess.Popen(
        [*MINDS_SIGHUP, "setsid", "--ctty", *stopped_daemon.command()],
        stdin=end_of_node,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )
    os.close(end_of_node)
    assert process.stdout is not None
    assert any(b"Regatta is ready" in line for line in process.stdout)
    os.close(terminal)
    _, log = process.communicate(timeout=TIMEOUT_S)
    assert process.returncode == 0
    assert b"SIGHUP: waiting up to" in log
    assert log.endswith(b"stopped\n")


@pytest.mark.parametrize("is_abstract", [False, True])
def test_systemd_is_told_when_a_node_is_ready_and_when_it_stops(
    stopped_daemon: Daemon, tmp_path: Path, *, is_abstract: bool
) -> None:
    name = f"@regatta-{os.getpid()}" if is_abstract else str(tmp_path / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(name.replace("@", "\0"))
        manager.settimeout(TIMEOUT_S)
        stopped_daemon.command_prefix = ("env", f"NOTIFY_SOCKET={name}")
        stopped_daemon.launch()
        assert manager.recv(100) == b"READY=1"
        with socket.create_connection(("127.0.0.1", stopped_daemon.port), timeout=TIMEOUT_S):
            pass
        assert stopped_daemon.stop() == 0
        assert manager.recv(100) == b"STOPPING=1"


def refusal(daemon: Daemon, *flags: str) -> list[str]:
    """Return the last two lines of a daemon that can't start beside *daemon*."""
    directories = [
        f"--raft.node-host-dir={daemon.directory / 'other'}",
        f"--raft.state-machine-dir={daemon.directory / 'other-data'}",
    ]
    command = [*daemon.command(), "--rest.address=", *directories, *flags]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert done.returncode == 1
    return done.stderr.splitlines()[-2:]


def test_the_banner_names_the_port_of_the_metrics(stopped_daemon: Daemon) -> None:
    command = [*stopped_daemon.command(), "--rest.address=http://127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            url = next(line.split()[1] for line in process.stdout if line.startswith("  metrics "))
            with urllib.request.urlopen(url, timeout=TIMEOUT_S) as response:
                assert b"regatta_" in response.read()
        finally:
            process.terminate()


def test_a_taken_port_is_told_with_the_flag_for_another_one(daemon: Daemon) -> None:
    assert refusal(daemon) == [
        f"regatta: can't listen on 127.0.0.1:{daemon.port}: Address already in use",
        "Free it, or choose another address, such as --api.address=localhost:9443",
    ]


def test_an_address_that_is_not_here_is_not_to_be_freed(daemon: Daemon) -> None:
    assert refusal(daemon, "--api.address=203.0.113.1:8443") == [
        "regatta: can't listen on 203.0.113.1:8443: Cannot assign requested address",
        "Choose another address, such as --api.address=localhost:9443",
    ]


def test_a_broker_that_cannot_be_reached_is_warned_of_with_the_reason(
    stopped_daemon: Daemon,
) -> None:
    broker = f"127.0.0.1:{free_port()}"
    stopped_daemon.flags = ("--kafka.topics=a", f"--kafka.brokers={broker}")
    stopped_daemon.start()
    stopped_daemon.wait_for_line("\tWARN\t")
    stopped_daemon.stop()
    warnings = [line for line in stopped_daemon.stderr.splitlines() if "\tWARN\t" in line]
    assert len(warnings) == 1
    assert f"can't connect to a broker: {broker}/bootstrap" in warnings[0]
    assert warnings[0].endswith("Connection refused")


def test_a_node_that_drains_serves_new_clients_and_says_that_it_stops(
    stopped_daemon: Daemon,
) -> None:
    stopped_daemon.flags = ("--api.drain=3s",)
    stopped_daemon.start()
    os.kill(stopped_daemon.process_id, signal.SIGTERM)
    wait_until(lambda: fetch(stopped_daemon, "/readyz").status == 503, "the stop")
    with stopped_daemon.channel() as channel:
        request = PutRequest(table=b"table", key=b"key", value=b"value")
        assert KV(channel).put(request, timeout=TIMEOUT_S).header.revision > 0
    assert stopped_daemon.wait_for_end() == 0
