"""Reads with a maximum age (bounded staleness), including on a partitioned node."""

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
    """Three nodes with one key; *far* is a follower whose links to the others can be cut."""

    def __init__(self, nodes: list[Daemon], network: Network) -> None:
        self.nodes, self.network = nodes, network
        leader = put(nodes[0], b"old").raft_leader_id
        number = leader % 3 + 1
        self.far, self.leader = nodes[number - 1], nodes[leader - 1]
        self.lines = [pair for pair in network.lines if number in pair]
        self.others = [one for one in (1, 2, 3) if one != number]


@pytest.fixture(params=[()])
def cluster(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A running cluster; the parameter holds extra flags for all nodes."""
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
    """Return the message of the UNAVAILABLE error that *read* raises."""
    with pytest.raises(grpc.RpcError) as caught:
        read()
    assert caught.value.code() is grpc.StatusCode.UNAVAILABLE
    return str(caught.value.details())


def test_partitioned_node_serves_only_reads_that_tolerate_stale_data(cluster: Cluster) -> None:
    far = cluster.far
    assert keys(far, max_age="10") == [b"old"]  # this confirms that the node is up to date
    cluster.network.do(Line.block, *cluster.lines)
    put(cluster.leader, b"new")
    assert keys(far) == [b"old"]
    assert keys(far, max_age=str(LONG_S)) == [b"old"]  # that confirmation is recent enough
    time.sleep(0.1)  # let the confirmation become older than 0.1 s
    assert refusal(lambda: keys(far, max_age="0.1")).startswith(
        "this node may be missing writes to the table made more than 0.1 s ago: "
    )
    wait_until(lambda: metrics(far)[AGE] > 3, "the data age metric to grow")
    reported = refusal(lambda: keys(far, max_age="0.1"))
    others = ", ".join(map(str, cluster.others))
    assert f"no node leads the table: no response from nodes {others}; use another node" in reported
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
def test_max_read_age_flag_applies_to_all_reads(cluster: Cluster) -> None:
    far = cluster.far
    for node in cluster.nodes:
        assert keys(node) == [b"old"]
    cluster.network.do(Line.block, *cluster.lines)
    put(cluster.leader, b"new")
    request = RangeRequest(table=TABLE, key=b"old")

    def is_refused() -> bool:
        with far.channel() as channel:
            error = KV(channel).range.future(request, timeout=TIMEOUT_S).exception()
        return "more than 2 s ago" in str(error) and "--api.max-read-age" in str(error)

    def are_refused() -> bool:  # by whichever process accepts the connection
        return all(is_refused() for _ in range(10))

    wait_until(are_refused, "the node's data to become too old")
    assert "more than 2 s ago" in refusal(lambda: keys(far, max_age=str(LONG_S)))
    cluster.network.heal()
    wait_until(lambda: not is_refused(), "the node to serve reads again")
    assert not any(is_refused() for _ in range(10))
    assert keys(far) == [b"new", b"old"]


def test_data_age_counts_from_when_leader_was_asked(cluster: Cluster) -> None:
    """A delayed response from the leader only proves freshness as of the request."""
    delay_s = 0.3

    def delay(line: Line) -> None:
        line.delay_s = delay_s

    cluster.network.do(delay, *cluster.lines)
    for _ in range(3):
        begin_s = time.monotonic()
        assert keys(cluster.far, max_age=str(delay_s)) == [b"old"]
        assert time.monotonic() - begin_s > 2 * delay_s  # a new round trip to the leader


def test_sleeping_table_is_not_stale(cluster: Cluster) -> None:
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
