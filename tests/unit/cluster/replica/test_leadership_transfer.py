"""Only a node that can lead a table is asked to, whoever gives it away."""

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

LAST = 9  # index in the leader's log


class Group:
    """A group that node 1 leads; it notes who is asked to lead."""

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
    """Return what the leader knows of a member that has all, but for what is *changed*."""
    usual = {"match": LAST, "next": LAST + 1, "state": ProgressState.REPLICATE}
    others = {"recently_active": True, "is_learner": False}
    return SimpleNamespace(node=node, **{**usual, **others, **changed})


def heard(**said: Condition) -> Conditions:
    """Return what node 1 knows when nodes 2 and 3 are there and have *said* that."""
    conditions = Conditions(1, lambda node: node in (2, 3))
    conditions.set_nodes([2, 3, 4])
    for name, one in said.items():
        word = Message(MessageType.HEARTBEAT, to=1, sender=int(name[-1]))
        word.context = one.SerializeToString()
        conditions.update(word)
    return conditions


def test_a_node_that_is_silent_for_a_moment_may_still_serve() -> None:
    conditions = Conditions(1, lambda _, elections=1: elections > 1)
    conditions.set_nodes([2])
    assert not conditions.serves(2)
    word = Message(MessageType.HEARTBEAT, to=1, sender=2)
    word.context = Condition(serves=True).SerializeToString()
    conditions.update(word)
    assert conditions.serves(2)
    assert conditions.obstacle(2) == "it is gone"


@pytest.mark.parametrize(
    ("condition", "changed", "obstacle"),
    [
        (Condition(trouble="its disk is full"), {}, "its disk is full"),
        (Condition(unheard=[1]), {}, "node 1 can't call it"),
        (Condition(unheard=[1, 2]), {}, "nodes 1, 2 can't call it"),
        (Condition(behind=[Group.id]), {}, ""),
        (Condition(), {"match": 5, "next": 6, "state": ProgressState.SNAPSHOT}, ""),
        (Condition(), {"match": 5, "next": 6}, ""),
        (Condition(), {"match": 5, "state": ProgressState.PROBE}, ""),
        (Condition(), {"recently_active": False}, ""),
        (Condition(), {"is_learner": True}, ""),
    ],
    ids=str,
)
def test_who_can_not_lead_is_not_asked(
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
        (Condition(), {}),  # as an older version says
        (Condition(unheard=[4]), {}),  # nobody hears that one
        (Condition(behind=[Group.id + 1]), {}),
        (Condition(), {"match": 5}),  # the rest is on its way
        (Condition(), {"state": ProgressState.PROBE}),
    ],
    ids=str,
)
def test_who_can_lead_is_asked(condition: Condition, changed: dict[str, object]) -> None:
    group = Group()
    group.progress[3] = progress(3, **changed)
    assert LeadershipTransfer(1, heard(node3=condition)).transfer(group, 3)  # type: ignore[arg-type]
    assert group.asked == [3]


def test_a_node_that_stops_hands_over_to_any_that_answers() -> None:
    full = Condition(trouble="its disk is full")
    group = Group()
    leadership_transfer = LeadershipTransfer(1, heard(node2=full, node3=full))
    assert not leadership_transfer.hand_over(group, only_ready=True)  # type: ignore[arg-type]
    assert leadership_transfer.hand_over(group)  # type: ignore[arg-type]
    assert len(group.asked) == 1


@pytest.mark.parametrize("write_count", [0, 5])
def test_a_leader_that_hears_nobody_has_others_elected(tmp_path: Path, write_count: int) -> None:
    """They hear it, so that none would try by itself before it has given up, if ever."""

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


def test_a_full_node_leads_nothing_until_there_is_room(tmp_path: Path) -> None:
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
        assert full.status.lag == "this node takes no writes, and others do: its disk is full"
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
    """Have a node find its disk full, or not, whenever it looks."""
    admission = engine._driver.admission
    admission.check_space = lambda: setattr(admission, "is_full", is_full)
