"""Leadership is transferred only to nodes that can lead."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from regatta.cluster.replica.conditions import Conditions
from regatta.cluster.replica.leadership_transfer import LeadershipTransfer
from regatta.pb.peer_pb2 import Condition
from regatta.raft import Message, MessageType, ProgressState
from regatta.tables.engine import Engine
from testing import virtual_time
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.neighbours import Neighbours
from tests.unit.cluster.replica.nodes import TABLE, propose, put, write

LAST = 9  # the leader's last index


class Group:
    """A fake group led by node 1 that records transfer targets."""

    id, leads, is_alone, failure = 10001, True, False, ""
    last_index, election_elapsed = LAST, 9

    def __init__(self) -> None:
        self.core = self
        self.progress = {node: progress(node) for node in (1, 2, 3)}
        self.asked: list[int] = []

    def status(self) -> "Group":
        return self

    def transfer_leader(self, node: int) -> None:
        self.asked.append(node)


def progress(node: int, **changed: object) -> Any:
    """Return the progress of an up-to-date member, with *changed* fields overridden."""
    usual = {"match": LAST, "next": LAST + 1, "state": ProgressState.REPLICATE}
    others = {"recently_active": True, "is_learner": False}
    return SimpleNamespace(node=node, **{**usual, **others, **changed})


def heard(**said: Condition) -> Conditions:
    """Return node 1's view when nodes 2 and 3 are up and have reported *said*."""
    conditions = Conditions(1, lambda node: node in (2, 3))
    conditions.set_nodes([2, 3, 4])
    for name, one in said.items():
        word = Message(MessageType.HEARTBEAT, to=1, sender=int(name[-1]))
        word.context = one.SerializeToString()
        conditions.update(word)
    return conditions


def test_briefly_silent_node_still_counts_as_serving() -> None:
    conditions = Conditions(1, lambda _, elections=1: elections > 1)
    conditions.set_nodes([2])
    assert not conditions.serves(2)
    word = Message(MessageType.HEARTBEAT, to=1, sender=2)
    word.context = Condition(serves=True).SerializeToString()
    conditions.update(word)
    assert conditions.serves(2)
    assert conditions.obstacle(2) == "it is unreachable"


@pytest.mark.parametrize(
    ("condition", "changed", "obstacle"),
    [
        (Condition(trouble="its disk is full"), {}, "its disk is full"),
        (Condition(unheard=[1]), {}, "node 1 cannot connect to it"),
        (Condition(unheard=[1, 2]), {}, "nodes 1, 2 cannot connect to it"),
        (Condition(behind=[Group.id]), {}, ""),
        (Condition(), {"match": 5, "next": 6, "state": ProgressState.SNAPSHOT}, ""),
        (Condition(), {"match": 5, "next": 6}, ""),
        (Condition(), {"match": 5, "state": ProgressState.PROBE}, ""),
        (Condition(), {"recently_active": False}, ""),
        (Condition(), {"is_learner": True}, ""),
    ],
    ids=str,
)
def test_no_transfer_to_node_that_cannot_lead(
    condition: Condition, changed: dict[str, object], obstacle: str
) -> None:
    conditions, group = heard(node3=condition), Group()
    group.progress[3] = progress(3, **changed)
    leadership_transfer = LeadershipTransfer(1, conditions)
    assert conditions.obstacle(3) == obstacle
    assert not leadership_transfer.transfer(group, 3)  # type: ignore[arg-type]
    assert leadership_transfer.hand_over(group)  # type: ignore[arg-type]
    assert not leadership_transfer.hand_over(group, avoid=[2], only_ready=True)  # type: ignore[arg-type]
    assert group.asked == [2]


@pytest.mark.parametrize(
    ("condition", "changed"),
    [
        (Condition(), {}),  # as reported by an older version
        (Condition(unheard=[4]), {}),  # no node can reach node 4
        (Condition(behind=[Group.id + 1]), {}),
        (Condition(), {"match": 5}),  # the remaining entries are in flight
        (Condition(), {"state": ProgressState.PROBE}),
    ],
    ids=str,
)
def test_transfer_to_node_that_can_lead(condition: Condition, changed: dict[str, object]) -> None:
    group = Group()
    group.progress[3] = progress(3, **changed)
    assert LeadershipTransfer(1, heard(node3=condition)).transfer(group, 3)  # type: ignore[arg-type]
    assert group.asked == [3]


def test_stopping_node_transfers_to_any_responsive_node() -> None:
    full = Condition(trouble="its disk is full")
    group = Group()
    leadership_transfer = LeadershipTransfer(1, heard(node2=full, node3=full))
    assert not leadership_transfer.hand_over(group, only_ready=True)  # type: ignore[arg-type]
    assert leadership_transfer.hand_over(group)  # type: ignore[arg-type]
    assert len(group.asked) == 1


@pytest.mark.parametrize("write_count", [0, 5])
def test_leader_that_receives_nothing_triggers_election(tmp_path: Path, write_count: int) -> None:
    """Its followers still receive its messages, so they would not campaign until it steps down."""

    async def run() -> None:
        nodes = Neighbours(tmp_path, (1, 2, 3))
        await nodes.start(1, 2, 3)
        await write(nodes.engines[1], put(b"key"))
        table = await nodes.engines[1].tables.for_write(TABLE)
        await wait_until_async(lambda: table.is_asleep and table.core.leader)
        deaf = nodes.engines[table.core.leader]
        other = nodes.engines[1 + deaf.node % 3]
        nodes.deaf.add(deaf.node)
        nodes.sent.clear()
        led = await deaf.tables.for_write(TABLE)
        lost = [propose(deaf, led, put(b"%d" % number)) for number in range(write_count)]
        group = await other.tables.for_write(TABLE)
        await wait_until_async(lambda: group.core.leader not in (deaf.node, 0))
        assert nodes.sent[MessageType.TIMEOUT_NOW]
        await write(other, put(b"another key"))
        nodes.deaf.clear()
        await wait_until_async(lambda: not led.leads)
        await asyncio.gather(*lost, return_exceptions=True)
        await nodes.close()

    virtual_time.run(run())


@pytest.mark.long
def test_node_with_full_disk_does_not_lead_until_space_is_freed(tmp_path: Path) -> None:
    async def run() -> None:
        nodes = Neighbours(tmp_path, (1, 2, 3))
        await nodes.start(1, 2, 3)
        await write(nodes.engines[1], put(b"key"))
        table = await nodes.engines[1].tables.for_write(TABLE)
        full, other = (
            nodes.engines[node] for node in (table.core.leader, 1 + table.core.leader % 3)
        )
        set_full(full, is_full=True)
        await wait_until_async(lambda: table.core.leader not in (full.node, 0))
        assert full.status.lag == "this node cannot accept writes, but others can: its disk is full"
        assert other.peers.transfer(full.node) == 0
        await write(other, put(b"key"))
        assert full.status.leader_counts()[full.node] == 0
        set_full(full, is_full=False)
        await wait_until_async(
            lambda: not other.peers.transfer(full.node) and table.core.leader == full.node
        )
        await nodes.close()

    virtual_time.run(run())


def set_full(engine: Engine, *, is_full: bool) -> None:
    """Fix the result of a node's disk space checks."""
    admission = engine._driver.admission
    admission.check_space = lambda: setattr(admission, "is_full", is_full)
