"""The driver: proposals and responses, recovery after a restart, and log compaction."""

import asyncio
import re
import shutil
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from regatta.base import limits
from regatta.base.errors import Internal, ResourceExhausted, StartError, Unavailable
from regatta.cluster.replica.driver import FutureRead
from regatta.cluster.replica.retention import LogBounds
from regatta.pb.mvcc_pb2 import Command, Compare, KeyValue, RequestOp, Txn
from regatta.raft import (
    ChangeKind,
    ConfChange,
    ConfState,
    Entry,
    EntryKind,
    HardState,
    decode_conf_state,
    encode_conf_change,
)
from regatta.storage import RaftLog, StateMachine
from regatta.storage._raftlog import GroupState
from regatta.storage.opening import open_stores
from regatta.tables.engine import META_GROUP, Engine
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.unit.cluster.replica.nodes import (
    NO_HISTORY,
    TABLE,
    engine_in,
    pairs,
    propose,
    put,
    write,
)
from tests.unit.storage.storage import GROUP, dump, running, settle


def numbered(start: int, stop: int) -> dict[bytes, bytes]:
    return {b"%06d" % i: b"value %d" % i for i in range(start, stop)}


async def write_numbered(directory: Path, start: int, stop: int) -> None:
    async with engine_in(directory, history=NO_HISTORY) as engine:
        await write(engine, *[put(*pair) for pair in numbered(start, stop).items()])


async def read_all(directory: Path) -> dict[bytes, bytes]:
    async with engine_in(directory) as engine:
        return pairs(engine)


def test_revisions_are_log_indexes_in_proposal_order(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            commands = [put(*pair) for pair in numbered(0, 1000).items()]
            # The first entry is the leader's own.
            assert await write(engine, *commands) == list(range(2, 1002))

    asyncio.run(run())


def test_acknowledged_write_is_readable_at_once(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            for i in range(50):
                await write(engine, put(b"key", b"%d" % i))
                assert pairs(engine) == {b"key": b"%d" % i}

    asyncio.run(run())


def test_concurrent_writes_share_batches(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            group = await engine.tables.for_write(TABLE)
            log, machine = engine._driver.storage.log, engine._driver.storage.machine
            log_batches, machine_batches = log.batches, machine.batches
            await asyncio.gather(*[propose(engine, group, put(b"%d" % i)) for i in range(5000)])
            # A batch collects writes for at most 20 ms, and the machine may be busy.
            assert log.batches - log_batches <= 50
            assert machine.batches - machine_batches <= 50

    asyncio.run(run())


def test_single_write_does_not_wait_for_others(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            log = engine._driver.storage.log
            await write(engine, put(b"first"))
            turns = log.batches
            for i in range(20):
                await write(engine, put(b"%d" % i))
            assert log.batches - turns == 20

    asyncio.run(run())


def test_full_backlog_rejects_writes_until_drained(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "queue_bytes_max", 200_000)  # one table may use half

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            group = await engine.tables.for_write(TABLE)
            waiting = []
            with pytest.raises(Unavailable) as caught:  # noqa: PT012
                for i in range(1000):
                    waiting.append(propose(engine, group, put(b"%d" % i, bytes(1000))))
            assert str(caught.value) == "system is too busy try again later"
            assert 90 <= len(waiting) < 100
            await asyncio.gather(*waiting)
            # A rejected write leaves no gap in the log.
            assert await write(engine, put(b"after")) == [len(waiting) + 2]

    asyncio.run(run())


def test_node_closes_without_any_writes(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path):
            pass

    for _ in range(2):
        asyncio.run(run())


def test_write_after_stop_is_rejected(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            group = await engine.tables.for_write(TABLE)
        with pytest.raises(Unavailable, match="the node is stopping"):
            propose(engine, group, put(b"key"))

    asyncio.run(run())


def test_close_finishes_proposed_writes(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            group = await engine.tables.for_write(TABLE)
            waiting = [propose(engine, group, put(b"%d" % i)) for i in range(1000)]
        assert all(future.done() and future.exception() is None for future in waiting)

    asyncio.run(run())
    assert len(asyncio.run(read_all(tmp_path))) == 1000


def test_cancelled_write_is_still_applied(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            group = await engine.tables.for_write(TABLE)
            propose(engine, group, put(b"abandoned")).cancel()
            await write(engine, put(b"after"))
            assert sorted(pairs(engine)) == [b"abandoned", b"after"]

    asyncio.run(run())


def test_failed_command_fails_only_its_proposer(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            group = await engine.tables.for_write(TABLE)
            first, bad, last = (propose(engine, group, put(key)) for key in (b"a", b"", b"b"))
            with pytest.raises(Internal, match="malformed key"):
                await bad
            assert ((await first).index, (await last).index) == (2, 4)

    asyncio.run(run())


# Restarts.


def test_restart_recovers_all_writes(tmp_path: Path) -> None:
    for start in range(0, 300, 100):
        asyncio.run(write_numbered(tmp_path, start, start + 100))
    assert asyncio.run(read_all(tmp_path)) == numbered(0, 300)


def content(data: dict[bytes, bytes], meta: dict[bytes, bytes]) -> list[dict[bytes, bytes]]:
    """Omit checksums, table ids, and applied indexes, which advance at each start.

    Table ids depend on the order in which groups are applied, which is not deterministic. Put
    notes are omitted too, because their records depend on the batches.
    """
    groups = {key: value[4:8] + value[32:] for key, value in meta.items() if key[:1] == b"g"}
    tables = {key: value for key, value in meta.items() if key[:1] == b"v"}
    # The table id is little-endian within a group's record.
    ids = {key[1:]: meta[key][24:32][::-1] for key in groups if meta[key][4]}
    assert tables == {b"v" + table: group for group, table in ids.items()}
    rest = {key: value for key, value in meta.items() if key not in tables and key[:1] != b"n"}
    return [{key[8:]: value[4:] for key, value in data.items()}, rest | groups]


def test_older_data_is_recovered_from_log(tmp_path: Path) -> None:
    asyncio.run(write_numbered(tmp_path, 0, 100))
    shutil.copytree(tmp_path / "data", tmp_path / "older")
    asyncio.run(write_numbered(tmp_path, 50, 3000))

    async def more() -> None:
        async with engine_in(tmp_path, history=NO_HISTORY) as engine:
            await write(engine, put(b"k"), table=b"a later table")
            await engine.empty_all_tables()
            await write(engine, *[put(*pair) for pair in numbered(7, 9).items()])

    asyncio.run(more())
    newest = content(*dump(tmp_path / "data"))
    shutil.rmtree(tmp_path / "data")
    (tmp_path / "older").rename(tmp_path / "data")

    async def replay() -> None:
        async with engine_in(tmp_path, history=NO_HISTORY) as engine:
            assert pairs(engine) == numbered(7, 9)
            assert pairs(engine, b"a later table") == {}
            await wait_until_async(lambda: engine.data.entry_count <= 2)

    asyncio.run(replay())
    assert content(*dump(tmp_path / "data")) == newest


@pytest.mark.long
@pytest.mark.usefixtures("small_journal")
def test_log_older_than_data_is_rejected(tmp_path: Path) -> None:
    asyncio.run(write_numbered(tmp_path, 0, 100))
    shutil.copytree(tmp_path / "log", tmp_path / "older")
    asyncio.run(write_numbered(tmp_path, 100, 200))
    shutil.rmtree(tmp_path / "log")
    (tmp_path / "older").rename(tmp_path / "log")
    done = run_engine(tmp_path)
    assert done == f"the log of group {META_GROUP} ends at entry 2, but 3 entries are applied\n"


# An engine that fails to start leaves its threads running, so it needs its own process.
RUN_ENGINE = """
import asyncio, sys
from pathlib import Path
from regatta.base.errors import StartError
from tests.unit.cluster.replica.nodes import engine_in
async def run():
    async with engine_in(Path(sys.argv[1]), node=int(sys.argv[2])):
        pass
try:
    asyncio.run(run())
except StartError as error:
    print(error)
"""


def run_engine(directory: Path, node: int = 1) -> str:
    command = [sys.executable, "-c", RUN_ENGINE, str(directory), str(node)]
    return subprocess.check_output(command, text=True, timeout=60)


# Compaction.


async def until_compacted(engine: Engine, index: int) -> int:
    """Return the compacted index once it has reached *index* and compaction is idle."""
    handler, log = engine._driver.handler, engine._driver.storage.log
    while True:
        compacted = log.states().get(GROUP, GroupState(0)).compacted_index
        is_under_way = compacted != handler.by_group[GROUP].log.compacted_index
        if compacted >= index and not (is_under_way or handler.compactor.is_busy):
            return compacted
        await asyncio.sleep(0.005)


few = LogBounds(kept_bytes=0)  # retain entries only by count


@pytest.mark.long
def test_node_continues_after_log_compaction(tmp_path: Path) -> None:
    kept = few.entries_kept

    async def run(start: int, stop: int) -> None:
        async with engine_in(tmp_path, log_bounds=few) as engine:
            await write(engine, *[put(*pair) for pair in numbered(start, stop).items()])
            log = engine._driver.storage.log
            compacted = await asyncio.wait_for(until_compacted(engine, stop - kept), TIMEOUT_S)
            last = log.last_index(GROUP)
            # The newest entry may have been applied after the others, and is then kept too.
            assert last - compacted in (kept, kept + 1)
            assert len(log.read(GROUP, compacted + 1, last + 1, 1 << 30)) == last - compacted
            with pytest.raises(StartError, match="is missing"):
                log.read(GROUP, compacted, last + 1, 1 << 30)
            assert pairs(engine) == numbered(0, stop)

    asyncio.run(run(0, few.entries_min))
    # The remaining entries count, so the next compaction comes earlier.
    asyncio.run(run(few.entries_min, few.entries_min + kept))
    assert len(asyncio.run(read_all(tmp_path))) == few.entries_min + kept


def test_newest_entries_are_retained_by_size(tmp_path: Path) -> None:
    entry_bytes, kept_bytes = 64 * limits.KIB, limits.MIB
    bounds = LogBounds(kept_bytes, entries_min=1, entries_kept=0)
    kept = kept_bytes // entry_bytes

    async def run() -> None:
        async with engine_in(tmp_path, log_bounds=bounds) as engine:
            for number in range(100):
                await write(engine, put(b"%d" % number, bytes(entry_bytes)))
            # One sixteenth more may be retained. The leader's initial entry is negligible.
            compacted = await asyncio.wait_for(until_compacted(engine, 101 - kept - 2), TIMEOUT_S)
            assert compacted <= 101 - kept
            assert len(pairs(engine)) == 100

    asyncio.run(run())
    assert len(asyncio.run(read_all(tmp_path))) == 100


def test_log_is_compacted_only_after_checkpoint(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "checkpoint_interval_s", 60.0)

    async def run() -> None:
        async with engine_in(tmp_path, log_bounds=LogBounds(0, 0, 20, 0)) as engine:
            await write(engine, put(b"first"))
            storage = engine._driver.storage
            # The first checkpoint is not delayed.
            await wait_until_async(lambda: storage.checkpointer.durable)
            await write(engine, *[put(*pair) for pair in numbered(0, 100).items()])
            await asyncio.sleep(0.2)
            assert storage.log.states()[GROUP].compacted_index == 0
            storage.checkpointer.ask(at_once=True)
            await asyncio.wait_for(until_compacted(engine, 100), TIMEOUT_S)

    asyncio.run(run())


def test_no_log_sweep_starts_while_previous_is_pending(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A full disk rejects writes many times a second, and may prevent checkpoints."""
    monkeypatch.setattr(limits, "checkpoint_interval_s", 60.0)
    monkeypatch.setattr(limits, "log_sweep_interval_s", 0.0)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            driver = engine._driver
            await write(engine, put(b"first"))
            # The first checkpoint is not delayed.
            await wait_until_async(lambda: driver.storage.checkpointer.durable)
            await write(engine, put(b"second"))
            driver.admission.disk_reserve.log.short = True
            waiting = driver.handler.compactor._compacting
            driver._make_space()
            swept = len(waiting)
            driver._make_space()
            assert len(waiting) == swept > 0

    asyncio.run(run())


def test_write_that_exceeds_the_journal_is_rejected(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(limits, "journal_bytes", 8 * limits.MIB)
    value = bytes(2 * limits.MIB)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            pairs = [KeyValue(key=b"%d" % number, value=value) for number in range(3)]
            with pytest.raises(ResourceExhausted, match="split the write"):
                await write(engine, Command(type=Command.PUT_BATCH, batch=pairs))
            assert await write(engine, Command(type=Command.PUT_BATCH, batch=pairs[:2]))

    asyncio.run(run())


def test_stall_requests_only_one_immediate_checkpoint(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Every finished checkpoint wakes the loop, which would request the next one."""
    asked: list[bool] = []

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            driver = engine._driver
            with monkeypatch.context() as patch:
                stalled = SimpleNamespace(stalled="No space left on device")
                patch.setattr(driver.storage, "log", stalled)
                checkpointer = driver.storage.checkpointer
                patch.setattr(checkpointer, "ask", lambda *, at_once: asked.append(at_once))
                for _ in range(3):
                    driver._note_stall()
            driver._note_stall()

    asyncio.run(run())
    assert asked == [True, False, False]


@pytest.mark.long
def test_short_log_is_not_compacted(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path, log_bounds=few) as engine:
            commands = [put(*pair) for pair in numbered(0, few.entries_min - 2).items()]
            await write(engine, *commands)

    asyncio.run(run())
    data, _ = dump(tmp_path / "log")
    assert len([key for key in data if int.from_bytes(key[:8], "big") == GROUP]) == 9999


@pytest.mark.long
def test_data_older_than_compacted_log_is_rejected(tmp_path: Path) -> None:
    asyncio.run(write_numbered(tmp_path, 0, 100))
    shutil.copytree(tmp_path / "data", tmp_path / "older")

    async def run() -> None:
        async with engine_in(tmp_path, log_bounds=few) as engine:
            await write(engine, *[put(*pair) for pair in numbered(0, 10_000).items()])
            await asyncio.wait_for(until_compacted(engine, 5000), TIMEOUT_S)

    asyncio.run(run())
    shutil.rmtree(tmp_path / "data")
    (tmp_path / "older").rename(tmp_path / "data")
    # A few more entries may have been compacted in the meantime.
    expected = rf"the log of group {GROUP} begins after entry 5\d\d\d, but only 101 entries"
    assert re.search(expected, run_engine(tmp_path))


def test_fully_compacted_log_accepts_writes(tmp_path: Path) -> None:
    async def run(start: int) -> list[int]:
        async with engine_in(tmp_path, log_bounds=LogBounds(0, 0, 10, 0)) as engine:
            indexes = await write(
                engine, *[put(*pair) for pair in numbered(start, start + 10).items()]
            )
            await asyncio.wait_for(until_compacted(engine, indexes[-1]), TIMEOUT_S)
            return indexes

    assert asyncio.run(run(0)) == list(range(2, 12))
    assert asyncio.run(run(10)) == list(range(13, 23))


def test_fully_compacted_logs_reopen_and_accept_writes(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, *[put(*pair) for pair in numbered(0, 100).items()])
            handler = engine._driver.handler
            for replica in handler.replicas:
                handler.compactor.compact(replica, replica.applied)
            await asyncio.wait_for(until_compacted(engine, 101), TIMEOUT_S)

    asyncio.run(run())
    data, _ = dump(tmp_path / "log")
    assert data == {}

    async def go_on() -> None:
        async with engine_in(tmp_path) as engine:
            assert pairs(engine) == numbered(0, 100)
            assert await write(engine, put(b"next")) == [103]

    asyncio.run(go_on())
    assert asyncio.run(read_all(tmp_path)) == numbered(0, 100) | {b"next": b"value"}


# Leadership.


def leaders_of(engine: Engine) -> dict[int, tuple[int, int]]:
    """Return group -> (term, leader)."""
    return {group.group: engine.leaders.get(group.group) for group in engine.snapshot().groups()}


def test_every_start_begins_new_term_in_every_group(tmp_path: Path) -> None:
    async def run() -> dict[int, tuple[int, int]]:
        async with engine_in(tmp_path) as engine:
            found = leaders_of(engine)
            await write(engine, put(b"key"))
            assert engine.leaders.get(GROUP)[1] == 1
            return found

    assert asyncio.run(run()) == {META_GROUP: (1, 1)}
    assert asyncio.run(run()) == {META_GROUP: (2, 1), GROUP: (2, 1)}
    assert asyncio.run(run()) == {META_GROUP: (3, 1), GROUP: (3, 1)}


def test_all_groups_share_two_syncs_at_startup(tmp_path: Path) -> None:
    async def run(table_count: int) -> int:
        async with engine_in(tmp_path) as engine:
            turns = engine._driver.storage.log.batches
            for i in range(table_count):
                await write(engine, put(b"key"), table=b"table %d" % i)
            return turns

    asyncio.run(run(30))
    # The votes, then the first entries of the new terms.
    assert asyncio.run(run(0)) == 2


def test_single_write_is_one_log_transaction(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"first"))
            log = engine._driver.storage.log
            for number in range(5):
                turns = log.batches
                await write(engine, put(b"%d" % number))
                # Nothing is written after the response either, such as the commit index.
                await asyncio.sleep(0.02)
                assert log.batches - turns == 1

    asyncio.run(run())


def test_commit_index_is_stored_with_next_write(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            indexes = [(await write(engine, put(b"key")))[0] for _ in range(3)]
            log = engine._driver.storage.log
            # The log's LMDB environment lags behind its journal.
            await wait_until_async(lambda: log.done >= log.queued)
            state = log.states()[GROUP]
            assert (state.term, state.vote, state.commit) == (1, 1, indexes[1])

    asyncio.run(run())


def test_proposals_wait_for_leader(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            creation = asyncio.ensure_future(engine.tables.for_write(TABLE))
            # Check on every loop iteration. An election takes more than one.
            while TABLE not in engine.tables:
                await asyncio.sleep(0)
            group = engine.tables.intact[TABLE]
            assert not group.leads
            first, second = propose(engine, group, put(b"a")), propose(engine, group, put(b"b"))
            assert [(await waiter).index for waiter in (first, second)] == [2, 3]
            assert await creation is group

    asyncio.run(run())


def test_membership_change_is_stored_with_data(tmp_path: Path) -> None:
    change = ConfChange(((ChangeKind.ADD_LEARNER_NODE, 2),))

    async def run(expected: ConfState) -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"before"))
            group = await engine.tables.for_write(TABLE)
            assert group.core.conf_state == expected
            if expected.learners:
                return
            group.core.propose_conf_change(change)
            assert await write(engine, put(b"after")) == [4]
            state = engine.snapshot().find(TABLE)
            assert state is not None
            assert decode_conf_state(state.membership) == ConfState(voters=(1,), learners=(2,))

    asyncio.run(run(ConfState(voters=(1,))))
    asyncio.run(run(ConfState(voters=(1,), learners=(2,))))


def append_to_log(directory: Path, entry: Entry, commit: int) -> None:
    """Append *entry* to the first table's log, and set its commit index to *commit*."""
    stores = open_stores(directory / "log", directory / "data")
    stores.close()
    with running(RaftLog, directory / "log") as log:
        state = log.states()[GROUP]
        part = log.group(GROUP, state)
        part.append([entry])
        part.set_hard_state(HardState(state.term, state.vote, commit))
        settle(log)


def test_committed_membership_change_is_applied_before_election(tmp_path: Path) -> None:
    asyncio.run(write_numbered(tmp_path, 0, 1))
    kind, data = encode_conf_change(ConfChange(((ChangeKind.ADD_LEARNER_NODE, 2),)))
    append_to_log(tmp_path, Entry(1, 3, kind, data), commit=3)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            group = await engine.tables.for_write(TABLE)
            assert group.core.conf_state == ConfState(voters=(1,), learners=(2,))
            assert await write(engine, put(b"after")) == [5]

    asyncio.run(run())


@pytest.mark.parametrize(
    ("kind", "data"),
    [
        (EntryKind.CONF_CHANGE_V2, b"\xff\xff"),
        encode_conf_change(ConfChange(((ChangeKind.REMOVE_NODE, 1),))),
    ],
    ids=["malformed", "removes the only voter"],
)
def test_invalid_membership_change_is_ignored(tmp_path: Path, kind: EntryKind, data: bytes) -> None:
    asyncio.run(write_numbered(tmp_path, 0, 1))
    append_to_log(tmp_path, Entry(1, 3, kind, data), commit=3)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            group = await engine.tables.for_write(TABLE)
            assert group.core.conf_state == ConfState(voters=(1,))
            assert await write(engine, put(b"after")) == [5]
            assert await write(engine, put(b"other"), table=b"other") == [2]

    asyncio.run(run())


@pytest.mark.long
def test_directories_of_another_node_are_rejected(tmp_path: Path) -> None:
    asyncio.run(write_numbered(tmp_path, 0, 1))
    expected = "these directories do not belong to node 2: their cluster's members are 1\n"
    assert run_engine(tmp_path, node=2) == expected


def test_writes_larger_than_apply_batch_are_applied(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "commit_batch_bytes_max", 10_000)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            large = [put(b"%d" % i, bytes(4000)) for i in range(50)]
            assert await write(engine, *large) == list(range(2, 52))
            assert len(pairs(engine)) == 50

    asyncio.run(run())
    assert len(asyncio.run(read_all(tmp_path))) == 50


def test_format_1_directory_is_upgraded(tmp_path: Path) -> None:
    """Format 1 has no memberships, uses term 1 throughout, and has only command entries."""
    stores = open_stores(tmp_path / "log", tmp_path / "data")
    for environment in (stores.log, stores.data):
        environment.write_meta({b"format": (1).to_bytes(4, "little")})
    stores.close()
    create = Command(kv=KeyValue(key=TABLE)).SerializeToString()
    logged = [Entry(1, i, data=put(b"%d" % i).SerializeToString()) for i in range(1, 11)]
    with running(RaftLog, tmp_path / "log") as log:
        for group, entries in ((META_GROUP, [Entry(1, 1, data=create)]), (GROUP, logged)):
            log.group(group).set_hard_state(HardState(1, 1, 0))
            log.group(group).append(entries)
        settle(log)
    with running(StateMachine, tmp_path / "data") as machine:
        machine.apply(META_GROUP, [Entry(1, 1, data=create)])
        settle(machine)
        machine.apply(GROUP, logged[:5])
        settle(machine)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            assert sorted(pairs(engine)) == sorted(b"%d" % i for i in range(1, 11))
            assert await write(engine, put(b"next")) == [12]
            assert leaders_of(engine) == {META_GROUP: (2, 1), GROUP: (2, 1)}

    asyncio.run(run())


# Fairness between tables.


@pytest.mark.long
def test_busy_table_does_not_block_another(tmp_path: Path) -> None:
    compare = Compare(key=b"k", range_end=b"l", value=b"x", result=Compare.NOT_EQUAL)
    one_put = RequestOp(request_put=RequestOp.Put(key=b"one", value=b"v"))
    slow = Command(type=Command.TXN, txn=Txn(compare=[compare], success=[one_put]))

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            pairs = [KeyValue(key=b"k%d" % i, value=b"v") for i in range(9_999)]
            await write(engine, Command(type=Command.PUT_BATCH, batch=pairs))
            await write(engine, put(b"made"), table=b"other")
            group = await engine.tables.for_write(TABLE)
            waiting = [propose(engine, group, slow) for _ in range(400)]
            await write(engine, put(b"key"), table=b"other")
            assert not all(one.done() for one in waiting)
            responses = await asyncio.gather(*waiting)
            assert [response.index for response in responses] == sorted(
                result.index for result in responses
            )

    asyncio.run(run())


def test_table_at_work_limit_leaves_capacity_for_others(tmp_path: Path) -> None:
    ranged = Command(type=Command.DELETE, kv=KeyValue(key=b"a"), range_end=b"b")

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"made"), table=b"other")
            group = await engine.tables.for_write(TABLE)
            waiting = []
            with pytest.raises(Unavailable, match="system is too busy"):  # noqa: PT012
                for _ in range(limits.queue_work_us_max):
                    waiting.append(propose(engine, group, ranged))
            assert len(waiting) == limits.queue_work_us_max // 1000 // 2
            await write(engine, put(b"key"), table=b"other")
            await asyncio.gather(*waiting)
            assert (group.backlog.count, group.backlog.bytes, group.backlog.work_us) == (0, 0, 0)
            await write(engine, ranged)

    asyncio.run(run())


def test_read_may_find_table_before_it_is_opened(tmp_path: Path) -> None:
    async def run() -> None:
        loop = asyncio.get_running_loop()
        early, late = loop.create_future(), loop.create_future()
        async with engine_in(tmp_path) as engine:
            first = await engine.tables.for_write(b"first")
            engine._driver.read_soon(first.id + 1, FutureRead(early))
            await asyncio.sleep(0.05)
            assert not early.done()
            second = await engine.tables.for_write(b"second")
            assert second.id == first.id + 1
            await early
            await engine.tables.delete(b"second")
            engine._driver.read_soon(second.id, FutureRead(late))
            with pytest.raises(Unavailable, match="the table was deleted"):
                await late

    asyncio.run(run())
