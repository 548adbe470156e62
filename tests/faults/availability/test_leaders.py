"""Leader election under an asymmetric network partition."""

import time
from pathlib import Path

import pytest

from testing.faults import blocked, proxied_cluster
from testing.waiting import wait_until
from tests.integration.daemon.node_calls import put


@pytest.mark.parametrize("direction", ["deaf", "mute"])
@pytest.mark.long
def test_leader_is_replaced_after_one_way_partition(tmp_path: Path, direction: str) -> None:
    with proxied_cluster(tmp_path, 0) as driver:
        driver.start()
        leader = put(driver.nodes[1], b"before").raft_leader_id
        other = next(node for number, node in driver.nodes.items() if number != leader)
        end = 1 if direction == "deaf" else 0
        pairs = [pair for pair in driver.network.lines if pair[end] == leader]
        begin_s = time.monotonic()
        with blocked(driver, pairs, direction):
            wait_until(lambda: put(other, b"after").raft_leader_id != leader, "another leader")
        print(f"{direction}: another leader after {time.monotonic() - begin_s:.1f} s")
