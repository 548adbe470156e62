"""Snapshot transfers between in-process nodes over unreliable connections."""

import asyncio
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.cluster.members import member_changes
from regatta.pb.peer_pb2 import ChunkResponse
from regatta.raft import MessageType
from regatta.tables.engine import Engine
from testing import virtual_time
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.neighbours import Neighbours
from tests.unit.cluster.replica.nodes import TABLE, pairs, put, write
from tests.unit.cluster.replica.wire import Ask, Wire


async def write_all(engine: Engine, first: int, end: int) -> None:
    await write(engine, *[put(b"%03d" % number) for number in range(first, end)])


def test_transfer_resumes_after_entries_were_held_too_long(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """On a large, busy table, restarting from the first key would never finish."""
    monkeypatch.setattr(limits, "transfer_hold_s_max", 0.3)
    monkeypatch.setattr(limits, "transfer_entries_bytes_max", 1)  # one entry per chunk

    async def run() -> None:
        nodes = Wire(tmp_path)
        await nodes.start(1, 2)
        await write_all(nodes.engines[1], 0, 5)

        async def respond(node: int, question: bytes, ask: Ask) -> bytes:
            if len(nodes.asked) == 1:
                found = await ask(node, question)
                await write_all(nodes.engines[1], 5, 10)
                await nodes.engines[2].catch_up(TABLE)
                return found
            if len(nodes.asked) == 4:
                await asyncio.sleep(1)
            return await ask(node, question)

        nodes.on_question = respond
        await nodes.engines[2].peers.fetch_snapshots(only=TABLE)
        assert [request.index for request in nodes.asked].count(0) == 1
        assert pairs(nodes.engines[2]) == pairs(nodes.engines[1])
        await nodes.close()

    virtual_time.run(run())


def test_invalid_chunks_are_retried_with_backoff(tmp_path: Path) -> None:
    async def run() -> None:
        nodes = Wire(tmp_path)
        await nodes.start(1, 2)
        await write_all(nodes.engines[1], 0, 1)
        await nodes.engines[2].catch_up(TABLE)

        async def respond(_node: int, _question: bytes, _ask: Ask) -> bytes:
            return ChunkResponse(chunk=b"of another version").SerializeToString()

        nodes.on_question = respond
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(nodes.engines[2].peers.fetch_snapshots(), 1)
        assert 3 <= len(nodes.asked) < 10
        nodes.on_question = None
        await nodes.engines[2].peers.fetch_snapshots()
        await nodes.close()

    virtual_time.run(run())


@pytest.mark.long
def test_all_nodes_see_snapshot_progress(tmp_path: Path) -> None:
    value, count = bytes(100_000), 120  # three chunks

    async def run() -> None:
        nodes = Wire(tmp_path)
        await nodes.start(1, 2)
        await write(nodes.engines[1], *[put(b"%03d" % number, value) for number in range(count)])
        await nodes.engines[2].catch_up(TABLE)
        is_reported = asyncio.Event()

        async def respond(node: int, question: bytes, ask: Ask) -> bytes:
            if len(nodes.asked) == 2:
                await is_reported.wait()
            return await ask(node, question)

        nodes.on_question = respond
        copying = asyncio.create_task(nodes.engines[2].peers.fetch_snapshots())
        await wait_until_async(lambda: nodes.engines[1].status.transferred_bytes(2)[0])
        copied, size = nodes.engines[1].status.transferred_bytes(2)
        assert (copied, size) == nodes.engines[2].status.transferred_bytes(2)
        assert 0.2 < copied / size < 0.5
        assert size > count * len(value)
        is_reported.set()
        await copying
        await wait_until_async(lambda: nodes.engines[1].status.transferred_bytes(2) == (0, 0))
        await nodes.close()

    virtual_time.run(run())


def test_unavailable_tables_do_not_block_other_transfers(tmp_path: Path) -> None:
    """Tables are unavailable while they are being restored, or if all replicas are damaged."""

    async def run() -> None:
        nodes = Wire(tmp_path)
        await nodes.start(1, 2)
        names = [b"bad %d" % number for number in range(limits.transfers_at_once_max)]
        for name in (*names, TABLE):
            await write(nodes.engines[1], put(b"key"), table=name)
            await nodes.engines[2].catch_up(name)

        async def respond(node: int, question: bytes, ask: Ask) -> bytes:
            if nodes.asked[-1].table in names:
                return ChunkResponse(problem="the table is being restored").SerializeToString()
            return await ask(node, question)

        nodes.on_question = respond
        copying = [
            asyncio.create_task(nodes.engines[2].peers.fetch_snapshots(only=name)) for name in names
        ]
        await wait_until_async(lambda: len(nodes.asked) >= 2 * len(names))
        await nodes.engines[2].peers.fetch_snapshots(only=TABLE)
        nodes.on_question = None
        await asyncio.gather(*copying)
        await nodes.close()

    virtual_time.run(run())


@pytest.mark.long
def test_new_member_is_probed_once_per_heartbeat_during_its_transfer(tmp_path: Path) -> None:
    async def run() -> None:
        nodes, resumed = Wire(tmp_path), asyncio.Event()
        await nodes.start(1, 2)
        await write_all(nodes.engines[1], 0, 5)

        async def respond(node: int, question: bytes, ask: Ask) -> bytes:
            await resumed.wait()
            return await ask(node, question)

        nodes.on_question = respond
        await nodes.engines[1].peers.reconciler.change(
            lambda members: member_changes.add(members, 3, "127.0.0.1:5012")
        )
        joining = asyncio.create_task(nodes.start(3))
        await wait_until_async(lambda: nodes.asked, "the transfer begins")
        nodes.sent.clear()
        await asyncio.sleep(1)
        assert 0 < nodes.sent[MessageType.APP] <= nodes.sent[MessageType.HEARTBEAT]
        resumed.set()
        await joining
        await nodes.engines[3].catch_up(TABLE)
        assert pairs(nodes.engines[3]) == pairs(nodes.engines[1])
        await nodes.close()

    virtual_time.run(run())


def test_snapshot_of_a_later_term_is_installed_once_that_term_is_known(tmp_path, monkeypatch):
    monkeypatch.setattr(limits, "transfer_hold_s_max", 0)

    async def run():
        nodes = Neighbours(tmp_path, (1, 2, 3))
        await nodes.start(1, 2, 3)
        await write_all(nodes.engines[1], 0, 1)
        for engine in nodes.engines.values():
            await engine.catch_up(TABLE)
        replicas = {node: engine.tables.intact[TABLE] for node, engine in nodes.engines.items()}
        leader = replicas[1].core.leader
        successor, late = sorted(replicas.keys() - {leader})
        nodes.deaf.add(late)
        nodes.engines[leader]._driver.transfer(replicas[leader], successor)
        await write_all(nodes.engines[successor], 1, 5)
        await nodes.engines[leader].catch_up(TABLE)
        assert replicas[late].core.leader == leader != replicas[leader].core.leader

        # Only the snapshot can bring the entries, as after a compaction.
        nodes.delays_s[MessageType.APP] = 60
        copying = asyncio.create_task(nodes.engines[late].peers.fetch_snapshots(only=TABLE))
        await asyncio.sleep(0.05)
        nodes.deaf.clear()
        await asyncio.wait_for(copying, 30)
        assert pairs(nodes.engines[late]) == pairs(nodes.engines[leader])
        await nodes.close()

    virtual_time.run(run())
