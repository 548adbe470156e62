"""Add, remove, replace and move nodes while clients write and read."""

import time
from pathlib import Path

from regatta.pb.regatta_pb2 import AddMemberRequest, ListMembersRequest, RemoveMemberRequest
from testing.daemon import free_port
from testing.faults import Driver, proxied_cluster, under_load
from testing.nodes import call_members
from testing.waiting import TIMEOUT_S, wait_until
from tests.faults.nemesis.availability import Pulse
from tests.faults.nemesis.clients import TABLE, Client
from tests.faults.nemesis.run import KEYS, Verdict, judge
from tests.faults.nemesis.watchers import Audience
from tests.integration.daemon.node_calls import put

CLIENTS = 8


def run_member_changes(directory: Path, call_s: float = TIMEOUT_S) -> Verdict:
    """Change the members under load, and check the clients. *call_s* is their request timeout."""
    verdict = Verdict()
    with proxied_cluster(directory, 0) as driver:
        driver.start()
        put(driver.nodes[1], b"key")
        driver.wait_for_members(1, 2, 3)
        crew = [Client(number, driver.nodes, KEYS, call_s) for number in range(CLIENTS)]
        pulse = Pulse(driver.nodes, TABLE)
        audience = Audience(driver.nodes, 0, [one.written for one in (*crew, pulse)])
        begin_s = time.monotonic()
        with audience.watching(), under_load(one.run for one in (*crew, pulse)):
            change_all(driver)
        verdict.note_pauses(pulse, {begin_s: "membership changes"})
        judge(crew, audience, verdict)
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
            one.address == address
            for one in call_members(driver.nodes[4], "List", ListMembersRequest()).members
        ),
        "the new address",
    )
    driver.nodes[3] = moved
