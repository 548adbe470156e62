"""Nodes come and go while clients write and read: all that those see can be explained."""

import time
from pathlib import Path

import pytest

from regatta.pb.regatta_pb2 import AddMemberRequest
from regatta.pb.regatta_pb2 import ListMembersRequest
from regatta.pb.regatta_pb2 import RemoveMemberRequest
from regatta.pb.regatta_pb2 import ReplaceMemberRequest
from testing.daemon import free_port
from testing.nodes import call_members
from testing.nodes import hash_of
from testing.nodes import make_nodes
from testing.nodes import set_members
from testing.waiting import wait_until
from tests.cluster.node_calls import put
from tests.nemesis.clients import TABLE
from tests.nemesis.clients import Client
from tests.nemesis.faults import Scene
from tests.nemesis.faults import ask
from tests.nemesis.faults import join
from tests.nemesis.faults import welcome
from tests.nemesis.network import Network
from tests.nemesis.pulse import Pulse
from tests.nemesis.run import KEYS
from tests.nemesis.run import Verdict
from tests.nemesis.run import in_use
from tests.nemesis.run import judge
from tests.nemesis.watchers import Audience

CLIENTS = 8
CALL_S = 30.0  # far longer than nodes need to elect a leader: all calls are to be answered


def have_followed(scene: Scene, *numbers: int) -> bool:
    """Tell whether exactly these are members, and all tables have followed."""
    node = next(iter(scene.nodes.values()))
    found = call_members(node, "List", ListMembersRequest()).members
    return {one.id for one in found} == set(numbers) and not any(
        one.unfinished_count for one in found
    )


def address_of(scene: Scene, number: int) -> str:
    return f"127.0.0.1:{scene.network.port(number, number)}"


@pytest.mark.timeout(300)
@pytest.mark.long
def test_nodes_come_and_go_under_load(tmp_path: Path) -> None:
    first = make_nodes(tmp_path, 3)
    nodes = dict(enumerate(first, 1))
    network = Network({number: node.raft_port for number, node in nodes.items()})
    set_members(first, network.port)
    scene = Scene(nodes, network, 0)
    verdict = Verdict()
    try:
        for node in first:
            node.launch()
        for node in first:
            node.wait_until_serving()
        put(first[0], b"key")
        wait_until(lambda: have_followed(scene, 1, 2, 3), "a record of the members")
        crew = [Client(number, nodes, KEYS, CALL_S) for number in range(CLIENTS)]
        pulse = Pulse(nodes, TABLE)
        audience = Audience(nodes, 0, [one.written for one in (*crew, pulse)])
        begin_s = time.monotonic()
        with audience.watching(), in_use([*crew, pulse]):
            change_all(scene)
        verdict.note_pauses(pulse, {begin_s: "nodes came and went"})
        judge(crew, audience, verdict)
        wait_until(lambda: len(set(map(hash_of, nodes.values()))) == 1, "equal hashes")
    finally:
        for node in scene.all.values():
            node.kill_9()
        network.close()
    print(verdict.text())
    assert not verdict.problems
    # Those of a node that is killed, or leaves; and of one that got a copy, from watches alone.
    del verdict.outcomes["watch: OUT_OF_RANGE"]
    assert {name.partition(": ")[2] for name in verdict.outcomes} <= {"OK", "UNAVAILABLE"}
    assert verdict.longest_pause_s < 10  # some elections, on a busy machine


def change_all(scene: Scene) -> None:
    """Add a node, remove the first, replace one that is lost, and move one to another port."""
    four = join(scene)
    ask(scene, "Add", AddMemberRequest(id=four, address=address_of(scene, four)))
    wait_until(lambda: have_followed(scene, 1, 2, 3, 4), "the fourth node")
    welcome(scene, four)

    leaving = scene.nodes.pop(1)
    ask(scene, "Remove", RemoveMemberRequest(id=1))
    wait_until(lambda: have_followed(scene, 2, 3, 4), "the first node's end")
    leaving.wait_for_line("was removed from the cluster")

    scene.nodes.pop(2).kill_9()
    five = join(scene)
    address = address_of(scene, five)
    ask(scene, "Replace", ReplaceMemberRequest(id=2, new_id=five, new_address=address))
    wait_until(lambda: have_followed(scene, 3, 4, 5), "the fifth node")
    welcome(scene, five)

    moved = scene.nodes.pop(3)
    moved.stop()
    moved.raft_port = free_port()
    own = "--raft.address", "--raft.listen-address"
    moved.flags = tuple(flag for flag in moved.flags if not flag.startswith(own))
    moved.start()
    address = f"127.0.0.1:{moved.raft_port}"
    wait_until(
        lambda: any(
            one.address == address
            for one in call_members(scene.nodes[4], "List", ListMembersRequest()).members
        ),
        "the new address",
    )
    scene.nodes[3] = moved
