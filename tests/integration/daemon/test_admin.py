"""The admin port: health, readiness with its reason, and the requests that it rejects."""

import asyncio
import contextlib
import os
import resource
import signal
import socket
import ssl
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
import uvloop

from regatta.base.limits import admin_port_descriptors
from regatta.pb.regatta_pb2 import PutRequest
from regatta.server.admin.port import AdminPort, connections_max
from regatta.server.net.listener import bind
from testing.daemon import KV, Daemon, free_port
from testing.prerequisites import needs_tracing
from testing.waiting import TIMEOUT_S, wait_until, wait_until_async
from tests.integration.daemon.scrape import Metrics, Response, fetch, scrape, time_out_requests
from tests.integration.daemon.tables import Table

DEFAULT_PORT = 8079


@pytest.mark.smoke
def test_serving_node_is_healthy_and_ready(shared_daemon: Daemon) -> None:
    for path in ("/healthz", "/readyz", "/readyz?verbose=1"):
        response = fetch(shared_daemon, path)
        assert (response.status, response.body) == (200, b"")


@pytest.mark.long
def test_index_lists_valid_paths(shared_daemon: Daemon) -> None:
    response = fetch(shared_daemon, "/")
    assert response.status == 200
    for line in response.text.splitlines()[2:]:
        assert fetch(shared_daemon, line.split()[0]).status == 200


@pytest.mark.long
@pytest.mark.parametrize("path", ["/metrics/", "/debug/pprof", "//metrics", "/v1/kv/put"])
def test_unknown_path_is_not_found(shared_daemon: Daemon, path: str) -> None:
    assert fetch(shared_daemon, path).status == 404


@pytest.mark.long
def test_only_get_and_head_are_allowed(shared_daemon: Daemon) -> None:
    response = fetch(shared_daemon, "/metrics", "POST")
    assert (response.status, response.headers["allow"]) == (405, "GET, HEAD")
    response = fetch(shared_daemon, "/metrics", "HEAD")
    assert (response.status, response.body) == (200, b"")


@pytest.mark.long
def test_metrics_are_compressed_only_on_request(shared_daemon: Daemon) -> None:
    plain = fetch(shared_daemon, "/metrics")
    assert "content-encoding" not in plain.headers
    assert plain.headers["content-type"].startswith("text/plain; version=0.0.4")
    refused = fetch(shared_daemon, "/metrics", Accept_Encoding="deflate, gzip;q=0")
    assert "content-encoding" not in refused.headers
    packed = fetch(shared_daemon, "/metrics", Accept_Encoding="deflate, gzip;q=0.5")
    assert packed.headers["content-encoding"] == "gzip"
    assert len(packed.body) < len(plain.body) / 5
    assert Metrics(packed.text)("regatta_api_connections") >= 0.0


@pytest.mark.long
def test_openmetrics_is_served_on_request(shared_daemon: Daemon) -> None:
    response = fetch(shared_daemon, "/metrics", Accept="application/openmetrics-text;version=1.0.0")
    assert response.headers["content-type"].startswith("application/openmetrics-text")
    assert response.text.endswith("# EOF\n")


def test_concurrent_scrapes_share_one_result() -> None:
    begun, go_on = threading.Event(), threading.Event()
    scrapes: list[str] = []
    port = 0

    def make(accept: str) -> tuple[bytes, str]:
        scrapes.append(accept)
        begun.set()
        assert go_on.wait(TIMEOUT_S)
        return b"%d" % len(scrapes), "text/plain"

    async def ask() -> str:
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")
        body = (await reader.read()).decode().rpartition("\r\n")[2]
        writer.close()
        return body

    async def scenario() -> None:
        nonlocal port
        admin = AdminPort(str, make, TIMEOUT_S)
        sockets = await bind("127.0.0.1", 0)
        port = sockets[0].getsockname()[1]
        await admin.serve(sockets)
        first = asyncio.create_task(ask())
        assert await asyncio.to_thread(begun.wait, TIMEOUT_S)
        others = [asyncio.create_task(ask()) for _ in range(20)]
        await wait_until_async(lambda: len(admin._responding) >= 21)
        go_on.set()
        assert await first == "1"
        # The first scrape started before these requests arrived, so they share a newer one.
        assert await asyncio.gather(*others) == ["2"] * 20
        await admin.close()

    uvloop.run(scenario())


@pytest.mark.long
def test_read_timeout_closes_connection(stopped_daemon: Daemon) -> None:
    assert min(time_out_requests(stopped_daemon)) > 0.2


@pytest.mark.long
def test_idle_connections_do_not_block_requests(shared_daemon: Daemon) -> None:
    with contextlib.ExitStack() as silent:
        for _ in range(connections_max + 20):
            silent.enter_context(socket.create_connection(("127.0.0.1", shared_daemon.rest_port)))
        for _ in range(3):
            assert fetch(shared_daemon, "/healthz").status == 200


@pytest.mark.long
def test_tls_handshake_on_plain_port_is_logged(shared_daemon: Daemon) -> None:
    with socket.create_connection(("127.0.0.1", shared_daemon.rest_port)) as plain:
        client = f"127.0.0.1:{plain.getsockname()[1]}"
        with pytest.raises(ssl.SSLError, match=r"(?i)wrong.version.number"):
            ssl.create_default_context().wrap_socket(plain, server_hostname="localhost")
    shared_daemon.wait_for_line(f"malformed request from {client}: ")


@pytest.mark.long
def test_readiness_reports_shutdown(daemon: Daemon) -> None:
    with daemon.channel() as channel:
        # A request in flight keeps the node from stopping immediately.
        call = channel.stream_unary("/regatta.v1.KV/Put").future(endless(), timeout=TIMEOUT_S)
        wait_until(lambda: scrape(daemon)("regatta_api_streams") == 1.0, "the call")
        assert scrape(daemon)("regatta_ready") == 1.0
        os.kill(daemon.process_id, signal.SIGTERM)
        assert readiness(daemon, 503).body == b"the node is stopping\n"
        # Some orchestrators check only /healthz.
        assert fetch(daemon, "/healthz").status == 503
        assert scrape(daemon)("regatta_ready") == 0.0
        call.cancel()


def endless() -> Iterator[bytes]:
    """Yield a request stream that does not end."""
    yield b""
    threading.Event().wait(TIMEOUT_S)


def tracer_of(process: int) -> int:
    """Return the id of the process that traces *process*."""
    lines = Path(f"/proc/{process}/status").read_text().splitlines()
    (tracer,) = (line.split()[1] for line in lines if line.startswith("TracerPid:"))
    return int(tracer)


@pytest.mark.long
@needs_tracing
def test_admin_port_responds_during_startup(daemon: Daemon) -> None:
    with daemon.channel() as channel:
        table = Table(KV(channel), b"table")
        table.put(b"key", b"value")
    daemon.stop()
    # Locking the directories blocks startup until the tracer exits. With -D, the started process is
    # the daemon, and the tracer is a grandchild.
    daemon.command_prefix = ("strace", "-D", "-f", "-qq", "-o", "/dev/null")
    daemon.command_prefix += ("-e", "trace=flock", "-e", "inject=flock:delay_enter=60000000")
    daemon.launch()
    reasons = set()

    def is_ready() -> bool:
        try:
            response = fetch(daemon, "/readyz")
        except OSError:
            return False
        if response.status == 200:
            return True
        health = fetch(daemon, "/healthz")
        assert health.status == 503 or fetch(daemon, "/readyz").status == 200
        assert "regatta_build_info" in fetch(daemon, "/metrics").text
        if not reasons:
            os.kill(tracer_of(daemon.process_id), signal.SIGKILL)
        reasons.add(response.text)
        return False

    wait_until(is_ready, lambda: reasons)
    assert "the node is starting\n" in reasons
    assert reasons <= {"the node is starting\n", "the log is being replayed\n"}


@pytest.mark.long
@needs_tracing
def test_full_disk_makes_node_unready_until_space_is_freed(daemon: Daemon) -> None:
    calls = "pwrite64,pwritev,writev"
    with daemon.channel() as channel:
        table = Table(KV(channel), b"table")
        table.put(b"key", b"value")
        assert fetch(daemon, "/readyz").status == 200
        tracer = subprocess.Popen(
            [
                *("strace", "-f", "-qq", "-o", "/dev/null", "-p", str(daemon.process_id)),
                *("-e", f"trace={calls}", "-e", f"inject={calls}:error=ENOSPC"),
                # Only the journal: a full disk does not fail writes to already allocated space.
                *("-P", str(daemon.directory / "raft" / "journal")),
            ]
        )
        try:
            wait_until_traced(daemon.process_id)
            request = PutRequest(table=table.name, key=b"key", value=b"another")
            write = table.calls.put.future(request, timeout=TIMEOUT_S)
            response = readiness(daemon, 503)
            assert response.body == b"writes are waiting: No space left on device\n"
            assert fetch(daemon, "/healthz").status == 200
            stalled = scrape(daemon)
            assert stalled("regatta_store_stalled", environment="log") == 1.0
            assert stalled("regatta_pending_writes") == 1.0
            # The entry, and the commit index that is written with it.
            assert stalled("regatta_store_queue_items", environment="log") == 2.0
            assert stalled("regatta_store_queue_bytes", environment="log") > 0.0
            assert table.range(b"key").kvs[0].value == b"value"
        finally:
            let_go(daemon.process_id, tracer)
        write.result()
        assert readiness(daemon, 200).body == b""
        assert scrape(daemon)("regatta_store_stalled", environment="log") == 0.0


def let_go(process_id: int, tracer: "subprocess.Popen[bytes]") -> None:
    """Stop the tracer while no thread is in an injected system call, which would fail."""
    os.kill(process_id, signal.SIGSTOP)
    wait_until(lambda: all(state in "tT" for state in thread_states(process_id)))
    tracer.send_signal(signal.SIGINT)
    tracer.wait(TIMEOUT_S)
    os.kill(process_id, signal.SIGCONT)


def thread_states(process_id: int) -> list[str]:
    """Return the state letter of each thread of a process, as ps shows it."""
    tasks = Path(f"/proc/{process_id}/task").glob("*/stat")
    return [path.read_text().rpartition(") ")[2][0] for path in tasks]


def wait_until_traced(process_id: int) -> None:
    """Wait until every thread of a process is being traced."""
    tasks = Path(f"/proc/{process_id}/task")
    wait_until(
        lambda: all("TracerPid:\t0\n" not in path.read_text() for path in tasks.glob("*/status"))
    )


def readiness(daemon: Daemon, status: int) -> Response:
    """Wait until /readyz returns *status*, and return the response."""
    return wait_until(
        lambda: found if (found := fetch(daemon, "/readyz")).status == status else None
    )


@pytest.mark.long
def test_startup_fails_if_configured_port_is_in_use(stopped_daemon: Daemon) -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        stopped_daemon.rest_port = taken.getsockname()[1]
        done = subprocess.run(
            stopped_daemon.command(), capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )
    assert done.returncode == 1
    problem = f"cannot listen on 127.0.0.1:{stopped_daemon.rest_port}: Address already in use"
    assert f"regatta: {problem}\n" in done.stderr
    assert "Traceback" not in done.stderr


@pytest.mark.long
def test_startup_warns_if_default_port_is_in_use(stopped_daemon: Daemon) -> None:
    command = [part for part in stopped_daemon.command() if not part.startswith("--rest.address")]
    stopped_daemon.command = lambda: command  # type: ignore[method-assign]
    with socket.socket() as taken:
        taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        with contextlib.suppress(OSError):  # already in use by another process, which is fine too
            taken.bind(("127.0.0.1", DEFAULT_PORT))
            taken.listen()
        stopped_daemon.start()
        assert stopped_daemon.stop() == 0
    (warning,) = (line for line in stopped_daemon.stderr.splitlines() if "\tWARN\t" in line)
    assert f"no metrics: cannot listen on 127.0.0.1:{DEFAULT_PORT}: Address already" in warning


@pytest.mark.long
def test_admin_port_can_be_disabled(stopped_daemon: Daemon) -> None:
    stopped_daemon.flags = ("--rest.address=",)
    stopped_daemon.rest_port = free_port()
    stopped_daemon.start()
    with pytest.raises(ConnectionRefusedError):
        fetch(stopped_daemon, "/healthz")


@pytest.mark.long
def test_cross_site_requests_are_rejected(stopped_daemon: Daemon) -> None:
    stopped_daemon.start()
    for name, value in (
        ("Origin", "https://evil.example"),
        ("Sec-Fetch-Site", "cross-site"),
        ("Host", "evil.example"),
    ):
        response = fetch(stopped_daemon, "/metrics", **{name.replace("-", "_"): value})
        assert response.status == 403
        assert name in response.text
    assert fetch(stopped_daemon, "/metrics", Host="localhost:1").status == 200


@pytest.mark.long
def test_admin_port_responds_when_clients_exhaust_descriptors(daemon: Daemon) -> None:
    used = max(int(name) for name in os.listdir(f"/proc/{daemon.process_id}/fd"))
    most = used + admin_port_descriptors + 20
    resource.prlimit(daemon.process_id, resource.RLIMIT_NOFILE, (most, most))
    with contextlib.ExitStack() as clients:
        for _ in range(100):
            clients.enter_context(socket.create_connection(("127.0.0.1", daemon.port)))
        daemon.wait_for_line("temporarily cannot accept connections")
        for path in ("/healthz", "/readyz", "/metrics"):
            assert fetch(daemon, path).status == 200
    assert daemon.stderr.count("accept connections: Too many open files") == 1
