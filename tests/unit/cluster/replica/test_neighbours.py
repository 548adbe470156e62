"""Long-running behaviour of the nodes of an in-process cluster."""

import asyncio
import gc
from collections import Counter
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from regatta.base import clock, limits
from regatta.cluster.members import Reconciler, member_changes
from regatta.cluster.members.members_record import Record
from regatta.cluster.peer import identity
from regatta.cluster.replica import admission, opening
from regatta.cluster.replica.ticks import NODES as NODES_GROUP
from regatta.node.peer_addresses import addresses
from regatta.pb.members_pb2 import Member
from regatta.raft import DamagedLog, Message, MessageType
from regatta.tables.engine import Engine, Replica
from testing import virtual_time
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.fragile_core import FragileCore
from tests.unit.cluster.replica.neighbours import TICK_S, Neighbours, ids_of
from tests.unit.cluster.replica.nodes import TABLE, put, write

NODES = (1, 2, 3)
SILENCE_S = 0.5


def test_process_suspension_is_not_reported_as_disk_failure(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As in a virtual machine that was paused."""
    monkeypatch.setattr(limits, "log_stall_s_max", SILENCE_S)
    writing = SimpleNamespace(committed=1, queued=2, stalled=None)  # a sync that never finishes

    async def run() -> None:
        nodes = Neighbours(tmp_path, NODES)
        await nodes.start(1, 2)
        with monkeypatch.context() as patch:
            patch.setattr(nodes.engines[1]._driver.storage, "log", writing)
            await asyncio.sleep(0)
            virtual_time.advance(3 * SILENCE_S)
            await asyncio.sleep(SILENCE_S / 5)
            assert not nodes.failures
            await asyncio.sleep(3 * SILENCE_S)
            assert "the log disk has not responded" in nodes.failures[0]
        await nodes.close()

    virtual_time.run(run())


def test_time_with_full_disk_does_not_count_as_log_stall(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Space becomes available a moment before the write is retried."""
    monkeypatch.setattr(limits, "log_stall_s_max", SILENCE_S)
    writing = SimpleNamespace(committed=1, queued=2, stalled="No space left on device")

    async def run() -> None:
        nodes = Neighbours(tmp_path, NODES)
        await nodes.start(1, 2)
        driver = nodes.engines[1]._driver
        with monkeypatch.context() as patch:
            patch.setattr(driver.storage, "log", writing)
            with monkeypatch.context() as full:
                full.setattr(admission, "full_bytes", 1 << 62)
                await asyncio.sleep(3 * SILENCE_S)
                driver._check_log(space_s := clock.monotonic())
            driver._check_log(space_s + 0.9 * SILENCE_S)
            assert not nodes.failures
            driver._check_log(space_s + 1.1 * SILENCE_S)
            assert "the log disk has not responded" in nodes.failures[0]
        await nodes.close()

    virtual_time.run(run())


def test_invalid_announced_address_is_harmless(tmp_path: Path) -> None:
    """All nodes use the membership record, so an entry that breaks one would break them all."""

    def connect(record: Record) -> list[int]:
        for member in record.members.members:
            addresses(member, {})
        return ids_of(record)

    async def run() -> None:
        nodes = Neighbours(tmp_path, NODES)
        await nodes.start(*NODES)
        reconcilers = [
            engine.peers.reconciler
            for engine in nodes.engines.values()
            if engine.peers.reconciler is not None
        ]
        for reconciler in reconcilers:
            reconciler._connect = connect
            reconciler.announce(
                Member(id=2, address="nowhere", features=identity.features, name="strange")
            )

        def names(reconciler: Reconciler) -> list[str]:
            return [member.name for member in reconciler.record.members.members]

        await wait_until_async(
            lambda: all("strange" in names(reconciler) for reconciler in reconcilers)
        )
        await write(nodes.engines[1], put(b"key"), table=b"new")
        await nodes.close()

    virtual_time.run(run())


class Listening(Neighbours):
    """Counts each node's keepalives."""

    def __init__(self, root: Path) -> None:
        super().__init__(root, (1, 2))
        self.words: Counter[int] = Counter()

    def _carry(self, sender: Engine, group: int, message: Message) -> None:
        self.words[sender.node] += group == NODES_GROUP
        super()._carry(sender, group, message)


@pytest.mark.parametrize("method", ["tick", "transfer_leader"])
def test_ticks_continue_when_one_group_has_damaged_log(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, method: str
) -> None:
    monkeypatch.setattr(opening, "Core", FragileCore)

    async def run() -> None:
        nodes = Listening(tmp_path)
        await nodes.start(1, 2)
        engine = nodes.engines[1]
        await write(engine, put(b"key"))
        table = await engine.tables.for_write(TABLE)
        while not table.leads:
            engine.peers.transfer(1, TABLE)
            await asyncio.sleep(TICK_S)
        FragileCore.failures[id(table.core)] = method, DamagedLog("has no entry 3")
        await write(engine, put(b"key"), table=b"other")
        await engine.hand_over()
        said = nodes.words[1]
        await wait_until_async(lambda: nodes.words[1] >= said + 10)
        assert "has no entry 3" in table.failure
        await nodes.close()

    virtual_time.run(run())


@pytest.mark.long
def test_failed_membership_change_is_retried(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(opening, "Core", FragileCore)

    async def run() -> None:
        nodes = Neighbours(tmp_path, NODES)
        await nodes.start(*NODES)
        engine = nodes.engines[1]
        assert engine.peers.reconciler is not None
        await write(engine, put(b"key"))
        for other in nodes.engines.values():
            core = (await other.tables.for_write(TABLE)).core
            FragileCore.failures[id(core)] = "propose_conf_change", RuntimeError("injected bug")
        await wait_until_async(lambda: engine.peers.reconciler.record.index)
        await engine.peers.reconciler.change(partial(member_changes.remove, node=3))
        await wait_until_async(lambda: len(engine.peers.reconciler.members) <= 2)
        assert (await engine.tables.for_write(TABLE)).core.conf_state.voters == (1, 2)
        await nodes.close()

    virtual_time.run(run())


async def make_and_delete(engine: Engine, name: bytes) -> None:
    await write(engine, put(b"key"), table=name)
    await engine.tables.delete(name)


def deleted_replicas() -> set[Replica]:
    gc.collect()
    return {
        get_object
        for get_object in gc.get_objects()
        if isinstance(get_object, Replica) and get_object.is_deleted
    }


@pytest.mark.long
def test_deleted_tables_leave_nothing_in_memory(tmp_path: Path) -> None:
    earlier = deleted_replicas()  # of other tests in this process

    async def run() -> None:
        nodes = Neighbours(tmp_path, NODES)
        await nodes.start(*NODES)
        for turn in range(5):
            names = [b"%d-%d" % (turn, number) for number in range(20)]
            await asyncio.gather(*[make_and_delete(nodes.engines[1], name) for name in names])
        await asyncio.sleep(10)
        assert deleted_replicas() <= earlier
        await nodes.close()

    virtual_time.run(run())


def test_tables_that_come_and_go_are_not_exempt_from_garbage_collection(tmp_path, monkeypatch):
    async def run():
        nodes = Neighbours(tmp_path, (1,))
        await nodes.start(1)
        await write(nodes.engines[1], put(b"key"))
        await make_and_delete(nodes.engines[1], b"first")
        frozen_count = gc.get_freeze_count()
        for number in range(20):
            await make_and_delete(nodes.engines[1], b"%d" % number)
        assert gc.get_freeze_count() <= frozen_count
        await nodes.close()

    monkeypatch.setattr(limits, "tables_frozen_together", 2)
    virtual_time.run(run())


@pytest.mark.long
def test_distant_nodes_serve_linearizable_reads_of_sleeping_table(
    tmp_path: Path,
) -> None:
    async def run() -> None:
        nodes = Neighbours(tmp_path, NODES)
        nodes.delays_s = dict.fromkeys(MessageType, 3 * TICK_S)  # as between continents
        await nodes.start(*NODES)
        await write(nodes.engines[1], put(b"key"))
        replicas = [await engine.tables.for_write(TABLE) for engine in nodes.engines.values()]
        term = replicas[0].core.term
        for number in range(60):
            engine, replica = nodes.engines[1 + number % 3], replicas[number % 3]
            await engine._driver.wait_until_latest(replica)
            await asyncio.sleep(number % 9 * TICK_S)
        assert [replica.core.term for replica in replicas] == [term] * 3
        assert not any(other.reads.repeated_count for other in replicas if other.reads is not None)
        await nodes.close()

    virtual_time.run(run())
