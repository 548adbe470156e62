"""A copy as of a swap, and the log after it, give exactly the leader's records."""

import asyncio
from contextlib import asynccontextmanager, suppress
from unittest.mock import AsyncMock, Mock

import pytest

from regatta.base import limits
from regatta.base.errors import Aborted, OutOfRange, Unavailable
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.replication import holding
from regatta.replication.throttle import Throttle
from regatta.storage import leases
from tests.unit.cluster.replica.nodes import TABLE, engine_in, put, write
from tests.unit.replication.link import Link, revision_of
from tests.unit.storage.key_spaces import compact, etcd_put, grant, revoke
from tests.unit.tables.replacement.running import on_engine
from tests.unit.tables.staging.operations import Replacement, Rollback, Sync
from tests.unit.tables.staging.scene import HOUR_MS, fill, now_ms, observe, spoil

AFTER_LEASES = b"\xff" * 9


@pytest.fixture(autouse=True)
def small_limits(monkeypatch):
    monkeypatch.setattr(limits, "replacement_changes_max", 10)
    monkeypatch.setattr(limits, "txn_compare_pairs_max", 10)
    monkeypatch.setattr(limits, "follower_chunk_bytes", 400)
    monkeypatch.setattr(limits, "slice_pairs_max", 2)


def state_of(engine):
    observed = observe(engine)
    return observed.records, observed.table.meta.key_space, revision_of(engine)


class Interruption(Throttle):
    """Runs *action* once the follower has stored a number of chunks."""

    def __init__(self, chunk_count, action):
        super().__init__(0)
        self._left, self._action = chunk_count, action

    async def wait_for_copy(self):
        self._left -= 1
        if not self._left:
            await self._action()


@asynccontextmanager
async def swapped(engine, tmp_path_factory, kind=Rollback):
    """Yield the link to a follower that has the log up to the leader's swap."""
    await fill(engine)
    operation = kind(engine, is_large=True)
    await operation.remember()
    async with engine_in(tmp_path_factory.mktemp("follower")) as follower:
        await follower.cluster_id()
        await follower.tables.create_followed(TABLE, 0)
        link = Link(engine, follower, await engine.cluster_id())
        await link.copy()
        await spoil(engine)
        await write(engine, etcd_put(AFTER_LEASES, lease=0xB), compact(operation.revision - 5))
        await operation.run()
        await link.stream()
        yield link


async def change_leases(engine):
    await write(
        engine,
        *(revoke(0xA), grant(0xD, now_ms() + HOUR_MS), etcd_put(b"other", lease=0xD)),
        *(touch(leases.lease_key(0xB)), touch(b"k/10", Command.ADD_TTL), put(b"k/11")),
    )


def touch(key, kind=Command.TOUCH):
    return Command(type=kind, kv=KeyValue(key=key, deadline_ms=now_ms() + 20 * HOUR_MS))


@pytest.mark.parametrize("kind", [Rollback, Sync, Replacement])
@pytest.mark.quick_cases(1)
@on_engine
async def test_copy_has_state_of_swap(engine, tmp_path_factory, kind):
    async with swapped(engine, tmp_path_factory, kind) as link:
        expected = state_of(engine)
        await change_leases(engine)
        await link.copy()
        assert state_of(link.follower) == expected
        await link.stream()
        assert state_of(link.follower) == state_of(engine)


@on_engine
async def test_writes_during_copy_do_not_count_against_its_rate(engine, tmp_path_factory):
    class Writer(Throttle):
        counted = 0

        def count(self, size, *, is_copy):
            self.counted += size

        async def wait_for_copy(self):
            await write(engine, Command(kv=KeyValue(key=b"\x01", value=bytes(50_000))))

    async with swapped(engine, tmp_path_factory) as link:
        await link.copy(throttle := Writer(0), stops_at_swap=False)
        assert state_of(link.follower) == state_of(engine)
        assert 0 < throttle.counted < 50_000


@pytest.mark.parametrize("chunk_count", range(1, 5))  # the last two have leases
@pytest.mark.parametrize("event", ["resumed", "resumed by an older node", "history compacted"])
@pytest.mark.quick_cases(2)
@on_engine
async def test_interrupted_copy(engine, tmp_path_factory, event, chunk_count):
    async def interrupt():
        if event != "history compacted":
            raise Unavailable("the connection has broken")
        await engine.tables.compact(TABLE, revision_of(engine))

    async with swapped(engine, tmp_path_factory) as link:
        revision = revision_of(engine)
        await change_leases(engine)
        await write(engine, touch(b"k/0ttl"))
        with suppress(Unavailable):
            await link.copy(Interruption(chunk_count, interrupt))
        if event != "history compacted":
            assert revision_of(link.follower) < revision
            await write(link.follower, Command(type=Command.DUMMY))  # after the pending steps
            await link.copy(stops_at_swap=event == "resumed")
            assert (revision_of(link.follower) == revision) == (event == "resumed")
        await link.stream()
        assert state_of(link.follower) == state_of(engine)


@on_engine
async def test_copy_that_starts_over_takes_newest_state(engine, tmp_path_factory):
    async with swapped(engine, tmp_path_factory) as link:
        await change_leases(engine)
        link.chunks = Mock(wraps=link.chunks, side_effect=OutOfRange("the copy cannot continue"))
        copy = link.copier()
        with pytest.raises(OutOfRange):
            await copy()
        link.chunks.side_effect = None
        await copy()
        assert state_of(link.follower) == state_of(engine)


@pytest.mark.long
@on_engine
async def test_net_release_skips_delayed_copy(engine, tmp_path_factory, monkeypatch):
    async with swapped(engine, tmp_path_factory) as link:
        copy = link.copier(delay_s=60)
        delayed = asyncio.create_task(copy())
        await asyncio.sleep(30)
        await holding.hold(link.follower, [TABLE])
        await write(engine, put(b"k/11", b"corrected"))
        revisions = AsyncMock(return_value={TABLE: revision_of(engine)})
        monkeypatch.setattr(holding, "leader_revisions", revisions)
        await holding.release_net(link.follower, Mock(), [TABLE])
        with pytest.raises(Aborted):
            await delayed
        await copy()
        assert state_of(link.follower) == state_of(engine)


@pytest.mark.parametrize("shares_values", [False, True])
@on_engine
async def test_net_release_skips_chunk_in_flight(
    engine, tmp_path_factory, monkeypatch, shares_values
):
    async with swapped(engine, tmp_path_factory) as link:
        copy, chunks = link.copier(), link.chunks

        async def slow_chunks(request):
            if not shares_values:
                request.ClearField("known")
            sent = [chunk async for chunk in chunks(request)]
            await holding.hold(link.follower, [TABLE])
            await write(engine, put(b"k/11", b"corrected"))
            revisions = AsyncMock(return_value={TABLE: revision_of(engine)})
            monkeypatch.setattr(holding, "leader_revisions", revisions)
            await holding.release_net(link.follower, Mock(), [TABLE])
            for chunk in sent:
                yield chunk

        link.chunks = slow_chunks
        with pytest.raises(Aborted):
            await link.copy()
        await copy()
        assert state_of(link.follower) == state_of(engine)
