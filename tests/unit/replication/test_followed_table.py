"""The states of a followed table, on a real engine. The test plays the leader cluster."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from regatta.base import clock, limits
from regatta.base.errors import Aborted, NotFound, Unavailable
from regatta.cluster.replica.table_commands import upstream_command, while_following
from regatta.pb.following_pb2 import CopyResponse, FollowResponse, TablePosition
from regatta.pb.members_pb2 import HOLD_CONDITIONS, ORIGIN_CONDITIONS, REWIND_ORIGINS
from regatta.pb.mvcc_pb2 import Command
from regatta.replication.followed_table import FollowedTable, divergence_command
from regatta.replication.holding import hold, release
from regatta.replication.initial_copy import TableCopy
from regatta.replication.proposals import Proposals
from regatta.replication.rewinding import begin_rewind, require_copy
from regatta.replication.table_states import Availability, FollowState
from regatta.replication.throttle import Throttle
from regatta.storage.revision_floors import next_block
from regatta.storage.table_meta import TableOptions, Upstream
from regatta.tables.engine import HISTORY_OFF, Engine
from regatta.tables.history.epochs import next_id
from testing import virtual_time
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.nodes import engine_in

NAME, CLUSTER, REVISION = b"table", b"c" * 16, 5


class Leader:
    """Offers one empty table, and drives the FollowedTable as a follower's node does."""

    def __init__(self, engine: Engine) -> None:
        self.engine, self.proposals = engine, Proposals(engine)
        self.is_up = self.has_table = True
        self.link, self.origin = self, CLUSTER
        self.table = FollowedTable(engine, NAME, lambda: None)
        self.table.lag.hear(REVISION, clock.monotonic())

    async def _chunks(self, _):
        if not self.is_up:
            raise Unavailable("the leader is down")
        position = TablePosition(incarnation=b"i" * 16, revision=REVISION, checksum=1)
        yield CopyResponse(position=position, is_last=True)

    async def _copy(self, replica, name) -> None:
        copy = TableCopy(self.engine, replica, name, self.origin)
        await copy.finish(await copy.stage(self._chunks, Throttle(0)))

    async def locate(self, position: TablePosition) -> TablePosition:
        if not self.has_table:
            raise NotFound("table not found")
        return position

    def advance(self) -> FollowState:
        self.table.advance(self._copy, may_delete=True, log_base=next_block(REVISION))
        return self.table.state

    async def run(self, state: FollowState) -> FollowState:
        """Advance until a job starts in *state*; return the state after the job."""
        await wait_until_async(lambda: self.advance() is state)
        await wait_until_async(lambda: self.table.state is not state)
        return self.table.state


@asynccontextmanager
async def streaming(directory: Path) -> AsyncIterator[Leader]:
    async with engine_in(directory) as engine:
        leader = Leader(engine)
        assert await leader.run(FollowState.CREATING) is FollowState.IDLE
        leader.table.measure(clock.monotonic())
        assert leader.table.availability is Availability.AWAITED
        assert await leader.run(FollowState.COPYING) is FollowState.IDLE
        assert leader.advance() is FollowState.STREAMING
        yield leader


def test_new_table_is_created_copied_and_streamed(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with streaming(tmp_path) as leader:
            assert leader.table.position.revision == REVISION
            assert not leader.table.measure(clock.monotonic())
            assert leader.table.availability is Availability.OFFERED

    virtual_time.run(scenario())


def test_failed_copy_is_retried_before_streaming_resumes(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with streaming(tmp_path) as leader:
            leader.table.end(FollowResponse.End(table=NAME), leader.proposals)
            assert (leader.table.state, leader.table.position) == (FollowState.NEEDS_COPY, None)
            leader.is_up = False
            assert await leader.run(FollowState.COPYING) is FollowState.NEEDS_COPY
            assert leader.advance() is FollowState.NEEDS_COPY  # until the retry is due
            leader.is_up = True
            assert await leader.run(FollowState.COPYING) is FollowState.IDLE
            assert leader.advance() is FollowState.STREAMING

    virtual_time.run(scenario())


def test_copy_begins_after_pending_batches(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with streaming(tmp_path) as leader:
            table, known = leader.table, asyncio.Future()

            async def copy(*_) -> None:
                known.set_result(table.origin()[0].revision)

            batch = FollowResponse.Batch(previous=REVISION, revision=REVISION + 1)
            table.apply(batch, CLUSTER, leader.proposals)
            table.end(FollowResponse.End(table=NAME), leader.proposals)
            table.advance(copy, may_delete=False, log_base=0)
            assert await known == REVISION + 1

    virtual_time.run(scenario())


@pytest.mark.parametrize("cause", ["divergence", "unknown command"])
def test_halted_table_is_retried_only_at_another_node(tmp_path: Path, cause: str) -> None:
    async def scenario() -> None:
        async with streaming(tmp_path) as leader:
            table = leader.table
            if cause == "divergence":
                table.end(FollowResponse.End(table=NAME, has_diverged=True), leader.proposals)
            else:
                entries = Command(sequence=[Command(type=9999)]).SerializeToString()
                batch = FollowResponse.Batch(previous=REVISION, revision=6, entries=entries)
                table.apply(batch, CLUSTER, leader.proposals)
            await asyncio.sleep(2 * limits.follower_retry_s)
            assert leader.advance() is FollowState.HALTED
            table.measure(clock.monotonic())
            assert table.availability is Availability.STOPPED
            table.on_reconnect()
            assert leader.advance() is FollowState.STREAMING

    virtual_time.run(scenario())


def test_unlisted_table_is_deleted_after_a_day(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with streaming(tmp_path) as leader:
            leader.table.stop()
            leader.table.gone_s = clock.monotonic()
            assert leader.advance() is FollowState.IDLE
            leader.table.gone_s -= limits.gone_table_kept_s + 1
            assert await leader.run(FollowState.DELETING) is FollowState.IDLE
            assert NAME not in leader.engine.tables

    virtual_time.run(scenario())


async def retention_after(leader: Leader, retention_ms: int, wait_s: int = 5) -> int:
    """List the table with a retention, and return its own retention some time later."""
    leader.table.set_options(TableOptions(retention_ms), CLUSTER)
    for _ in range(wait_s):
        leader.advance()
        await asyncio.sleep(1)
    with leader.engine.snapshot() as snapshot:
        return snapshot.find(NAME).meta.options.history_retention_ms


@pytest.mark.parametrize("shorter", [HISTORY_OFF, 1000, 0], ids=["off", "a second", "default"])
@pytest.mark.parametrize("is_held", [True, False], ids=["held", "delayed"])
@pytest.mark.quick_cases(1)
def test_shorter_retention_waits(tmp_path: Path, shorter: int, *, is_held: bool) -> None:
    week_ms = 7 * 24 * 3_600_000

    async def run() -> None:
        async with streaming(tmp_path) as leader:
            if is_held:
                await hold(leader.engine, [NAME])
            else:
                leader.table.delay_s = 60
            assert await retention_after(leader, week_ms) == week_ms
            assert await retention_after(leader, shorter, wait_s=58) == week_ms
            await release(leader.engine, [NAME])
            assert await retention_after(leader, shorter) == shorter

    virtual_time.run(run())


async def rewind(leader: Leader) -> None:
    replica = leader.engine.tables.intact[NAME]
    with pytest.raises(Aborted, match="is held"):
        await require_copy(leader.engine, replica, leader.table.origin()[0])


async def delete_after_a_day(leader: Leader) -> None:
    leader.table.stop()
    leader.table.gone_s = clock.monotonic() - limits.gone_table_kept_s - 1
    await leader.run(FollowState.DELETING)


async def shorten_retention(leader: Leader) -> None:
    await retention_after(leader, 1000)


@pytest.mark.parametrize("change", [rewind, delete_after_a_day, shorten_retention])
def test_change_yields_to_a_hold_that_is_not_applied_yet(tmp_path, change):
    async def run():
        async with streaming(tmp_path) as leader:
            engine, upstream = leader.engine, leader.table.origin()[0]
            held = engine.change(engine.tables.intact[NAME], Command(type=Command.HOLD))
            await change(leader)
            await held
            with engine.snapshot() as snapshot:
                table = snapshot.find(NAME)
            assert table.meta.upstream == upstream._replace(is_held=True)
            assert (table.meta.options, table.closed_index) == (TableOptions(), 0)

    virtual_time.run(run())


@pytest.mark.parametrize("has_table", [True, False])
def test_adoption_stops_at_a_held_table_and_a_rewind_does_not(tmp_path, has_table):
    async def run():
        async with streaming(tmp_path) as leader:
            engine, leader.has_table = leader.engine, has_table
            diverged = divergence_command(leader.table.origin()[0], checksum=0)
            await engine.change(engine.tables.intact[NAME], diverged)
            await hold(engine, [NAME])
            with pytest.raises(Aborted, match="is held"):
                await begin_rewind(engine, leader, NAME, "", unless_held=True)
            assert leader.table.origin()[0].is_held
            await begin_rewind(engine, leader, NAME, "")
            assert leader.table.origin()[0].needs_copy if has_table else NAME not in engine.tables

    virtual_time.run(run())


async def begin_rewind_after_promotion(leader: Leader) -> None:
    """Mark the table as that of an old leader, and allow its rewind at the next cluster."""
    engine, leader.origin = leader.engine, next_id(CLUSTER)
    own = Upstream(CLUSTER, REVISION, has_diverged=True, was_own=True)
    mark = upstream_command(Command.SET_UPSTREAM, own, REVISION)
    await engine.change(engine.tables.intact[NAME], mark)
    await begin_rewind(engine, leader, NAME, "")
    leader.table.stop()


@pytest.mark.parametrize("has_table", [True, False])
def test_promotion_withdraws_a_rewind(tmp_path, has_table):
    async def run():
        async with streaming(tmp_path) as leader:
            await begin_rewind_after_promotion(leader)
            table, compared, leader.origin = leader.table, leader.origin, next_id(leader.origin)
            if not has_table:
                table.gone_s = clock.monotonic()
                table.is_orphan = table.is_unverified(table.origin()[0], leader.origin)
            table.set_options(TableOptions(0, 300, 5), leader.origin)
            await wait_until_async(lambda: leader.advance() and not table.origin()[0].needs_copy)
            with leader.engine.snapshot() as snapshot:
                meta = snapshot.find(NAME).meta
            assert meta.upstream == Upstream(compared, REVISION, has_diverged=True, was_own=True)
            assert meta.options == TableOptions()

    virtual_time.run(run())


@pytest.mark.parametrize("has_older_member", [False, True])
def test_rewind_ends_at_the_cluster_that_it_began_with(tmp_path, monkeypatch, has_older_member):
    async def run():
        async with streaming(tmp_path) as leader:
            if has_older_member:
                peers = leader.engine.peers
                monkeypatch.setattr(peers, "all_have", lambda one: one != REWIND_ORIGINS)
            await begin_rewind_after_promotion(leader)
            assert (leader.table.origin()[0].cluster == CLUSTER) is has_older_member
            await leader.run(FollowState.COPYING)
            assert leader.table.origin()[0] == Upstream(leader.origin, REVISION, checksum=1)

    virtual_time.run(run())


def test_hold_condition_is_only_logged_if_all_members_check_it(tmp_path, monkeypatch):
    async def run():
        async with engine_in(tmp_path) as engine:
            for expected in True, False:
                encoded = engine.encode(Command(type=Command.REQUIRE_COPY, unless_held=True))
                assert Command.FromString(encoded).unless_held is expected
                monkeypatch.setattr(engine.peers, "all_have", lambda one: one != HOLD_CONDITIONS)

    virtual_time.run(run())


def change_origin(engine: Engine, *, follows_again: bool) -> asyncio.Future:
    """Propose a promotion. Until it is applied, the table still seems to follow CLUSTER."""
    commands = [Command(type=Command.PROMOTE, previous_revision=REVISION)]
    if follows_again:
        commands.append(upstream_command(Command.HAND_OVER, Upstream(b"d" * 16, 0)))
    return asyncio.gather(
        *(engine.change(engine.tables.intact[NAME], command) for command in commands)
    )


@pytest.mark.parametrize("follows_again", [False, True])
def test_late_options_do_not_change_a_promoted_table(tmp_path, follows_again):
    async def run():
        async with streaming(tmp_path) as leader:
            promoted = change_origin(leader.engine, follows_again=follows_again)
            leader.table.set_options(TableOptions(1000, 300, 5), CLUSTER)
            leader.advance()
            await promoted
            replica = leader.engine.tables.intact[NAME]
            await leader.engine.change(replica, Command(type=Command.DUMMY))  # follows the options
            with leader.engine.snapshot() as snapshot:
                assert snapshot.find(NAME).meta.options == TableOptions()

    virtual_time.run(run())


@pytest.mark.parametrize("follows_again", [False, True])
def test_late_deletion_keeps_a_promoted_table(tmp_path, follows_again):
    async def run():
        async with streaming(tmp_path) as leader:
            promoted = change_origin(leader.engine, follows_again=follows_again)
            with pytest.raises(Aborted, match="role has changed"):
                await leader.engine.tables.delete_followed(NAME, "")
            await promoted
            with leader.engine.snapshot() as snapshot:
                assert not snapshot.find(NAME).closed_index

    virtual_time.run(run())


def test_table_that_accepts_writes_is_not_deleted_as_a_copy(tmp_path):
    async def run():
        async with streaming(tmp_path) as leader:
            await change_origin(leader.engine, follows_again=False)
            with pytest.raises(Aborted, match="accepts writes"):
                await leader.engine.tables.delete_followed(NAME, "")
            assert NAME in leader.engine.tables

    virtual_time.run(run())


@pytest.mark.parametrize("kind", [Command.SET_OPTIONS, Command.SET_QUOTA, Command.CLOSE_TABLE])
def test_origin_is_only_logged_if_all_members_compare_it(tmp_path, monkeypatch, kind):
    async def run():
        async with engine_in(tmp_path) as engine:
            for expected in CLUSTER, b"":
                command = while_following(Command(type=kind), Upstream(CLUSTER, REVISION))
                meta = Command.FromString(engine.encode(command)).meta
                assert (meta.upstream.cluster, bool(meta.role)) == (expected, bool(expected))
                monkeypatch.setattr(engine.peers, "all_have", lambda one: one != ORIGIN_CONDITIONS)

    virtual_time.run(run())
