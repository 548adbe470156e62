"""Restored keys keep their TTL, however long the restore takes and however it is interrupted."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from itertools import pairwise
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.errors import FailedPrecondition, InvalidArgument, Unavailable
from regatta.pb.maintenance_pb2 import RestoreInfo, RestoreMessage
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.replication_pb2 import SnapshotChunk
from regatta.storage._expiry_reader import due_keys
from regatta.tables.backups import shifting
from regatta.tables.backups.restoring import restore
from regatta.tables.engine import Applied, Engine, Replica
from regatta.tables.expiry.expirer import Expirer
from regatta.tables.staging import staged_table
from tests.unit.cluster.replica.nodes import TABLE, engine_in, pairs, put, write
from tests.unit.cluster.replica.ttls import FUTURE_MS, content_of
from tests.unit.tables.backups.streams import backup, messages, put_back, with_end

ID = b"1" * 16
HOUR_MS = 3_600_000
KEY_COUNT = 100
LATE_MS_MAX = shifting.swap_ms_min + shifting.slack_ms

Commit = Callable[[], Awaitable[Applied]]


class Rig:
    """An engine whose clock moves only when a test moves it or a restore waits."""

    def __init__(self, engine: Engine, monkeypatch: pytest.MonkeyPatch) -> None:
        self.engine = engine
        self.now_ms = FUTURE_MS  # the expirer uses the real time, so nothing expires
        self.swapped_ms = 0
        self.shifts: list[Command] = []  # the commands proposed to shift expiry times
        self.around: Callable[[Command, Commit], Awaitable[Applied]] = lambda _, commit: commit()
        self.chunks: list[SnapshotChunk] = []
        self._ttls: dict[bytes, int | None] = {}  # remaining TTLs at the time of the backup
        self._propose = engine.propose
        monkeypatch.setattr(engine, "time_ms", lambda: self.now_ms)
        monkeypatch.setattr(engine, "propose", self.propose)
        monkeypatch.setattr(shifting, "sleep", self.sleep)
        monkeypatch.setattr(shifting, "batch_keys_max", 5)
        monkeypatch.setattr(staged_table, "retry_s", 0)
        monkeypatch.setattr(limits, "restore_command_bytes", 200)

    async def sleep(self, seconds: float) -> None:
        self.now_ms += round(seconds * 1000)

    def propose(self, group: Replica, encoded: bytes, **options) -> Awaitable[Applied]:
        command = Command.FromString(encoded)
        if not command.restore.id:
            return self._propose(group, encoded, **options)
        if is_shift(command):
            self.shifts.append(command)

        async def commit() -> Applied:
            applied = await self._propose(group, encoded, **options)
            if is_swap(command):
                self.swapped_ms = self.now_ms
            return applied

        return asyncio.ensure_future(self.around(command, commit))

    async def fill(self, value: bytes = b"value") -> None:
        """Back up a table in which expiry times repeat and are not in key order."""
        keys = [
            KeyValue(key=b"%03d" % n, value=value, deadline_ms=self.now_ms + 1000 + n % 7 * 900)
            for n in range(KEY_COUNT)
        ]
        await write(self.engine, put(b"no TTL"), Command(type=Command.PUT_BATCH, batch=keys))
        await self.back_up()

    async def back_up(self) -> None:
        """Take a full or incremental backup, and advance the clock by an hour."""
        last = self.chunks[-1] if self.chunks else SnapshotChunk()
        self.chunks += await backup(
            self.engine, since_index=last.index, incarnation=last.incarnation
        )
        self._ttls = self._ttls_at(self.now_ms)
        self.now_ms += HOUR_MS

    async def restore(self, stream: AsyncIterator[RestoreMessage] | None = None) -> int:
        """Restore the backup, and return the position in the response."""
        last = self.chunks[-1]
        info = RestoreInfo(table=TABLE, id=ID, key_count=last.key_count, taken_ms=last.taken_ms)
        return (await restore(self.engine, info, stream or messages(self.chunks), "")).position

    async def position(self) -> int:
        info = RestoreInfo(table=TABLE, id=ID, asks=True)
        return (await restore(self.engine, info, messages([]), "")).position

    async def interrupt(self, is_due: Callable[[Command], bool]) -> None:
        """Cancel a restore, as a lost connection would, once it proposes a matching command."""

        async def around(command: Command, commit: Commit) -> Applied:
            if call.cancelling() or is_due(command):
                call.cancel()
                raise asyncio.CancelledError
            return await commit()

        before, self.around = self.around, around
        call = asyncio.ensure_future(self.restore())
        with pytest.raises(asyncio.CancelledError):
            await call
        self.around = before
        await write(self.engine, put(b"after the backup"))  # waits for all earlier proposals
        self.now_ms += HOUR_MS

    def check_ttls(self, late_ms_max: int = LATE_MS_MAX) -> None:
        """Check that all keys had their TTL at the swap, plus the same small amount."""
        found = self._ttls_at(self.swapped_ms)
        assert found.keys() == self._ttls.keys()
        assert all(found[key] is None for key, ttl in self._ttls.items() if ttl is None)
        (late_ms,) = {(found[key] or 0) - ttl for key, ttl in self._ttls.items() if ttl is not None}
        assert 0 <= late_ms <= late_ms_max

    @property
    def pass_count(self) -> float:
        return sum(len(command.batch) for command in self.shifts) / KEY_COUNT

    def _ttls_at(self, now_ms: int) -> dict[bytes, int | None]:
        found = content_of(self.engine).pairs
        return {kv.key: kv.deadline_ms - now_ms if kv.deadline_ms else None for kv in found}


Run = Callable[[Callable[[Rig], Awaitable[None]]], None]


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Run:
    async def with_rig(test: Callable[[Rig], Awaitable[None]]) -> None:
        async with engine_in(tmp_path) as engine:
            await test(Rig(engine, monkeypatch))

    return lambda test: asyncio.run(with_rig(test))


def is_shift(command: Command) -> bool:
    return command.type == Command.TOUCH_BATCH and shifting.is_shift_position(command.restore.next)


def is_swap(command: Command) -> bool:
    return bool(command.restore.incarnation)


def test_slow_upload_costs_no_ttl(run: Run) -> None:
    async def test(rig: Rig) -> None:
        async def slowly() -> AsyncIterator[RestoreMessage]:
            async for message in messages(rig.chunks):
                yield message
                rig.now_ms += HOUR_MS

        await rig.fill()
        assert not shifting.is_shift_position(await rig.restore(slowly()))
        rig.check_ttls()
        assert rig.pass_count == 1

    run(test)


def test_incremental_backup_keeps_ttls_through_interruptions(run: Run) -> None:
    async def test(rig: Rig) -> None:
        await rig.fill()
        renewal = KeyValue(key=b"000", deadline_ms=rig.now_ms + 5000)
        await write(
            rig.engine,
            Command(type=Command.TOUCH, kv=renewal, range_end=b"050"),
            Command(kv=KeyValue(key=b"new", deadline_ms=rig.now_ms + 1)),
            Command(type=Command.DELETE, kv=KeyValue(key=b"001")),
            put(b"002"),
        )
        await rig.back_up()
        for _ in range(3):
            reached = await rig.position()
            await rig.interrupt(lambda command, at=reached: command.restore.previous > at)
            assert await rig.position() > reached
        await rig.restore()
        rig.check_ttls()

    run(test)


@pytest.mark.parametrize("at_swap", [False, True])
def test_restore_interrupted_while_shifting_starts_over(run: Run, *, at_swap: bool) -> None:
    async def test(rig: Rig) -> None:
        await rig.fill()
        await rig.interrupt(is_swap if at_swap else lambda _: rig.pass_count > 0.5)
        assert rig.shifts
        assert await rig.position() == 0
        with pytest.raises(FailedPrecondition, match="the restore is at 0"):
            await put_back(rig.engine, [], id=ID, position=1)
        await rig.restore()
        rig.check_ttls()

    run(test)


def test_slow_commits_get_longer_allowance(run: Run) -> None:
    async def test(rig: Rig) -> None:
        async def slowly(_: Command, commit: Commit) -> Applied:
            rig.now_ms += 1000
            return await commit()

        await rig.fill()
        rig.around = slowly
        await rig.restore()
        rig.check_ttls(2 * 1000 * limits.restore_commands_max)
        assert 2 <= rig.pass_count <= 5

    run(test)


def test_stall_causes_another_pass_but_no_long_wait(run: Run) -> None:
    async def test(rig: Rig) -> None:
        async def stall_once(command: Command, commit: Commit) -> Applied:
            if command in rig.shifts[:1]:
                rig.now_ms += HOUR_MS
            return await commit()

        await rig.fill()
        rig.around, began_ms = stall_once, rig.now_ms
        await rig.restore()
        rig.check_ttls()
        assert rig.pass_count == 2
        assert rig.swapped_ms - began_ms < HOUR_MS + 5000

    run(test)


def test_restore_sends_heartbeats_while_waiting_for_swap(
    run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def test(rig: Rig) -> None:
        async def note(_: Command, commit: Commit) -> Applied:
            times.append(rig.now_ms)
            return await commit()

        await rig.fill()
        rig.around = note
        await rig.restore()
        rig.check_ttls()

    times: list[int] = []
    monkeypatch.setattr(shifting, "batch_ms", 10_000)
    run(test)
    idle_ms_max = limits.restore_idle_s_max * 1000
    assert times[-1] - times[0] > idle_ms_max > max(b - a for a, b in pairwise(times))


@pytest.mark.parametrize("is_applied", [False, True])
@pytest.mark.parametrize("selects", [is_shift, is_swap])
def test_command_with_lost_response_takes_effect_once(
    run: Run, selects: Callable[[Command], bool], *, is_applied: bool
) -> None:
    async def test(rig: Rig) -> None:
        async def fail_once(command: Command, commit: Commit) -> Applied:
            if failed or not selects(command):
                return await commit()
            failed.append(command)
            if is_applied:
                await commit()
            rig.now_ms += 20_000
            raise Unavailable("the table has no leader")

        await rig.fill()
        rig.around = fail_once
        await rig.restore()
        rig.check_ttls()

    failed: list[Command] = []
    run(test)
    assert failed


def test_late_swap_ends_next_pass(run: Run) -> None:
    async def test(rig: Rig) -> None:
        async def delay_swap(command: Command, commit: Commit) -> Applied:
            if is_swap(command):
                delayed.append(commit)
                rig.now_ms += 20_000
                raise Unavailable("the table has no leader")
            if delayed:
                await asyncio.gather(delayed[0](), return_exceptions=True)
            return await commit()

        delayed: list[Commit] = []
        await rig.fill()
        await write(rig.engine, put(b"after the backup"))
        rig.around = delay_swap
        await rig.restore()
        assert len(delayed) == 1
        assert len(pairs(rig.engine)) == KEY_COUNT + 1

    run(test)


def test_restore_does_not_mistake_another_shift_for_its_own(run: Run) -> None:
    async def test(rig: Rig) -> None:
        async def overtake(command: Command, commit: Commit) -> Applied:
            if command in rig.shifts[:1]:
                await rig.interrupt(is_swap)
            return await commit()

        await rig.fill()
        rig.around = overtake
        with pytest.raises(FailedPrecondition, match="another restore of the table"):
            await rig.restore()
        assert b"after the backup" in pairs(rig.engine)

    run(test)


def test_large_values_are_shifted_in_small_entries(run: Run) -> None:
    async def test(rig: Rig) -> None:
        await rig.fill(bytes(limits.restore_command_bytes))
        await rig.restore()
        rig.check_ttls()
        assert [len(command.batch) for command in rig.shifts] == [1] * KEY_COUNT

    run(test)


def test_table_without_ttls_is_not_shifted(run: Run) -> None:
    async def test(rig: Rig) -> None:
        other = Command(kv=KeyValue(key=b"key", deadline_ms=FUTURE_MS))
        await write(rig.engine, other, table=b"other")
        await write(rig.engine, put(b"key"))
        await rig.back_up()
        began_ms = rig.now_ms
        await rig.restore()
        assert (rig.shifts, rig.swapped_ms) == ([], began_ms)

    run(test)


def test_expiry_times_do_not_overflow(run: Run) -> None:
    async def test(rig: Rig) -> None:
        await rig.fill()
        await put_back(rig.engine, rig.chunks, taken_ms=-(1 << 63))
        with rig.engine.snapshot() as snapshot:
            table = snapshot.find(TABLE)
            assert table is not None
            index = due_keys(snapshot, table.table_id, (1 << 64) - 1, 1000, 1 << 20)
        assert [expiry_ms for expiry_ms, _ in index] == [(1 << 63) - 1] * KEY_COUNT

    run(test)


def test_restore_staged_by_older_version_is_not_resumed(run: Run) -> None:
    async def test(rig: Rig) -> None:
        await rig.fill()
        shifted = KeyValue(key=b"000", deadline_ms=rig.now_ms + 1000)
        part = Command.Restore(id=ID, previous=0, next=40)
        await write(rig.engine, Command(type=Command.PUT_BATCH, batch=[shifted], restore=part))
        assert await rig.position() == 0
        with pytest.raises(InvalidArgument, match="chunk expected"):
            await rig.restore(with_end(rig.chunks, RestoreMessage()))
        staged = rig.engine.snapshot().restoring(rig.engine.tables.intact[TABLE].id)
        assert staged is not None
        assert staged.id != ID  # so an older version does not resume this restore either
        await rig.restore()
        rig.check_ttls()

    run(test)


def test_expirer_ignores_staged_keys_and_wakes_at_swap(tmp_path: Path) -> None:
    def look(expirer: Expirer, engine: Engine) -> None:
        assert expirer._look(asyncio.get_running_loop(), engine.time_ms())

    async def test() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"old"))
            expirer = engine.expirer
            await expirer.close()  # the test triggers each check itself
            part = Command.Restore(id=ID, previous=0, next=1)
            due = KeyValue(key=b"due", deadline_ms=1)
            await write(engine, Command(type=Command.PUT_BATCH, batch=[due], restore=part))
            look(expirer, engine)
            assert not expirer.decisions.tables
            swap = Command.Restore(id=ID, previous=1, next=1, incarnation=ID)
            await write(engine, Command(type=Command.DUMMY, restore=swap))
            assert pairs(engine) == {b"due": b""}
            expirer.look_soon()
            assert expirer._wanted.is_set()
            look(expirer, engine)
            assert expirer.decisions.tables

    asyncio.run(test())
