"""Leader balancing: nodes transfer their excess tables, and no table moves back and forth."""

from collections import Counter
from types import SimpleNamespace
from typing import Any

import pytest

from regatta.base import clock
from regatta.cluster.members import balance
from regatta.cluster.members.balance import Balance
from testing import virtual_time

pytestmark = pytest.mark.usefixtures("frozen_time")


class Cluster:
    """Three nodes with tables. Every node sees leader changes at once."""

    def __init__(self, leaders: list[int]) -> None:
        self.handler = SimpleNamespace(
            replicas=[replica(n, node) for n, node in enumerate(leaders)]
        )
        self.own = 0
        self.moves = 0
        self.obstacles: dict[int, str] = {}
        self.lacking: set[tuple[int, int]] = set()  # table and node
        self.conditions = self

    @property
    def other_nodes(self) -> list[int]:
        return [node for node in (1, 2, 3) if node != self.own]

    def is_reachable(self, node: int) -> bool:
        return node != 0

    def obstacle(self, node: int) -> str:
        return self.obstacles.get(node, "")

    def transfer(self, moved: Any, node: int) -> bool:
        """Make *node* the leader, unless it lacks part of the table."""
        assert not self.obstacle(node)
        if (moved.id, node) in self.lacking:
            return False
        moved.core.leader = node
        self.moves += 1
        return True

    def counts(self) -> Counter[int]:
        return Counter(other.core.leader for other in self.handler.replicas)


def replica(number: int, leader: int) -> Any:
    core = SimpleNamespace(leader=leader, conf_state=SimpleNamespace(voters=(1, 2, 3)))
    return SimpleNamespace(id=10001 + number, core=core, failure="")


class Nodes:
    """The balancers of a cluster's three nodes."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.balances = {node: Balance(cluster, node) for node in (1, 2, 3)}  # type: ignore[arg-type]

    def pass_time(self, seconds: float) -> None:
        end_s = clock.monotonic() + seconds
        while clock.monotonic() < end_s:
            virtual_time.advance(1.0)
            for node, one in self.balances.items():
                self.cluster.own = node
                for table in self.cluster.handler.replicas:
                    table.leads = table.core.leader == node
                one.rebalance([1, 2, 3])


@pytest.mark.parametrize(("count", "spread_max"), [(3, 2), (30, 4), (1000, 60)])
@pytest.mark.quick_cases(1)
def test_leaders_spread_and_stabilize(count: int, spread_max: int) -> None:
    cluster = Cluster([1] * count)
    nodes = Nodes(cluster)
    nodes.pass_time(balance.steady_s)
    assert cluster.moves == 0  # the other nodes have only just become available
    nodes.pass_time(120)
    counts = [cluster.counts()[node] for node in (1, 2, 3)]
    assert max(counts) - min(counts) <= spread_max
    nodes.pass_time(240)
    moves = cluster.moves
    nodes.pass_time(60)
    assert cluster.moves == moves


def test_node_gets_only_tables_it_can_lead(caplog: pytest.LogCaptureFixture) -> None:
    cluster = Cluster([1] * 30)
    nodes = Nodes(cluster)
    cluster.obstacles[3] = "its disk is full"
    nodes.pass_time(120)
    counts = cluster.counts()
    assert counts[3] == 0
    assert abs(counts[1] - counts[2]) <= 4  # the other two share all tables
    said = [line for line in caplog.messages if "its disk is full" in line]
    assert said == 2 * ["node 3 cannot lead tables: its disk is full"]  # once per peer
    del cluster.obstacles[3]
    cluster.lacking = {(table.id, 3) for table in cluster.handler.replicas[:25]}
    nodes.pass_time(balance.steady_s)
    assert cluster.counts()[3] == 0
    nodes.pass_time(120)
    assert 1 <= cluster.counts()[3] <= 5
