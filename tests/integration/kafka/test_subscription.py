"""A node that cannot write leaves its partitions to the other nodes, and takes them back."""

from contextlib import ExitStack, closing, contextmanager

import pytest

from testing.faults import fill, on_small_disk
from testing.network import Line, Network
from testing.nodes import set_members
from testing.waiting import wait_until
from tests.integration.kafka.faults import Scene

pytestmark = pytest.mark.long
PARTITION_COUNT = 6
BLOCKED_LINES = {
    "no messages arrive": [(1, 3), (2, 3)],
    "no messages leave": [(3, 1), (3, 2)],
}


@contextmanager
def fault_of_third_node(fault, network, node):
    if fault in BLOCKED_LINES:
        network.do(Line.block, *BLOCKED_LINES[fault])
        yield
        network.heal()
    else:
        ballast = fill(node.directory)
        yield
        ballast.unlink()


@pytest.mark.parametrize("fault", [*BLOCKED_LINES, "full disk"])
def test_other_nodes_take_over(broker, writer, daemon_of, topic, account, fault):
    broker.create_topic(topic, PARTITION_COUNT)
    nodes = [daemon_of([topic], name=f"node-{number}") for number in (1, 2, 3)]
    scenes = [Scene(broker, node, account) for node in nodes]

    def produce(value):
        for partition in range(PARTITION_COUNT):
            writer.send(topic, partition, b"%d" % partition, value)
        writer.flush()

    def shares():
        return [len(share) for share in broker.members(nodes[0].group_id).values()]

    with ExitStack() as stack:
        ports = {number: node.raft_port for number, node in enumerate(nodes, 1)}
        network = stack.enter_context(closing(Network(ports)))
        if fault not in BLOCKED_LINES and not stack.enter_context(on_small_disk(nodes[2])):
            pytest.skip("mounting a tmpfs needs root")
        set_members(nodes, network.port)
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_until_serving()
        produce(b"before")
        scenes[2].wait_until_equal(topic)
        wait_until(lambda: shares() == [2, 2, 2], "all nodes have partitions")

        with fault_of_third_node(fault, network, nodes[2]):
            produce(b"during")
            scenes[0].wait_until_equal(topic)
            wait_until(lambda: shares() == [3, 3], "the third node has left the group")

        wait_until(lambda: shares() == [2, 2, 2], "the third node has joined again")
        produce(b"after")
        for scene in scenes:
            scene.wait_until_equal(topic)
        scenes[0].judge(fault, topic, "")
