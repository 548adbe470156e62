"""In-process nodes compare their replicas of tables."""

import asyncio
import logging
from collections.abc import Callable
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.pb.mvcc_pb2 import Command
from regatta.tables.consistency.comparer import read_part
from regatta.tables.consistency.suspects import ComparedRange, PartDigest
from regatta.tables.engine import Engine
from testing import virtual_time
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.neighbours import TICK_S, Neighbours
from tests.unit.cluster.replica.nodes import TABLE, put, write
from tests.unit.storage.storage import tamper

DIFFERS = "differs from that of nodes 1, 2: repair it with `regatta members repair 3 table`"
INTERVAL_S = 0.05


@pytest.fixture(autouse=True)
def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "compare_pause_s", 0.01)
    monkeypatch.setattr(limits, "compare_wait_s", 0.5)


async def wait_for_comparisons(*engines: Engine, count: int = 4) -> None:
    """Wait until each engine has read *count* more parts."""
    wanted = {engine: engine.peers.comparer.compared_count + count for engine in engines}
    await wait_until_async(
        lambda: all(e.peers.comparer.compared_count >= n for e, n in wanted.items())
    )


def run(root: Path, work: Callable[[Neighbours, list[Engine]], object], *silent: int) -> None:
    """Run *work* on three nodes. Like older versions, the *silent* nodes ignore comparisons."""

    async def all_of_it() -> None:
        nodes = Neighbours(root, (1, 2, 3))
        await nodes.start(1, 2, 3)
        for node, engine in nodes.engines.items():
            if node not in silent:
                engine.peers.comparer.begin(INTERVAL_S)
        engines = [nodes.engines[node] for node in (1, 2, 3)]
        await write(engines[0], *[put(b"%03d" % n, b"0123456789") for n in range(200)])
        await work(nodes, engines)  # type: ignore[misc]
        await nodes.close()

    virtual_time.run(all_of_it())


def reasons(engines: list[Engine]) -> list[list[str]]:
    return [list(engine.peers.comparer.differences.values()) for engine in engines]


@pytest.mark.long
def test_difference_in_any_part_is_detected_and_cleared_after_repair(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(limits, "compared_part_bytes", 2000)  # the table has 15,400 bytes

    async def work(nodes: Neighbours, engines: list[Engine]) -> None:
        for number in range(6):  # each is due again before the large table's round ends
            await write(engines[0], put(b"key"), table=b"small %d" % number)
        await wait_for_comparisons(*engines)
        assert reasons(engines) == [[], [], []]
        for key in (b"000", b"100", b"199"):
            tamper(tmp_path / "3/state-machine-1-3", key, b"0123456789", b"0123456780")
            await wait_until_async(lambda: engines[2].peers.comparer.differences)
            assert reasons(engines) == [[], [], [f"the replica {DIFFERS}"]]
            tamper(tmp_path / "3/state-machine-1-3", key, b"0123456780", b"0123456789")
            await wait_until_async(lambda: not engines[2].peers.comparer.differences)

    with caplog.at_level(logging.ERROR, "regatta.copies"):
        run(tmp_path, work)
    lines = [record.getMessage() for record in caplog.records]
    assert len(lines) >= 9  # three nodes each log three differences
    assert all(line.startswith("replicas of table table differ") for line in lines)
    assert lines[0].endswith(f"the data of node 3 {DIFFERS}")


@pytest.mark.long
def test_older_nodes_are_left_out_of_comparison(tmp_path: Path) -> None:
    async def work(nodes: Neighbours, engines: list[Engine]) -> None:
        table = await engines[0].tables.for_write(TABLE)
        while not table.leads:
            for engine in engines:
                engine.peers.transfer(1, TABLE)
            await asyncio.sleep(TICK_S)
        await wait_for_comparisons(*engines[:2])
        tamper(tmp_path / "2/state-machine-1-2", b"100", b"0123456789", b"0123456780")
        await wait_until_async(lambda: all(reasons(engines)[:2]))
        assert reasons(engines)[0] == ["the replica differs from that of node 2"]
        assert engines[2].peers.comparer.compared_count == 0
        # All nodes still replicate the same log.
        (index,) = await write(engines[2], put(b"last"))
        await engines[0].wait_for_revision(TABLE, index)

    run(tmp_path, work, 3)


@pytest.mark.long
def test_sleeping_table_sleeps_again_after_comparison(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "compare_pause_s", 2.0)

    async def work(nodes: Neighbours, engines: list[Engine]) -> None:
        tables = [await engine.tables.for_write(TABLE) for engine in engines]
        for _ in range(2):
            await wait_for_comparisons(*engines, count=1)
            await wait_until_async(lambda: all(table.is_asleep for table in tables))

    run(tmp_path, work)


@pytest.mark.long
def test_invalid_comparison_entries_are_ignored(tmp_path: Path) -> None:
    """It does not matter which node proposed them."""
    malformed = Command(type=Command.DUMMY).SerializeToString() + b"\xd2\x06\x02\x0a\x7f"
    strange = [
        Command.Comparison(behind=b"k" * 2000, size=1),
        Command.Comparison(size=1 << 63),
        Command.Comparison(index=1 << 63, node=1, digest=5),
    ]

    async def work(nodes: Neighbours, engines: list[Engine]) -> None:
        table = await engines[0].tables.for_write(TABLE)
        await engines[0].propose(table, malformed, adds_data=False)
        await write(engines[0], *[Command(type=Command.DUMMY, comparison=one) for one in strange])
        # Digests from nodes that are not members are ignored.
        (index,) = await write(
            engines[0], Command(type=Command.DUMMY, comparison=Command.Comparison(size=1))
        )
        said = [Command.Comparison(index=index, node=n, digest=5) for n in range(4, 20)]
        await write(engines[0], *[Command(type=Command.DUMMY, comparison=one) for one in said])
        await wait_for_comparisons(*engines)
        assert reasons(engines) == [[], [], []]
        assert nodes.failures == []

    run(tmp_path, work)


def test_damaged_replica_has_zero_digest(tmp_path: Path) -> None:
    async def work(nodes: Neighbours, engines: list[Engine]) -> None:
        group = (await engines[0].tables.for_write(TABLE)).id
        with engines[0].snapshot() as snapshot:
            index = snapshot.groups()[1].applied_index
        whole = read_part(engines[0].snapshot(), group, ComparedRange(index, b"", (1, 2)), 1 << 20)
        assert whole is not None
        assert whole.digest
        assert (
            read_part(engines[0].snapshot(), group, ComparedRange(index - 1, b"", (1, 2)), 1 << 20)
            is None
        )
        engines[0].data.damage.add(0, 1 << 62)
        assert read_part(
            engines[0].snapshot(), group, ComparedRange(index, b"", (1, 2)), 1 << 20
        ) == PartDigest(0, b"")

    run(tmp_path, work, 1, 2, 3)


def test_digest_includes_kafka_positions(tmp_path: Path) -> None:
    def source(end: int) -> Command:
        return Command(type=Command.DUMMY, source=Command.Source(topic="t", next=end))

    async def digest_of(root: Path, end: int) -> int:
        nodes = Neighbours(root, (1,))
        await nodes.start(1)
        engine = nodes.engines[1]
        (index,) = await write(engine, source(end))
        group = (await engine.tables.for_write(TABLE)).id
        found = read_part(engine.snapshot(), group, ComparedRange(index, b"", (1, 2)), 1 << 20)
        await nodes.close()
        assert found is not None
        return found.digest

    one, same, other = (
        virtual_time.run(digest_of(tmp_path / name, end))
        for name, end in (("1", 5), ("2", 5), ("3", 6))
    )
    assert one == same != other
