"""Long reads: slot allocation, queueing, early snapshot expiry, and fair scheduling."""

import asyncio
import threading
import weakref
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from unittest.mock import Mock

import pytest

from regatta.base import clock, limits
from regatta.base.errors import NotFound, ResourceExhausted
from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse, TxnRequest, TxnResponse
from regatta.server.api.call_context import Context
from regatta.server.api.kv import KV
from regatta.storage import HashScan
from regatta.tables.engine import Engine, Reading, ReadSnapshot
from regatta.tables.kv._txn_request import TxnBytes
from regatta.tables.kv.readers import ReaderThreads, ReadJob
from testing import virtual_time
from testing.waiting import TIMEOUT_S, wait_until, wait_until_async
from tests.unit.cluster.replica.nodes import NO_HISTORY, engine_in, put, write

PAIR_COUNT = 3000  # more than one slice
EVERYTHING = RangeRequest(table=b"table", key=b"\0", range_end=b"\0")


@pytest.fixture(autouse=True)
def few(monkeypatch: pytest.MonkeyPatch) -> None:
    """Allow few slots, and keep snapshots from expiring for other reads during a test."""
    monkeypatch.setattr(limits, "snapshots_max", 4)
    monkeypatch.setattr(limits, "snapshots_per_client_max", 2)
    monkeypatch.setattr(limits, "snapshot_waiters_max", 4)
    monkeypatch.setattr(limits, "snapshot_wait_s_max", TIMEOUT_S)
    monkeypatch.setattr(limits, "snapshot_age_s_min", TIMEOUT_S)
    monkeypatch.setattr(limits, "snapshot_check_interval_s", 0.001)


@asynccontextmanager
async def filled_engine(directory: Path) -> AsyncIterator[Engine]:
    async with engine_in(directory, history=NO_HISTORY) as engine:
        await write(engine, *[put(b"%05d" % i, bytes(200)) for i in range(PAIR_COUNT)])
        yield engine


class Endless:
    """A read that runs until its snapshot is cancelled."""

    def __init__(self, snapshot: ReadSnapshot) -> None:
        self._snapshot = snapshot
        self._scan = HashScan(snapshot)
        self.slices = 0

    def work(self, slice_ns: int) -> bool:
        self.slices += 1
        if self._scan.work(1_000_000):
            self._scan = HashScan(self._snapshot)
            # A scan of a cancelled snapshot finishes immediately.
            return self._scan.work(0) and self._scan.work(0)
        return False


class Holder:
    """A task that holds a slot until `let_go` is set."""

    def __init__(self, engine: Engine, client: object) -> None:
        self.reading = engine.reading(client)
        self.has_place = asyncio.Event()
        self.let_go = asyncio.Event()
        self.task = asyncio.ensure_future(self._hold())

    async def _hold(self) -> None:
        async with self.reading:
            self.has_place.set()
            await self.let_go.wait()
            self.reading.check()


async def hold(engine: Engine, *clients: object) -> list[Holder]:
    """Request a slot for each client; return once all requests are made."""
    holders = [Holder(engine, client) for client in clients]
    await asyncio.sleep(0)
    return holders


async def end(*holders: Holder) -> None:
    for holder in holders:
        holder.let_go.set()
    await asyncio.gather(*[holder.task for holder in holders], return_exceptions=True)


def having(holders: list[Holder]) -> list[bool]:
    return [holder.has_place.is_set() for holder in holders]


def test_slots_are_limited_per_client_and_in_total(tmp_path: Path) -> None:
    async def run() -> None:
        async with filled_engine(tmp_path) as engine:
            holders = await hold(engine, "a", "a", "a", "b", "c", "d")
            assert having(holders) == [True, True, False, True, True, False]
            assert (
                engine.snapshots.figures.open_count,
                engine.snapshots.figures.waiting_count,
            ) == (4, 2)
            await end(holders[3])
            # The client with the fewest slots is next, although another has waited longer.
            await wait_until_async(holders[5].has_place.is_set)
            assert not holders[2].has_place.is_set()
            await end(holders[0])
            await wait_until_async(holders[2].has_place.is_set)
            await end(*holders)
            assert (
                engine.snapshots.figures.open_count,
                engine.snapshots.figures.waiting_count,
            ) == (0, 0)

    asyncio.run(run())


def test_equal_clients_get_slots_in_arrival_order(tmp_path: Path) -> None:
    async def run() -> None:
        async with filled_engine(tmp_path) as engine:
            first = await hold(engine, "a", "b", "c", "d")
            second = await hold(engine, "a", "a", "b", "c")
            for left, expected in (
                (first[0], [1, 0, 0, 0]),
                (first[1], [1, 0, 1, 0]),
                (first[2], [1, 0, 1, 1]),
                (first[3], [1, 1, 1, 1]),
            ):
                await end(left)
                await wait_until_async(lambda expected=expected: having(second) == expected)
            await end(*second)

    asyncio.run(run())


def test_wait_queue_is_limited_and_shared_fairly(tmp_path: Path) -> None:
    async def run() -> None:
        async with filled_engine(tmp_path) as engine:
            held = await hold(engine, "a", "a", "b", "b")
            waiting = await hold(engine, "a", "a", "a", "a")
            (late,) = await hold(engine, "a")
            with pytest.raises(ResourceExhausted, match="too many concurrent long reads"):
                await late.task
            # Another client displaces the newest read of the client with the most queued reads.
            (other,) = await hold(engine, "c")
            with pytest.raises(ResourceExhausted, match="too many concurrent long reads"):
                await waiting[3].task
            assert engine.snapshots.figures.waiting_count == 4
            await end(held[0])
            await wait_until_async(other.has_place.is_set)
            await end(*held, *waiting, other)

    asyncio.run(run())


def test_wait_for_slot_times_out_with_advice(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "snapshot_wait_s_max", 0.1)

    async def run() -> None:
        async with filled_engine(tmp_path) as engine:
            held = await hold(engine, "a", "a")
            kv, begun_s = KV(engine), clock.monotonic()
            with pytest.raises(ResourceExhausted, match="retry later with smaller ranges"):
                await kv.range(EVERYTHING, Context([], "", None, "a"))
            waited_s = clock.monotonic() - begun_s
            assert (
                0
                <= round(waited_s - limits.snapshot_wait_s_max, 6)
                <= limits.snapshot_check_interval_s
            )
            # A short read needs no slot.
            one = RangeRequest(table=b"table", key=b"00001")
            found = RangeResponse.FromString(await kv.range(one, Context([], "", None, "a")))
            assert found.count == 1
            await end(*held)
            assert engine.snapshots.figures.waiting_count == 0

    virtual_time.run(run())


def test_cancelled_waiter_leaks_no_slot(tmp_path: Path) -> None:
    async def run() -> None:
        async with filled_engine(tmp_path) as engine:
            held = await hold(engine, "a", "a", "b", "b")
            waiting = await hold(engine, "a", "c", "c")
            waiting[1].task.cancel()
            # Also cancel a waiter just as it gets its slot.
            held[0].let_go.set()
            await asyncio.wait([held[0].task, waiting[1].task])
            await wait_until_async(waiting[2].has_place.is_set)
            held[1].let_go.set()
            waiting[0].task.cancel()
            await end(*held, *waiting)
            assert (
                engine.snapshots.figures.open_count,
                engine.snapshots.figures.waiting_count,
            ) == (0, 0)

    asyncio.run(run())


async def read_endlessly(engine: Engine, client: object) -> None:
    async with engine.reading(client) as reading:
        await reading.begin(lambda snapshot: (None, Endless(snapshot)))


def test_long_running_read_yields_slot(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "snapshot_age_s_min", 0.01)

    async def run() -> None:
        async with filled_engine(tmp_path) as engine:
            reads = [asyncio.ensure_future(read_endlessly(engine, "aabb"[i])) for i in range(4)]
            await asyncio.sleep(0)
            (other,) = await hold(engine, "c")
            await wait_until_async(other.has_place.is_set)
            await asyncio.wait(reads, return_when=asyncio.FIRST_COMPLETED)
            (ended,) = [read for read in reads if read.done()]
            with pytest.raises(ResourceExhausted, match="snapshot expired: other reads are"):
                await ended
            await end(other)
            for read in reads:
                read.cancel()
            await asyncio.gather(*reads, return_exceptions=True)
            await wait_until_async(lambda: engine.snapshots.figures.open_count == 0)

    asyncio.run(run())


async def overwrite(engine: Engine) -> None:
    await write(engine, *[put(b"%05d" % i, bytes(200)) for i in range(PAIR_COUNT)])


async def checkpoint(engine: Engine) -> None:
    storage = engine._driver.storage
    storage.checkpointer.ask(at_once=True)
    await wait_until_async(lambda: storage.checkpointer.durable == storage.machine.committed)


def file_bytes(directory: Path) -> int:
    return (directory / "data" / "data.mdb").stat().st_size


@pytest.mark.long
def test_snapshot_expires_when_it_pins_too_many_pages(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    kept_bytes_max = 4 * limits.MIB
    monkeypatch.setattr(limits, "snapshot_kept_bytes_max", kept_bytes_max)

    async def run() -> None:
        async with filled_engine(tmp_path) as engine, engine.reading("a") as reading:
            begun = asyncio.ensure_future(reading.begin(lambda one: (None, Endless(one))))
            await wait_until_async(lambda: reading.snapshot)
            before = file_bytes(tmp_path)
            await asyncio.sleep(0.05)
            assert not reading.expired  # nothing is written
            rounds = 0
            while not reading.expired:
                await overwrite(engine)
                await checkpoint(engine)  # adds the freed pages to the free list, where they count
                rounds += 1
                assert rounds < 100
            assert rounds > 2
            grown = file_bytes(tmp_path) - before
            assert grown < 4 * kept_bytes_max
            assert engine.snapshots.figures.expired_count == 1
            with pytest.raises(ResourceExhausted, match="snapshot expired: too much was written"):
                await begun
            await wait_until_async(lambda: engine.snapshots.figures.open_count == 0)
            # After the next checkpoint, the pinned pages are reused, so the file stops growing.
            await write(engine, put(b"00000", bytes(200)))
            await checkpoint(engine)
            for _ in range(2 * rounds):
                await overwrite(engine)
            assert file_bytes(tmp_path) - before < grown + 2 * limits.MIB

    asyncio.run(run())


@pytest.mark.long
def test_pinned_page_limit_scales_with_data_size(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "snapshot_kept_bytes_max", 0)
    monkeypatch.setattr(limits, "snapshot_kept_share", 3.0)
    # Pages are reused until the next checkpoint, whose thread runs on real time.
    monkeypatch.setattr(limits, "checkpoint_interval_s", TIMEOUT_S)

    async def run() -> None:
        async with filled_engine(tmp_path) as engine, engine.reading("a") as reading:
            checkpointer = engine._driver.storage.checkpointer
            wait_until(lambda: checkpointer.durable)  # the first checkpoint is immediate
            await reading.begin(lambda snapshot: (None, HashScan(snapshot)))
            rounds = 0
            while not reading.expired:
                await overwrite(engine)
                before = checkpointer.durable
                checkpointer.ask(at_once=True)
                wait_until(lambda before=before: checkpointer.durable > before)
                rounds += 1
                await asyncio.sleep(0.005)
            assert 3 <= rounds <= 6

    virtual_time.run(run())


def test_snapshot_expires_when_too_old(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "scan_total_s_max", 0.02)

    async def run() -> None:
        async with filled_engine(tmp_path) as engine:
            with pytest.raises(ResourceExhausted, match=r"^snapshot expired$"):
                await read_endlessly(engine, "a")

    asyncio.run(run())


def test_large_pages_all_come_from_one_revision(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, *[put(b"%d" % i, bytes(limits.MIB)) for i in range(8)])
            stream = KV(engine).iterate_range(EVERYTHING, Context([], "", None))
            pages = [RangeResponse.FromString(await anext(stream))]
            await engine.empty_all_tables()
            pages += [RangeResponse.FromString(page) async for page in stream]
            assert [kv.key for page in pages for kv in page.kvs] == [b"%d" % i for i in range(8)]
            assert [page.more for page in pages] == [True, True, False]
            assert engine.snapshots.figures.open_count == 0
            assert engine.snapshots.figures.oldest_age_s == 0

    asyncio.run(run())


@pytest.mark.parametrize("after_s", [0.0, 0.05])
def test_cancelled_long_read_releases_snapshot(tmp_path: Path, after_s: float) -> None:
    async def run() -> None:
        async with filled_engine(tmp_path) as engine:
            task = asyncio.ensure_future(read_endlessly(engine, "a"))
            await asyncio.sleep(after_s)
            task.cancel()
            with pytest.raises(asyncio.CancelledError):
                await task
            await wait_until_async(lambda: engine.snapshots.figures.open_count == 0)

    asyncio.run(run())


def test_closing_engine_ends_long_reads(tmp_path: Path) -> None:
    async def run() -> None:
        async with filled_engine(tmp_path) as engine:
            reads = [asyncio.ensure_future(read_endlessly(engine, i % 3)) for i in range(6)]
            await wait_until_async(lambda: engine.snapshots.figures.open_count == 4)
        for read in reads:
            with pytest.raises(ResourceExhausted, match="the server is stopping"):
                await read

    asyncio.run(run())


def test_long_and_failed_read_transactions_release_snapshots(tmp_path: Path) -> None:
    async def run() -> None:
        async with filled_engine(tmp_path) as engine:
            count = RequestOp(
                request_range=RequestOp.Range(key=b"\0", range_end=b"\0", count_only=True)
            )
            kv, context = KV(engine), Context([], "", None)
            request = TxnRequest(table=b"table", success=[count]).SerializeToString()
            response = TxnResponse.FromString(await kv.txn(TxnBytes(request), context))
            assert response.responses[0].response_range.count == PAIR_COUNT
            with pytest.raises(NotFound):
                await kv.txn(TxnBytes(TxnRequest(table=b"none").SerializeToString()), context)
            assert engine.snapshots.figures.open_count == 0

    asyncio.run(run())


# Hashes.


def test_concurrent_hash_requests_share_one_computation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def run() -> None:
        async with filled_engine(tmp_path) as engine:
            made: list[object] = []
            begin = Reading.begin

            async def counted(reading: Reading, start: Callable[..., object]) -> object:
                made.append(reading)
                return await begin(reading, start)  # type: ignore[arg-type]

            monkeypatch.setattr(Reading, "begin", counted)
            expected = engine.snapshot().hash()
            asked = [asyncio.ensure_future(engine.hash()) for _ in range(100)]
            await wait_until_async(lambda: made)
            await write(engine, put(b"new"))
            # These requests come after a write, so they must see it.
            later = [asyncio.ensure_future(engine.hash()) for _ in range(100)]
            assert set(await asyncio.gather(*asked)) <= {expected, engine.snapshot().hash()}
            assert set(await asyncio.gather(*later)) == {engine.snapshot().hash()}
            assert len(made) == 2

    asyncio.run(run())


def test_hash_is_cancelled_when_all_callers_cancel(tmp_path: Path) -> None:
    async def run() -> None:
        async with filled_engine(tmp_path) as engine:
            held = await hold(engine, "a", "a", "b", "b")
            asked = [asyncio.ensure_future(engine.hash()) for _ in range(3)]
            await wait_until_async(lambda: engine.snapshots.figures.waiting_count == 1)
            asked[0].cancel()
            await asyncio.wait(asked[:1])
            assert engine.snapshots.figures.waiting_count == 1
            for one in asked:
                one.cancel()
            await asyncio.wait(asked)
            await wait_until_async(lambda: engine.snapshots.figures.waiting_count == 0)
            await end(*held)
            assert await engine.hash() == engine.snapshot().hash()

    asyncio.run(run())


def test_failed_hash_fails_for_all_callers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "snapshot_wait_s_max", 0.01)

    async def run() -> None:
        async with filled_engine(tmp_path) as engine:
            held = await hold(engine, "a", "a", "b", "b")
            asked = await asyncio.gather(
                *[engine.hash() for _ in range(50)], return_exceptions=True
            )
            assert {type(error) for error in asked} == {ResourceExhausted}
            await end(*held)
            assert await engine.hash() == engine.snapshot().hash()

    virtual_time.run(run())


# Threads.


class Counted:
    """A read that takes a given number of slices, and records each of its turns."""

    def __init__(self, name: str, slices: int, turns: list[str], gate: threading.Event) -> None:
        self._name = name
        self._left = slices
        self._turns = turns
        self._gate = gate

    def work(self, slice_ns: int) -> bool:
        self._gate.wait(TIMEOUT_S)
        self._turns.append(self._name)
        self._left -= 1
        return self._left == 0


def test_jobs_run_without_starting_new_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    async def run() -> None:
        threads = ReaderThreads(1, 0.01)
        gate = threading.Event()
        gate.set()
        done: list[str] = []
        with monkeypatch.context() as patch:
            patch.setattr(threading.Thread, "start", Mock(side_effect=RuntimeError("no thread")))
            threads.add(ReadJob("a", lambda: Counted("a1", 1, [], gate), lambda: done.append("a1")))
        await wait_until_async(lambda: bool(done))
        threads.close()
        await asyncio.to_thread(threads.join)

    asyncio.run(run())


def test_idle_thread_does_not_retain_its_last_read() -> None:
    async def run() -> None:
        threads = ReaderThreads(1, 0.01)
        gate, done = threading.Event(), asyncio.Event()
        gate.set()
        reads = [Counted("a1", 2, [], gate)]
        read = weakref.ref(reads[0])
        threads.add(ReadJob("a", reads.pop, done.set))
        await done.wait()
        await wait_until_async(lambda: read() is None, "the release of the read")
        threads.close()
        await asyncio.to_thread(threads.join)

    asyncio.run(run())


def test_clients_and_their_jobs_run_round_robin() -> None:
    async def run() -> None:
        threads = ReaderThreads(1, 0.01)
        gate = threading.Event()
        turns: list[str] = []
        done: list[str] = []

        def job(client: str, name: str, slices: int) -> ReadJob:
            work = Counted(name, slices, turns, gate)
            return ReadJob(client, lambda: work, lambda: done.append(name))

        threads.add(job("a", "a1", 4))
        for name in ("a2", "a3"):
            threads.add(job("a", name, 3))
        threads.add(job("b", "b1", 2))
        taken_back = job("b", "b2", 1)
        threads.add(taken_back)
        assert threads.remove(taken_back)
        assert not threads.remove(taken_back)
        gate.set()
        await wait_until_async(lambda: len(done) == 4)
        threads.close()
        await asyncio.to_thread(threads.join)
        # The thread may have started the first job before the others were queued.
        assert turns[0] == "a1"
        assert sorted(turns[1:3]) == ["a2", "b1"]
        assert turns[3] != turns[4]
        assert done[0] == "b1"
        assert turns.index("a3") < 6
        assert sorted(turns) == ["a1"] * 4 + ["a2"] * 3 + ["a3"] * 3 + ["b1"] * 2

    asyncio.run(run())
