"""Reads that say how old their answer may be, also on a node that doesn't hear of the leader."""

import time
from collections.abc import Callable, Iterator
from pathlib import Path

import grpc
import pytest

from regatta.pb.regatta_pb2 import RangeRequest
from testing.daemon import KV, Daemon
from testing.network import Line, Network
from testing.nodes import make_nodes, running, set_members
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.node_calls import TABLE, keys, metrics, put

pytestmark = pytest.mark.long
AGE = "regatta_data_age_seconds"
LONG_S = 3600.0


class Cluster:
    """Three nodes with a pair; *far* doesn't lead the table, and its lines to others can be cut."""

    def __init__(self, nodes: list[Daemon], network: Network) -> None:
        self.nodes, self.network = nodes, network
        leader = put(nodes[0], b"old").raft_leader_id
        number = leader % 3 + 1
        self.far, self.leader = nodes[number - 1], nodes[leader - 1]
        self.lines = [pair for pair in network.lines if number in pair]
        self.others = [one for one in (1, 2, 3) if one != number]


@pytest.fixture(params=[()])
def cluster(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """The parameter are further flags of all nodes."""
    # A round trip to a far node may take longer than the short election timeout.
    nodes = make_nodes(tmp_path, 3, *request.param, short_elections=False)
    network = Network({number: node.raft_port for number, node in enumerate(nodes, 1)})
    set_members(nodes, network.port)
    try:
        with running(nodes):
            yield Cluster(nodes, network)
    finally:
        network.close()


def refusal(read: Callable[[], object]) -> str:
    """Return with what a read is refused that no node can answer just now."""
    with pytest.raises(grpc.RpcError) as caught:
        read()
    assert caught.value.code() is grpc.StatusCode.UNAVAILABLE
    return str(caught.value.details())


def test_a_node_that_is_cut_off_answers_only_what_may_be_old(cluster: Cluster) -> None:
    far = cluster.far
    assert keys(far, max_age="10") == [b"old"]  # now it knows that it had all
    cluster.network.do(Line.block, *cluster.lines)
    put(cluster.leader, b"new")
    assert keys(far) == [b"old"]
    assert keys(far, max_age=str(LONG_S)) == [b"old"]  # it still knows
    time.sleep(0.1)  # until then it had all that was written so long ago
    assert refusal(lambda: keys(far, max_age="0.1")).startswith(
        "this node may lack what was written to the table over 0.1 s ago: "
    )
    wait_until(lambda: metrics(far)[AGE] > 3, "the node to tell that its data grows old")
    told = refusal(lambda: keys(far, max_age="0.1"))
    others = ", ".join(map(str, cluster.others))
    assert f"no node leads the table: nodes {others} don't answer; ask another node" in told
    assert keys(cluster.leader, max_age="0.1") == [b"new", b"old"]
    assert metrics(cluster.leader)[AGE] < metrics(far)[AGE]
    cluster.network.heal()
    wait_until(lambda: metrics(far)[AGE] == 0, "the node to catch up")
    assert keys(far, max_age="0.1") == [b"new", b"old"]


@pytest.mark.parametrize(
    "cluster",
    [
        pytest.param(("--api.max-read-age=2s",), id="one process"),
        pytest.param(("--api.max-read-age=2s", "--api.workers=1"), id="two processes"),
    ],
    indirect=True,
)
def test_a_bound_of_the_node_holds_for_all_its_reads(cluster: Cluster) -> None:
    far = cluster.far
    for node in cluster.nodes:
        assert keys(node) == [b"old"]
    cluster.network.do(Line.block, *cluster.lines)
    put(cluster.leader, b"new")
    request = RangeRequest(table=TABLE, key=b"old")

    def is_refused() -> bool:
        with far.channel() as channel:
            error = KV(channel).range.future(request, timeout=TIMEOUT_S).exception()
        return "over 2 s ago" in str(error) and "--api.max-read-age" in str(error)

    def are_refused() -> bool:  # whichever process has the connection
        return all(is_refused() for _ in range(10))

    wait_until(are_refused, "the node to know too little")
    assert "over 2 s ago" in refusal(lambda: keys(far, max_age=str(LONG_S)))
    cluster.network.heal()
    wait_until(lambda: not is_refused(), "the node to answer again")
    assert not any(is_refused() for _ in range(10))
    assert keys(far) == [b"new", b"old"]


def test_data_is_as_old_as_the_question_that_was_answered(cluster: Cluster) -> None:
    """An answer that was under way for long tells of the time before that."""
    delay_s = 0.3

    def delay(line: Line) -> None:
        line.delay_s = delay_s

    cluster.network.do(delay, *cluster.lines)
    for _ in range(3):
        begin_s = time.monotonic()
        assert keys(cluster.far, max_age=str(delay_s)) == [b"old"]
        assert time.monotonic() - begin_s > 2 * delay_s  # it was asked anew: there and back


def test_a_table_that_sleeps_is_not_old(cluster: Cluster) -> None:
    name = "dragonboat_transport_message_send_success_total"

    def sleeps() -> bool:
        before = [metrics(node)[name] for node in cluster.nodes]
        time.sleep(1.0)
        after = [metrics(node)[name] for node in cluster.nodes]
        return all(new - old < 30 for new, old in zip(after, before, strict=True))

    wait_until(sleeps, "the table to sleep")
    for node in cluster.nodes:
        assert metrics(node)[AGE] == 0
        assert keys(node, max_age="0.5") == [b"old"]
