"""The Python client's watches, also through node failures."""

import asyncio
import os
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path

import pytest

from regatta_client import (
    AsyncClient,
    AsyncWatch,
    Cancelled,
    Change,
    Client,
    Delete,
    NoConnection,
    NotFound,
    OutOfRange,
    Position,
    Put,
    Table,
    Watch,
    direct,
)
from testing.daemon import Certificate, Daemon
from testing.nodes import cluster
from testing.waiting import TIMEOUT_S, wait_until, wait_until_async
from tests.integration.daemon.filling import FLAGS as SHORT_LOGS
from tests.integration.python_client.shared_node import options, stopped

WATCH_MODULES = {"changes", "interrupts", "link_stream", "streams", "tls", "watch", "watch_call"}


def take(watch: Watch, count: int) -> list[tuple[bytes, bytes | None]]:
    return [(change.key, change.value) for change in islice(watch, count)]


def connect(node: Daemon) -> Client:
    return Client(
        f"localhost:{node.port}", ca=node.certificate.certificate_path, timeout_s=TIMEOUT_S
    )


def first_known(table: Table, since: int) -> Change:
    """Return the first change after *since*, or the oldest one in the log if that is gone."""
    try:
        return next(table.watch(since=since))
    except OutOfRange as error:
        return first_known(table, error.oldest - 1)


@pytest.fixture
def own_node(tmp_path, certificate: Certificate) -> Iterator[Daemon]:
    with Daemon(tmp_path, certificate) as node:
        yield node


def test_watch_starts_when_block_is_entered(table: Table) -> None:
    with table.watch() as watch:
        written = table.put("a", "new")
        table.delete("b")
        first, second = islice(watch, 2)
        pair = table.get("a")
        assert first == Change(b"a", b"new", written.revision, pair, None, first.position)
        assert second[:5] == (b"b", None, written.revision + 1, None, None)


@pytest.mark.parametrize(
    ("which", "keys"),
    [
        ({"key": "a"}, [b"a"]),
        ({"prefix": "a"}, [b"a", b"ab"]),
        ({"start": "ab"}, [b"ab", b"b"]),
        ({"end": "b"}, [b"a", b"ab"]),
        ({}, [b"a", b"ab", b"b"]),
    ],
)
@pytest.mark.quick_cases(1)
def test_watch_selects_keys_like_scan(table: Table, which: dict[str, str], keys: list) -> None:
    with table.watch(**which) as watch:
        for key in ("a", "ab", "b"):
            table.put(key, "new")
        assert [key for key, _ in take(watch, len(keys))] == keys
    with table.watch(**which, state=True, keys_only=True) as watch:
        assert take(watch, len(keys)) == [(key, b"") for key in keys]


def test_invalid_watch_is_rejected(db: Client, table: Table) -> None:
    for wrong in (
        {"key": ""},
        {"key": "a", "prefix": "a"},
        {"prefix": "a", "end": "b"},
        {"since": 0},
        {"since": "new"},
    ):
        with pytest.raises(ValueError, match=r"key|prefix|since"):
            table.watch(**wrong)
    with pytest.raises(TypeError, match="since"):
        table.watch(since=b"5")
    with pytest.raises(NotFound, match="table not found"), db.table("nowhere").watch():
        pass


def test_deletes_report_keys_or_bounds_of_large_range(table: Table) -> None:
    table.update({f"c{number}": "" for number in range(1001)})
    with table.watch(start="aa") as watch:
        table.delete_range(prefix="a")
        table.delete_range(everything=True)
        one, all_others = islice(watch, 2)
    assert (one.key, one.value, one.range_end) == (b"ab", None, None)
    assert [one.concerns(key) for key in (b"ab", b"ac")] == [True, False]
    assert (all_others.key, all_others.value, all_others.range_end) == (b"aa", None, b"\0")
    assert [all_others.concerns(key) for key in (b"a", b"aa", b"b")] == [False, True, True]


def test_watch_resumes_from_position_of_change(table: Table) -> None:
    with table.watch() as watch:
        table.put("a", "1")
        table.txn(then=[Put("a", "2"), Delete("b"), Put("c", "2")])
        table.put("a", "3")
        changes = list(islice(watch, 5))
    for count, change in enumerate(changes, 1):
        done = 1 if 1 <= count < 4 else count  # a revision only counts as done with its last change
        for since in (change.position, str(change.position)):
            rest = changes[done:]
            assert list(islice(table.watch(since=since), len(rest))) == rest
    assert take(table.watch(since=changes[0].revision), 1) == [(b"a", b"2")]
    assert take(table.watch(since=changes[0].revision, newest_only=True), 3) == [
        (b"b", None),
        (b"c", b"2"),
        (b"a", b"3"),
    ]


def test_change_arrives_after_large_backlog_of_other_keys(table: Table) -> None:
    since = table.revision
    for _ in range(8):
        table.put("other", bytes(500_000))
    table.put("a", "new")
    assert take(table.watch("a", since=since), 1) == [(b"a", b"new")]


def test_updates_yield_state_markers_progress_and_changes(table: Table) -> None:
    begun_s = time.monotonic()
    updates = table.watch(state=True, progress_s=0.1).updates()
    begin, state, end, progress = islice(updates, 4)
    kinds = [update.kind for update in (begin, state, end, progress)]
    assert kinds == ["state-begin", "state", "state-end", "progress"]
    assert [change.pair for change in state.changes] == list(table.scan())
    assert end.position == state.changes[-1].position == progress.position
    assert begin.position == Position(0, end.position.incarnation)
    assert end.position.revision == table.revision
    assert 0 <= progress.lag_s <= time.monotonic() - begun_s
    table.txn(then=[Put("a", "2"), Delete("b")])
    changed = next(update for update in updates if update.kind == "changes")
    assert [change.key for change in changed.changes] == [b"a", b"b"]


@pytest.mark.long
def test_watch_resumes_after_node_restart(own_node: Daemon) -> None:
    found = []
    with connect(own_node) as db:
        table = db.table("table")
        table.put("key", "0")
        with table.watch() as watch:
            listener = threading.Thread(target=lambda: found.extend(take(watch, 4)))
            listener.start()
            for number, stop in enumerate((own_node.stop, own_node.kill_9)):
                table.put("key", f"before {number}")
                stop()
                own_node.start()
                assert table.exists("key")  # reads are retried until connected; writes are not
                table.put("key", f"after {number}")
            listener.join()
    assert [value for _, value in found] == [b"before 0", b"after 0", b"before 1", b"after 1"]


@pytest.mark.usefixtures("frozen_time")
def test_watch_fails_if_connection_is_refused() -> None:
    with Client("http://localhost:1", timeout_s=TIMEOUT_S) as db, pytest.raises(NoConnection):
        next(db.table("table").watch())


def test_restore_resends_state_or_raises_out_of_range(table: Table, db: Client, tmp_path) -> None:
    db.backup(tmp_path, tables=[table.name.decode()])
    table.put("later", "")
    with table.watch(state=True) as watch, table.watch() as without_state:
        old = take(watch, 4)
        db.restore(tmp_path)
        everything, *pairs = islice(watch, 4)
        assert (everything.key, everything.range_end) == (b"\0", b"\0")
        assert [(change.key, change.value) for change in pairs] == old[:3]
        with pytest.raises(OutOfRange, match="restored"):
            next(without_state)


def test_watch_does_not_wait_for_nonexistent_revision(table: Table) -> None:
    for state in (False, True):
        watch = table.watch(since=table.revision + 1000, state=state)
        if state:
            assert len(take(watch, 4)) == 4
        else:
            with pytest.raises(OutOfRange, match=f"only has revision {table.revision}"):
                next(watch)


@pytest.mark.long
def test_watch_from_compacted_revision_fails_or_resends_state(
    tmp_path, certificate: Certificate
) -> None:
    with Daemon(tmp_path, certificate, *SHORT_LOGS) as node, connect(node) as db:
        table = db.table("table")
        first = table.put("key", "0").revision
        table.put("key", "1")
        while (change := first_known(table, first)).revision == first + 1:
            for number in range(20):
                table.put("key", f"{number:1000}")
        assert first + 1 < change.revision < table.revision
        everything, last = islice(table.watch(since=first, state=True), 2)
        assert (everything.value, everything.range_end) == (None, b"\0")
        assert (last.key, int(last.value)) == (b"key", 19)


@pytest.mark.long
def test_position_is_invalid_for_recreated_table(own_node: Daemon) -> None:
    with connect(own_node) as db:
        for _ in range(2):  # the second table has later revisions
            db.table("table").put("key", "value")
            last = db.table("table").watch(state=True)
            position = next(last).position
            db.tables.delete("table")
            with pytest.raises(NotFound):
                next(last)
        table = db.table("table")
        table.put("new", "value")
        for since in (position, 1):
            with pytest.raises(OutOfRange):
                next(table.watch(since=since))
            everything, change = islice(table.watch(since=since, state=True), 2)
            assert (everything.value, everything.range_end) == (None, b"\0")
            assert everything.concerns(b"key")
            assert (change.key, change.position.revision) == (b"new", table.revision)


@pytest.mark.parametrize("end", [Watch.close, lambda watch: watch.db.close()])
def test_watches_end_when_closed(db: Client, table: Table, end) -> None:
    found = []
    watches = [table.watch() for _ in range(3)]
    threads = []
    for watch in watches:
        watch.db = db
        watch.__enter__()
        threads.append(threading.Thread(target=lambda watch=watch: found.extend(watch)))
        threads[-1].start()
    table.put("a", "new")
    wait_until(lambda: len(found) == 3, "the changes")
    for watch in watches:
        end(watch)
    for thread in threads:
        thread.join(TIMEOUT_S)
        assert not thread.is_alive()


def test_asyncio_watches_work_and_can_be_cancelled(node: Daemon) -> None:
    async def watch(db: AsyncClient, found: list[Change]) -> None:
        async for change in db.table("tasks").watch(state=True):
            found.append(change)

    async def main() -> None:
        ca = node.certificate.certificate_path
        async with AsyncClient(f"localhost:{node.port}", ca=ca, timeout_s=TIMEOUT_S) as db:
            table = db.table("tasks")
            await table.put("a", "1")
            lists: list[list[Change]] = [[], [], []]
            tasks = [asyncio.create_task(watch(db, found)) for found in lists]
            await wait_until_async(lambda: all(lists))
            tasks[0].cancel()
            with pytest.raises(asyncio.CancelledError):
                await tasks[0]
            async with table.watch() as changes:
                await table.put("a", "2")
                assert (await anext(changes)).value == b"2"
            async for change in table.watch(state=True):
                assert change.value == b"2"
                break
            await wait_until_async(lambda: all(len(found) == 2 for found in lists[1:]))
        await asyncio.gather(*tasks[1:])  # closing the client has ended them
        assert len(lists[0]) == 1

    asyncio.run(main())


def test_timed_out_wait_loses_nothing(table: Table) -> None:
    with table.watch(progress_s=TIMEOUT_S) as watch:
        assert watch.next_update(0).kind == "progress"
        assert watch.next_update(0) is watch.next_update(0.01) is None
        table.put("a", "new")
        assert wait_until(lambda: watch.next_update(0), "the change").changes[0].value == b"new"
    with pytest.raises(Cancelled, match="closed"):
        watch.next_update(0)


@pytest.mark.parametrize("iterate", [aiter, AsyncWatch.updates])
def test_cancelled_wait_loses_nothing(table: Table, node: Daemon, iterate) -> None:
    async def main() -> None:
        async with AsyncClient(**options(node)) as db:
            own, found = db.table(table.name), []
            items = iterate(own.watch(since=table.revision, progress_s=TIMEOUT_S))
            writer = asyncio.gather(*(own.put(str(number), "") for number in range(100)))
            while len(found) < 100:
                step = asyncio.ensure_future(anext(items))
                await asyncio.sleep(0)
                step.cancel()
                with suppress(asyncio.CancelledError):
                    item = await step
                    found += getattr(item, "changes", [item])
            revisions = sorted(written.revision for written in await writer)
            assert [change.revision for change in found] == revisions

    asyncio.run(main())


def test_watch_resumes_in_another_event_loop(table: Table, node: Daemon) -> None:
    watch = AsyncClient(**options(node)).table(table.name).watch(since=table.revision)

    async def take_one() -> bytes:
        return (await anext(watch)).key

    for key in (b"x", b"y"):
        table.put(key, "")
        assert asyncio.run(take_one()) == key


def test_exception_from_signal_handler_loses_nothing(table: Table) -> None:
    def interrupt(*_: object) -> None:
        raise InterruptedError

    previous = signal.signal(signal.SIGUSR1, interrupt)
    main = threading.get_ident()
    with table.watch() as watch:
        with pytest.raises(InterruptedError):  # noqa: PT012
            threading.Timer(0.05, signal.pthread_kill, (main, signal.SIGUSR1)).start()
            next(watch)
        signal.signal(signal.SIGUSR1, previous)
        table.put("a", "new")
        assert next(watch).value == b"new"


@pytest.mark.parametrize("iterate", [iter, Watch.updates])
@pytest.mark.long
def test_frequent_exceptions_from_signal_handler_lose_nothing(table: Table, iterate) -> None:
    class Interrupted(BaseException):
        pass

    def interrupt(_: int, frame) -> None:
        # The other frames are the test's, or belong to a new connection.
        if Path(frame.f_code.co_filename).stem in WATCH_MODULES:
            interruptions.append(frame.f_code.co_name)
            raise Interrupted

    def take_until(count: int) -> None:
        for item in items:
            found.extend(getattr(item, "changes", [item]))
            if len(found) >= count:
                break

    expected, found, interruptions = [], [], []
    previous = signal.signal(signal.SIGALRM, interrupt)
    with table.watch() as watch:
        items = iterate(watch)
        for number in range(200):
            revision = table.put_many({"x": "", "y": ""})
            expected += [(b"x", revision), (b"y", revision)]
            signal.setitimer(signal.ITIMER_REAL, (number + 1) * 1e-6)
            with suppress(Interrupted):
                take_until(len(expected))
            signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, previous)
        expected.append((b"last", table.put("last", "").revision))
        while not found or found[-1].key != b"last":
            take_until(0)
    assert [(change.key, change.revision) for change in found] == expected
    assert interruptions


def test_watches_beyond_link_limit_get_their_changes(table: Table, monkeypatch) -> None:
    monkeypatch.setattr(direct, "streams_max", 2)
    watches = [table.watch().__enter__() for _ in range(4)]
    table.put("a", "new")
    assert [next(watch).value for watch in watches] == [b"new"] * 4


def test_dropped_watch_returns_its_connection_to_pool(table: Table) -> None:
    def count_sockets() -> int:
        return len(os.listdir("/proc/self/fd"))

    since = table.revision - 1
    next(table.watch(since=since))
    before = count_sockets()
    for _ in range(20):
        assert next(table.watch(since=since)).key == b"b"
        assert table["a"] == b"value of a"
    assert count_sockets() <= before


@pytest.mark.long
def test_watch_leaves_node_without_quorum(tmp_path) -> None:
    with cluster(tmp_path) as nodes, connect(nodes[0]) as db:
        db.table("table").put("a", "")
        with Client(**options(nodes[0], timeout_s=2.0)) as hasty:
            watch = hasty.table("table").watch(linearizable=False, progress_s=0.1)
            while watch.next_update().lag_s is None:
                pass
            nodes[1].kill_9()
            nodes[2].kill_9()
            errors = (update.error for update in watch.updates() if update.error)
            assert any("cut off" in error.text for error in errors)


@pytest.mark.long
def test_watch_starts_although_first_node_hangs(table: Table, node, own_node) -> None:
    addresses = [f"localhost:{one.port}" for one in (own_node, node)]
    with Client(addresses, ca=node.certificate.certificate_path, timeout_s=2.0) as db:
        db.members(), db.members()  # connects to both
        with stopped(own_node):
            assert next(db.table(table.name).watch(state=True)).key == b"a"
