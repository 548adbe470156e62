"""Startup errors, and shutdown on signals or when the terminal is closed."""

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
# The tests may run under nohup, and a node does not handle signals that it inherits as ignored.
MINDS_SIGHUP = ("env", "--default-signal=HUP")


def test_node_without_terminal_logs_sighup_and_keeps_running(stopped_daemon: Daemon) -> None:
    stopped_daemon.command_prefix = (*MINDS_SIGHUP, "setsid")  # detach from the tests' terminal
    stopped_daemon.start()
    os.kill(stopped_daemon.process_id, signal.SIGHUP)
    assert stopped_daemon.stop() == 0
    assert "SIGHUP: nothing to do" in stopped_daemon.stderr


def test_node_stops_when_its_terminal_closes(stopped_daemon: Daemon) -> None:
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
def test_systemd_is_notified_of_readiness_and_shutdown(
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
    """Start a second daemon alongside *daemon*; return the last two lines of its error."""
    directories = [
        f"--raft.node-host-dir={daemon.directory / 'other'}",
        f"--raft.state-machine-dir={daemon.directory / 'other-data'}",
    ]
    command = [*daemon.command(), "--rest.address=", *directories, *flags]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert done.returncode == 1
    return done.stderr.splitlines()[-2:]


def test_banner_shows_actual_metrics_port(stopped_daemon: Daemon) -> None:
    command = [*stopped_daemon.command(), "--rest.address=http://127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            url = next(line.split()[1] for line in process.stdout if line.startswith("  metrics "))
            with urllib.request.urlopen(url, timeout=TIMEOUT_S) as response:
                assert b"regatta_" in response.read()
        finally:
            process.terminate()


def test_port_in_use_error_suggests_another_address(daemon: Daemon) -> None:
    assert refusal(daemon) == [
        f"regatta: cannot listen on 127.0.0.1:{daemon.port}: Address already in use",
        "Free the port, or choose another address, such as --api.address=localhost:9443",
    ]


def test_non_local_address_error_does_not_suggest_freeing_it(daemon: Daemon) -> None:
    assert refusal(daemon, "--api.address=203.0.113.1:8443") == [
        "regatta: cannot listen on 203.0.113.1:8443: Cannot assign requested address",
        "Choose another address, such as --api.address=localhost:9443",
    ]


def test_unreachable_broker_logs_one_warning_with_reason(
    stopped_daemon: Daemon,
) -> None:
    broker = f"127.0.0.1:{free_port()}"
    stopped_daemon.flags = ("--kafka.topics=a", f"--kafka.brokers={broker}")
    stopped_daemon.start()
    stopped_daemon.wait_for_line("\tWARN\t")
    stopped_daemon.stop()
    warnings = [line for line in stopped_daemon.stderr.splitlines() if "\tWARN\t" in line]
    assert len(warnings) == 1
    assert f"cannot connect to a broker: {broker}/bootstrap" in warnings[0]
    assert warnings[0].endswith("Connection refused")


def test_draining_node_serves_new_clients_but_reports_not_ready(
    stopped_daemon: Daemon,
) -> None:
    stopped_daemon.flags = ("--api.drain=3s",)
    stopped_daemon.start()
    os.kill(stopped_daemon.process_id, signal.SIGTERM)
    wait_until(lambda: fetch(stopped_daemon, "/readyz").status == 503, "draining to start")
    with stopped_daemon.channel() as channel:
        request = PutRequest(table=b"table", key=b"key", value=b"value")
        assert KV(channel).put(request, timeout=TIMEOUT_S).header.revision > 0
    assert stopped_daemon.wait_for_end() == 0
