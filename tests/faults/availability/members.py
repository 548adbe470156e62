"""Add, remove, replace and move nodes while clients write and read."""

import time
from pathlib import Path

from regatta.pb.regatta_pb2 import AddMemberRequest, ListMembersRequest, RemoveMemberRequest
from testing.daemon import free_port
from testing.faults import Driver, proxied_cluster, under_load
from testing.nodes import call_members
from testing.waiting import TIMEOUT_S, wait_until
from tests.faults.availability.pulse import Pulse
from tests.faults.availability.run import Verdict
from tests.integration.daemon.node_calls import TABLE, put


def run_member_changes(directory: Path, call_s: float = TIMEOUT_S) -> Verdict:
    """Change the members under load, and measure the pauses. *call_s* is the request timeout."""
    verdict = Verdict()
    with proxied_cluster(directory, 0) as driver:
        driver.start()
        put(driver.nodes[1], b"key")
        driver.wait_for_members(1, 2, 3)
        pulse = Pulse(driver.nodes, TABLE, call_s)
        begin_s = time.monotonic()
        with under_load([pulse.run]):
            change_all(driver)
        verdict.note_pulse(pulse, {begin_s: "membership changes"})
        driver.wait_for_equal_hashes()
    return verdict


def change_all(driver: Driver) -> None:
    """Add a node, remove the first, replace one that is lost, and move one to another port."""
    four = driver.launch_new_node()
    driver.change_members("Add", AddMemberRequest(id=four, address=driver.address(four)))
    driver.wait_for_members(1, 2, 3, 4)
    driver.admit(four)

    leaving = driver.nodes.pop(1)
    driver.change_members("Remove", RemoveMemberRequest(id=1))
    driver.wait_for_members(2, 3, 4)
    leaving.wait_for_line("was removed from the cluster")

    driver.nodes.pop(2).kill_9()
    driver.replace(2, driver.launch_new_node())
    driver.wait_for_members(3, 4, 5)

    moved = driver.nodes.pop(3)
    moved.stop()
    moved.raft_port = free_port()
    own = "--raft.address", "--raft.listen-address"
    moved.flags = tuple(flag for flag in moved.flags if not flag.startswith(own))
    moved.start()
    address = f"127.0.0.1:{moved.raft_port}"
    wait_until(
        lambda: any(
            member.address == address
            for member in call_members(driver.nodes[4], "List", ListMembersRequest()).members
        ),
        "the new address",
    )
    driver.nodes[3] = moved
