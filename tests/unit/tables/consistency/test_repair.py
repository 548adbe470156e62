"""In-process nodes repair a replica, and never take a snapshot from one that is wrong."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.errors import (
    DataLoss,
    FailedPrecondition,
    NotFound,
    Outcome,
    Reason,
    ResourceExhausted,
    Unavailable,
)
from regatta.cluster.members import member_changes
from regatta.cluster.replica.opening import nodes_in
from regatta.pb.peer_pb2 import ChunkRequest, ChunkResponse, RepairQuery, RepairState
from regatta.storage._snapshot_transfer import stored_transfers
from regatta.tables.consistency.agreement import Agreement
from regatta.tables.consistency.suspects import ComparedRange, PartDigest
from regatta.tables.engine.repair_calls import Repairs
from testing import virtual_time
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.neighbours import TICK_S, Neighbours
from tests.unit.cluster.replica.nodes import TABLE, pairs, put, write
from tests.unit.storage.storage import tamper
from tests.unit.tables.backups.streams import backup, begin_restore

RIGHT, WRONG = b"0123456789", b"0123456780"
PAIRS = {b"%03d" % number: RIGHT for number in range(200)}


class Cluster(Neighbours):
    """Nodes that compare their replicas only for a repair."""

    def __init__(self, root: Path, nodes: Sequence[int]) -> None:
        super().__init__(root, nodes)
        self.asked: list[int] = []  # the nodes that were asked for a chunk
        self.refusing: set[int] = set()  # the nodes that send no chunk
        self.older: set[int] = set()  # the nodes that do not know repairs
        self.on_chunk: Callable[[], object] = bool

    async def _ask(self, node: int, question: bytes) -> bytes:
        request = ChunkRequest.FromString(question)
        if node in self.older:
            request.ClearField("repair")
        if request.table:
            self.asked.append(node)
            if node in self.refusing:
                raise ConnectionError("connection refused")
        response = await super()._ask(node, request.SerializeToString())
        if ChunkResponse.FromString(response).chunk:
            self.on_chunk()
        return response

    def repairs(self, node: int) -> Repairs:
        repairs = self.engines[node].peers.repairs
        assert repairs is not None
        return repairs

    async def repair(self, node: int, table: bytes = TABLE) -> tuple[bool, list[int]]:
        """Repair a replica through node 1."""
        result = await self.repairs(1).run(node, table, "")
        return result.is_replaced, list(result.equal_to)

    def spoil(self, node: int, key: bytes = b"100", value: bytes = WRONG) -> None:
        tamper(self._root / f"{node}/state-machine-1-{node}", key, RIGHT, value)

    async def make_leader(self, node: int) -> None:
        while not self.engines[node].tables.intact[TABLE].leads:
            self.engines[node].peers.transfer(node, TABLE)
            await asyncio.sleep(TICK_S)

    def reporting(self) -> list[int]:
        """Return the nodes that report their own replica."""
        return [node for node, engine in self.engines.items() if engine.peers.comparer.differences]

    def wrong(self) -> list[int]:
        return [node for node, engine in self.engines.items() if pairs(engine) != PAIRS]


@pytest.fixture(autouse=True)
def short(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "compared_part_bytes", 4000)  # the table has 15,400 bytes
    monkeypatch.setattr(limits, "compare_wait_s", 0.5)
    monkeypatch.setattr(limits, "repair_stall_s_max", 3.0)


def run(root: Path, work: Callable[[Cluster], Awaitable[None]], count: int = 3) -> None:
    async def all_of_it() -> None:
        ids = range(1, count + 1)
        nodes = Cluster(root, ids)
        await nodes.start(*ids)
        await write(nodes.engines[1], *[put(key, value) for key, value in PAIRS.items()])
        for engine in nodes.engines.values():
            engine.peers.comparer.begin(0)
            await engine.catch_up(TABLE)
        try:
            await work(nodes)
        finally:
            await nodes.close()
        assert nodes.failures == []

    virtual_time.run(all_of_it())


@pytest.mark.parametrize("key", [b"000", b"199"])
def test_leader_is_repaired_and_its_report_stays_cleared(tmp_path: Path, key: bytes) -> None:
    async def work(nodes: Cluster) -> None:
        await nodes.make_leader(2)
        nodes.spoil(2, key)
        assert await nodes.repair(2) == (True, [1, 3])
        assert (nodes.wrong(), nodes.reporting()) == ([], [])
        await asyncio.sleep(2 * limits.compare_wait_s)  # the earlier parts are evaluated again
        assert nodes.reporting() == []
        nodes.asked.clear()
        assert await nodes.repair(3) == (False, [1, 2])
        assert nodes.asked == []

    run(tmp_path, work)


@pytest.mark.long
def test_every_retry_asks_only_the_majority(tmp_path: Path) -> None:
    async def work(nodes: Cluster) -> None:
        await nodes.make_leader(1)
        nodes.spoil(1, b"000")
        nodes.spoil(2, b"199")
        nodes.refusing = {3, 4, 5}
        with pytest.raises(Unavailable, match="from nodes 3, 4, 5 has stalled") as caught:
            await nodes.repair(2)
        assert caught.value.outcome is Outcome.NOT_APPLIED
        assert "connection refused" in str(caught.value)
        assert (set(nodes.asked), nodes.wrong()) == ({3, 4, 5}, [1, 2])
        nodes.refusing = {3, 4}
        assert await nodes.repair(2) == (True, [3, 4, 5])
        assert (set(nodes.asked), nodes.wrong(), nodes.reporting()) == ({3, 4, 5}, [1], [1])

    run(tmp_path, work, 5)


@pytest.mark.long
def test_nothing_is_replaced_unless_the_node_is_outvoted(tmp_path: Path) -> None:
    async def work(nodes: Cluster) -> None:
        nodes.spoil(3, b"000")
        with pytest.raises(FailedPrecondition, match="members repair 3 table") as caught:
            await nodes.repair(2)
        assert caught.value.reason == Reason.OTHER_REPLICA_DIFFERS
        assert caught.value.metadata == {"node": "3"}
        nodes.spoil(2, b"199")  # each part has a majority, but the table has none
        for node in (1, 2, 3):
            with pytest.raises(FailedPrecondition) as caught:
                await nodes.repair(node)
            assert caught.value.reason == Reason.NO_MAJORITY
        with pytest.raises(NotFound):
            await nodes.repair(2, b"missing")
        assert (nodes.asked, nodes.wrong()) == ([], [2, 3])

    run(tmp_path, work)


@pytest.mark.long
def test_damaged_replica_is_repaired(tmp_path: Path) -> None:
    async def work(nodes: Cluster) -> None:
        engine = nodes.engines[2]
        with engine.snapshot() as snapshot:
            state = snapshot.find(TABLE)
        assert state is not None
        engine.data.damage.add(state.table_id, state.table_id)
        assert await nodes.repair(2) == (True, [1, 3])
        assert (nodes.wrong(), nodes.reporting(), engine.tables.damaged) == ([], [], {})

    run(tmp_path, work)


@pytest.mark.long
def test_repair_waits_for_the_transfer_of_a_damaged_replica(tmp_path: Path) -> None:
    async def work(nodes: Cluster) -> None:
        engine = nodes.engines[2]
        with engine.snapshot() as snapshot:
            state = snapshot.find(TABLE)
        assert state is not None
        nodes.refusing = {1, 3}
        engine.data.damage.add(state.table_id, state.table_id)
        engine.tables.find_damaged()
        await wait_until_async(lambda: nodes.asked)
        with pytest.raises(Unavailable, match="already waiting for a snapshot"):
            await nodes.repair(2)
        nodes.refusing = set()
        assert (await nodes.repair(2))[1] == [1, 3]
        assert (nodes.wrong(), engine.tables.damaged) == ([], {})

    run(tmp_path, work)


@pytest.mark.long
def test_repair_is_refused_during_a_restore(tmp_path: Path) -> None:
    async def work(nodes: Cluster) -> None:
        nodes.spoil(2)
        await begin_restore(nodes.engines[1], await backup(nodes.engines[1]))
        with pytest.raises(FailedPrecondition, match="--give-up") as caught:
            await nodes.repair(2)
        assert caught.value.reason == Reason.OPERATION_IN_PROGRESS
        assert nodes.asked == []

    run(tmp_path, work)


@pytest.mark.long
def test_repair_frees_the_chunks_of_an_interrupted_transfer(tmp_path: Path) -> None:
    async def work(nodes: Cluster) -> None:
        engine = nodes.engines[2]
        fetcher, replica = engine.peers.fetcher, engine.tables.intact[TABLE]
        request = ChunkRequest(group=replica.id, table=TABLE, reads_table_meta=True)
        await fetcher._add(replica, await nodes.engines[1].peers.sender.make(request))
        assert stored_transfers(engine.data)
        assert await nodes.repair(2) == (False, [1, 3])
        await wait_until_async(lambda: not stored_transfers(engine.data))

    run(tmp_path, work)


@pytest.mark.long
def test_stopped_replica_is_refused_with_a_remedy(tmp_path: Path) -> None:
    async def work(nodes: Cluster) -> None:
        nodes.engines[2].tables.intact[TABLE].failure = "it has stopped"
        with pytest.raises(FailedPrecondition, match="restart the node") as caught:
            await nodes.repair(2)
        assert caught.value.reason == Reason.REPLICA_FAILED

    run(tmp_path, work)


@pytest.mark.long
def test_older_node_is_a_source_but_cannot_be_repaired(tmp_path: Path) -> None:
    async def work(nodes: Cluster) -> None:
        nodes.older = {3}
        nodes.spoil(2)
        with pytest.raises(FailedPrecondition, match="upgrade it first") as caught:
            await nodes.repair(3)
        assert caught.value.reason == Reason.UPGRADE_REQUIRED
        nodes.refusing = {1}
        assert await nodes.repair(2) == (True, [1, 3])

    run(tmp_path, work)


@pytest.mark.long
@pytest.mark.parametrize("lost", [{1}, {1, 3}])
def test_sources_that_stop_comparing_do_not_blame_the_disk(tmp_path: Path, lost: set[int]) -> None:
    async def work(nodes: Cluster) -> None:
        await nodes.make_leader(2)
        nodes.spoil(2)
        nodes.on_chunk = lambda: nodes.deaf.update(lost)
        if lost == {1}:
            assert await nodes.repair(2) == (True, [3])
        else:
            with pytest.raises(FailedPrecondition, match="no majority has confirmed") as caught:
                await nodes.repair(2)
            assert caught.value.outcome is Outcome.APPLIED
        assert nodes.wrong() == []

    run(tmp_path, work)


@pytest.mark.long
def test_replica_that_differs_again_blames_the_disk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def work(nodes: Cluster) -> None:
        nodes.spoil(2)
        monkeypatch.setattr(nodes.engines[2].tables, "recheck", lambda _: nodes.spoil(2, b"150"))
        with pytest.raises(DataLoss, match="its disk may be at fault"):
            await nodes.repair(2)

    run(tmp_path, work)


@pytest.mark.long
def test_repair_outlives_its_request_and_is_joined_by_the_next(tmp_path: Path) -> None:
    async def work(nodes: Cluster) -> None:
        nodes.spoil(2)
        nodes.refusing = {1, 3}
        first = asyncio.create_task(nodes.repair(2))
        await wait_until_async(lambda: nodes.asked)
        first.cancel()
        second = asyncio.create_task(nodes.repair(2))
        await asyncio.sleep(TICK_S)
        nodes.refusing = set()
        assert await second == (True, [1, 3])
        unknown = nodes.repairs(2).respond(RepairQuery(table=TABLE, id=b"before a restart"))
        assert unknown.failure.outcome == Outcome.UNKNOWN

    run(tmp_path, work)


@pytest.mark.long
def test_replica_that_is_known_to_differ_sends_no_snapshot(tmp_path: Path) -> None:
    async def work(nodes: Cluster) -> None:
        await nodes.make_leader(3)
        nodes.spoil(3)
        with pytest.raises(FailedPrecondition):
            await nodes.repair(2)
        await wait_until_async(lambda: nodes.reporting() == [3])
        await nodes.engines[2].peers.fetch_snapshots(only=TABLE)
        assert (nodes.asked[0], nodes.wrong()) == (3, [3])

    run(tmp_path, work)


@pytest.mark.long
def test_replica_that_differs_is_a_source_if_no_other_is_left(tmp_path: Path) -> None:
    async def work(nodes: Cluster) -> None:
        nodes.spoil(3)
        with pytest.raises(FailedPrecondition):
            await nodes.repair(2)
        await wait_until_async(lambda: nodes.reporting() == [3])
        reconciler = nodes.engines[2].peers.reconciler
        assert reconciler is not None
        await reconciler.change(partial(member_changes.remove, node=1))
        replica = nodes.engines[3].tables.intact[TABLE]
        await wait_until_async(lambda: 1 not in nodes_in(replica.core.conf_state))
        nodes.refusing = {1}
        await nodes.engines[2].peers.fetch_snapshots(only=TABLE)
        assert nodes.wrong() == [2, 3]

    run(tmp_path, work)


def test_running_and_ended_repairs_are_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "repair_results_max", 2)

    async def work() -> None:
        may_end = asyncio.Event()

        async def repair(_table: bytes, _client: str) -> RepairState.Result:
            await may_end.wait()
            return RepairState.Result()

        async def ask(_node: int, _request: bytes) -> bytes:
            raise ConnectionError

        repairs = Repairs(1, repair, ask, bool)
        queries = [RepairQuery(table=b"%d" % n) for n in range(limits.repairs_at_once_max)]
        for query in queries:
            query.id = repairs.respond(query).id
        with pytest.raises(ResourceExhausted):
            await repairs.run(1, b"one more", "")
        may_end.set()
        await asyncio.sleep(1)
        assert sum(repairs.respond(query).HasField("result") for query in queries) == 2

    virtual_time.run(work())


@pytest.mark.parametrize(
    ("digests", "equal"),
    [
        ({1: 5, 2: 5, 3: 9, 4: 5}, {1, 2, 4}),
        ({1: 5, 2: 7, 3: 9, 4: 5}, set()),  # a learner has no vote
        ({1: 0, 2: 0, 3: 9, 4: 9}, set()),  # damaged replicas do not agree
        ({1: 5, 4: 5}, set()),
    ],
)
def test_only_a_majority_of_all_voters_agrees(digests: dict[int, int], equal: set[int]) -> None:
    agreement = Agreement({1, 2, 3, 4})
    found = {node: PartDigest(digest, b"") for node, digest in digests.items()}
    agreement.add(ComparedRange(1, b"", (1, 2, 3), found))
    assert agreement.equal == equal


@pytest.mark.parametrize(
    ("digests", "equal"),
    [({1: 5, 2: 9}, set()), ({1: 5}, set()), ({1: 5, 2: 9, 3: 5}, {1, 3})],
)
def test_single_voter_is_no_majority(digests: dict[int, int], equal: set[int]) -> None:
    agreement = Agreement({1, 2, 3})
    found = {node: PartDigest(digest, b"") for node, digest in digests.items()}
    agreement.add(ComparedRange(1, b"", (1,), found))
    assert agreement.equal == equal
