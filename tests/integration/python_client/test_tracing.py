"""The client and the commands under OpenTelemetry's instrumentation of gRPC."""

import asyncio
import gc
import itertools
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from opentelemetry import trace
from opentelemetry.instrumentation.grpc import GrpcAioInstrumentorClient, GrpcInstrumentorClient
from opentelemetry.sdk.trace import SpanProcessor, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from regatta_client import (
    AsyncClient,
    BackupListener,
    Cancelled,
    Client,
    DeadlineExceeded,
    NoConnection,
    NotFound,
    Table,
    compiled,
)
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S, wait_until, wait_until_async
from tests.integration.daemon.scrape import scrape_one
from tests.integration.python_client.connecting import wait_for_value
from tests.integration.python_client.shared_node import options, stopped

pytestmark = pytest.mark.long

INSTRUMENT = str(Path(sys.executable).with_name("opentelemetry-instrument"))
VARIABLES = {f"OTEL_{kind}_EXPORTER": "none" for kind in ("TRACES", "METRICS", "LOGS")}
SCAN, WATCH = "/regatta.v1.KV/IterateRange", "/regatta.v1.Watch/Watch"
KEYS = [b"a", b"ab", b"b"]


class StartedSpans(SpanProcessor):
    count = 0

    def on_start(self, span, parent_context=None):
        self.count += 1


class Interrupted(BaseException):
    pass


@pytest.fixture(scope="module")
def node(request: pytest.FixtureRequest, way: None, certificate) -> Iterator[Daemon]:
    with Daemon(request.getfixturevalue("tmp_path_factory").mktemp("node"), certificate) as daemon:
        yield daemon


@pytest.fixture(autouse=True)
def spans(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> Iterator[InMemorySpanExporter]:
    """The spans that have ended. Nothing may be logged, such as a span in the wrong context."""
    provider, exporter = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    monkeypatch.setattr(trace, "_TRACER_PROVIDER", provider)
    instrumentors = GrpcInstrumentorClient(), GrpcAioInstrumentorClient()
    for instrumentor in instrumentors:
        instrumentor.instrument()
    yield exporter
    for one in instrumentors:
        one.uninstrument()
    gc.collect()
    assert caplog.get_records("call") + caplog.records == []


@pytest.fixture
def large(table: Table) -> Table:
    """A table whose scans and backups have several messages."""
    for number in range(20):
        table.put(f"large/{number}", os.urandom(1 << 20))
    return table


def count_of(spans: InMemorySpanExporter, name: str) -> int:
    gc.collect()  # which ends the spans of asyncio's cancelled streams
    return sum(span.name == name for span in spans.get_finished_spans())


def has_no_streams() -> bool:
    gc.collect()
    return not any(type(get_object).__name__ == "_CallState" for get_object in gc.get_objects())


def test_streams_work_and_are_traced(db: Client, table: Table, spans, tmp_path: Path) -> None:
    name = table.name.decode()
    with trace.get_tracer("test").start_as_current_span("parent") as parent:
        assert [(pair.key, trace.get_current_span()) for pair in table.scan()] == [
            (key, parent) for key in KEYS
        ]
    with table.mirror() as mirror, table.watch() as watch:
        mirror.wait_for(table.put("a", "new").revision, TIMEOUT_S)
        assert mirror["a"] == next(watch).value == b"new"
    db.backup(tmp_path, tables=[name])
    table.put("a", "newer")
    db.restore(tmp_path)
    assert table["a"] == b"new"
    first, second = db.lock(name), db.lock(name)
    first.acquire()
    threading.Timer(0.1, first.release).start()
    assert second.acquire()
    second.release()
    assert count_of(spans, "/maintenance.v1.Maintenance/Restore")
    if not compiled.is_used:
        (scan, *_) = (span for span in spans.get_finished_spans() if span.name == SCAN)
        assert scan.parent == parent.get_span_context()
        wait_until(lambda: count_of(spans, WATCH) >= 2, "the spans of the watches")


def test_abandoned_streams_end(node: Daemon, db: Client, large: Table, spans, tmp_path) -> None:
    class Failing(BackupListener):
        def progress(self, *_: object) -> None:
            raise KeyError

    threads = set(threading.enumerate())
    next(large.scan())
    next(large.watch(state=True))
    large.mirror(prefix="a").close()
    with large.watch() as watch:
        threading.Timer(0.1, watch.close).start()
        assert list(watch) == []
    with suppress(KeyError):
        db.backup(tmp_path, tables=[large.name.decode()], listener=Failing())
    wait_until(has_no_streams, "the end of the calls")
    wait_until(lambda: scrape_one(node, "regatta_watchers") == 0, "the end of the watches")
    wait_until(lambda: set(threading.enumerate()) <= threads, "the end of the threads")
    assert count_of(spans, SCAN) == (0 if compiled.is_used else 1)


def test_errors_and_timeouts_keep_their_types(node: Daemon, db: Client, table: Table) -> None:
    async def scan_with_asyncio(name: bytes, timeout_s: float) -> None:
        async with AsyncClient(**options(node, timeout_s)) as client:
            await anext(client.table(name).scan())

    with pytest.raises(NotFound):
        next(db.table("missing").scan())
    with pytest.raises(NotFound):
        asyncio.run(scan_with_asyncio(b"missing", TIMEOUT_S))
    with Client(**options(node, 0.3)) as hasty, stopped(node):
        with pytest.raises((DeadlineExceeded, NoConnection)):
            next(hasty.table(table.name).scan())
        with pytest.raises((DeadlineExceeded, NoConnection)):
            asyncio.run(scan_with_asyncio(table.name, 0.3))
    wait_until(has_no_streams, "the end of the calls")


def test_streams_of_asyncio_work_and_end(node: Daemon, large: Table, spans, tmp_path) -> None:
    async def scenario(db: AsyncClient, name: str) -> None:
        table = db.table(name)
        assert [pair.key async for pair in table.scan(prefix="a")] == KEYS[:2]
        await anext(table.scan())
        async with await table.mirror(prefix="a") as mirror, table.watch() as watch:
            await mirror.wait_for((await table.put("a", "new")).revision, TIMEOUT_S)
            assert mirror["a"] == (await anext(watch)).value == b"new"
        await db.backup(tmp_path, tables=[name])
        await table.put("a", "newer")
        await db.restore(tmp_path)
        assert await table["a"] == b"new"
        await wait_until_async(lambda: scrape_one(node, "regatta_watchers") == 0)
        async with db.lock(name):
            waiting = asyncio.create_task(db.lock(name).acquire())
            await wait_until_async(lambda: scrape_one(node, "regatta_watchers") > 0)
            waiting.cancel()
            await asyncio.wait([waiting])
        await wait_until_async(lambda: scrape_one(node, "regatta_watchers") == 0)
        await wait_until_async(lambda: count_of(spans, SCAN) >= 2 and count_of(spans, WATCH) >= 3)

    async def run() -> None:
        async with AsyncClient(**options(node)) as db:
            await scenario(db, large.name.decode())
        await wait_until_async(lambda: len(asyncio.all_tasks()) == 1)

    asyncio.run(run())


def test_cancelled_restore_stops(node: Daemon, db: Client, large: Table, tmp_path: Path) -> None:
    class Cancelling(BackupListener):
        def progress(self, *_: object) -> None:
            self.restore.cancel()

    async def scenario() -> None:
        async with AsyncClient(**options(node)) as client:
            listener = Cancelling()
            listener.restore = asyncio.create_task(client.restore(tmp_path, listener=listener))
            await wait_until_async(lambda: len(asyncio.all_tasks()) == 1)
            assert listener.restore.cancelled()

    db.backup(tmp_path, tables=[large.name.decode()])
    large.put("a", "later")
    asyncio.run(scenario())
    assert large["a"] == b"later"


def test_close_fails_calls_in_flight(node: Daemon, large: Table, spans) -> None:
    async def scenario() -> None:
        client = AsyncClient(**options(node))
        table = client.table(large.name)
        await table.get("a")
        await anext(scan := table.scan())

        async def scan_rest() -> None:
            async for _ in scan:
                pass

        trace.get_tracer_provider().add_span_processor(started := StartedSpans())
        with stopped(node):
            calls = [
                asyncio.create_task(one)
                for one in (table.get("a"), table.put("a", "1"), scan_rest(), table.get("b"))
            ]
            await asyncio.sleep(0)  # the compiled client sends its requests at once
            await wait_until_async(lambda: compiled.is_used or started.count == 3)
            calls[-1].cancel()
            await client.close()
            errors = await asyncio.gather(*calls, return_exceptions=True)
        assert [type(error) for error in errors] == [Cancelled] * 3 + [asyncio.CancelledError]

    spans.clear()
    asyncio.run(scenario())
    assert count_of(spans, "/regatta.v1.KV/Range") == (0 if compiled.is_used else 3)


def test_close_fails_restore(node: Daemon, db: Client, large: Table, spans, tmp_path) -> None:
    class Listener(BackupListener):
        def progress(self, *_: object) -> None:
            is_uploading.set()

    async def scenario() -> None:
        client = AsyncClient(**options(node))
        restore = asyncio.create_task(client.restore(tmp_path, listener=Listener()))
        await is_uploading.wait()
        await client.close()
        with pytest.raises(Cancelled):
            await restore

    db.backup(tmp_path, tables=[large.name.decode()])
    is_uploading = asyncio.Event()
    asyncio.run(scenario())
    assert count_of(spans, "/maintenance.v1.Maintenance/Restore") == 2  # a question, and the upload


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")  # in finalizers
@pytest.mark.filterwarnings("ignore:unclosed:ResourceWarning")
def test_interrupt_at_any_point_of_a_reconnect_leaks_nothing(
    node: Daemon, table: Table, monkeypatch: pytest.MonkeyPatch
) -> None:
    # An interrupt may break the connection, which the watch would log.
    monkeypatch.setattr("regatta_client.failure_log.is_enabled", False)

    def interrupt(_frame: object, event: str, _: object) -> None:
        """Act like a signal handler, at one of the points at which Python runs them."""
        nonlocal points_left
        points_left -= event in ("call", "c_return")
        if points_left < 0:
            raise Interrupted

    threads = set(threading.enumerate())
    with table.watch() as watch:
        for point in itertools.count():
            revision, points_left = table.put("a", "new").revision, point
            watch._call.result_count += 1  # as if an earlier interrupt had lost a response
            try:
                sys.setprofile(interrupt)
                change = watch.__next__()  # a handler could run when next() returns
                is_past_the_last, points_left = points_left >= 0, sys.maxsize
            except Interrupted:
                change, is_past_the_last = next(watch), False
            sys.setprofile(None)
            assert change.revision == revision
            if is_past_the_last:
                break
    assert point > 50
    gc.collect()
    wait_until(lambda: scrape_one(node, "regatta_watchers") == 0, "the end of the watches")
    wait_until(lambda: set(threading.enumerate()) <= threads, "the end of the threads")


def instrumented(*command: object) -> str:
    done = subprocess.run(
        [INSTRUMENT, *map(str, command)],
        env=os.environ | VARIABLES,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
    )
    assert (done.returncode, "Traceback" in done.stderr) == (0, False), done.stderr
    return done.stdout


def test_commands_work(node: Daemon, table: Table, tmp_path: Path) -> None:
    name = table.name.decode()
    assert instrumented(*node.asking("get", name, "a")).strip() == "value of a"
    assert "value of ab" in instrumented(*node.asking("scan", name))
    assert "value of ab" in instrumented(*node.asking("dump", name))
    command = [INSTRUMENT, *node.asking("watch", name, "--state")]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, env=os.environ | VARIABLES, text=True, **pipes) as watch:
        assert any("value of a" in line for line in watch.stdout)
        watch.send_signal(signal.SIGINT)
        assert "Traceback" not in watch.communicate(timeout=TIMEOUT_S)[1]
    assert instrumented(*node.asking("lock", "name"), "--", "echo", "held") == "held\n"
    instrumented(*node.asking("backup", tmp_path, f"--table={name}"))
    table.put("a", "later")
    instrumented(*node.asking("restore", tmp_path, "--yes"))
    assert table["a"] == b"value of a"


@pytest.mark.parametrize("prelude", ["", "from gevent import monkey; monkey.patch_all()"])
def test_program_exits_quietly_with_open_streams(node: Daemon, large: Table, prelude: str) -> None:
    settings = {name: str(value) for name, value in options(node).items() if name != "timeout_s"}
    program = f"""{prelude}
from regatta_client import Client
table = Client(**{settings}).table({large.name})
next(scan := table.scan())
next(watch := table.watch(state=True))
"""
    instrumented(sys.executable, "-c", program)


def test_follower_cluster_works(node: Daemon, table: Table, stopped_daemon: Daemon) -> None:
    stopped_daemon.command_prefix = ["env", *map("=".join, VARIABLES.items()), INSTRUMENT]
    stopped_daemon.flags = (
        f"--replication.leader-address=https://localhost:{node.port}",
        f"--replication.ca-filename={node.certificate.certificate_path}",
    )
    with stopped_daemon as follower, Client(**options(follower)) as client:
        wait_for_value(client.table(table.name), "b", b"value of b")
        client.table(table.name).put("forwarded", "1")
        assert client.table(table.name)["forwarded"] == table["forwarded"] == b"1"
        assert follower.stop() == 0
    assert "Traceback" not in follower.stderr
