"""Who leads while the network lets messages through in one direction only."""

import time
from pathlib import Path

import pytest

from testing.nodes import make_nodes
from testing.nodes import set_members
from testing.waiting import wait_until
from tests.cluster.node_calls import put
from tests.nemesis.network import Line
from tests.nemesis.network import Network


@pytest.mark.parametrize("direction", ["deaf", "mute"])
@pytest.mark.long
def test_others_lead_when_the_leader_is(tmp_path: Path, direction: str) -> None:
    nodes = make_nodes(tmp_path, 3)
    network = Network({number: node.raft_port for number, node in enumerate(nodes, 1)})
    set_members(nodes, network.port)
    try:
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_until_serving()
        leader = put(nodes[0], b"before").raft_leader_id
        end = 1 if direction == "deaf" else 0
        blocked = [pair for pair in network.lines if pair[end] == leader]
        begin_s = time.monotonic()
        network.do(Line.block, *blocked)
        others = [node for number, node in enumerate(nodes, 1) if number != leader]
        wait_until(lambda: put(others[0], b"after").raft_leader_id != leader, "another leader")
        print(f"{direction}: another leader after {time.monotonic() - begin_s:.1f} s")
    finally:
        for node in nodes:
            node.kill_9()
        network.close()
