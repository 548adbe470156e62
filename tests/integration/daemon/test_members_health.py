"""`regatta status --all` reports the health of each node."""

import json
import subprocess
from pathlib import Path

import pytest

from regatta.cli.client.health import Response, as_text, health_of
from regatta.cli.output import status as status_output
from regatta.pb.regatta_pb2 import MemberStatus
from regatta_client import Status, TableStatus
from regatta_client.cluster import TopicProblem, to_member_status
from testing.daemon import Daemon
from testing.nodes import cluster
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.members import is_known
from tests.integration.daemon.node_calls import put


def response_of(
    node: int, applied: int, committed: int, *there: int, problem: str = ""
) -> Response:
    """Return the status of a node in a cluster of three, with one table and *there* reachable."""
    table = TableStatus(0, 0, "1", 1, committed, applied)
    members = {
        other: to_member_status(
            MemberStatus(id=other, is_there=other in there, problem=problem * (other == node))
        )
        for other in (1, 2, 3)
    }
    return Response(Status(str(node), "0.7.0", {"table": table}, []), members)


def test_node_is_healthy_if_ready_and_reachable_by_all_others() -> None:
    late = response_of(2, 7, 8, 1, 2, 3, problem="lagging behind other nodes: table table")
    responses = {1: response_of(1, 10, 10, 1, 2), 2: late, 3: response_of(3, 9, 9, 1, 2, 3)}
    one, two, three = (health_of(node, responses, responses[1].members[node]) for node in responses)
    assert (one.problems, one.behind, one.reached_by) == ([], 0, [2, 3])
    assert (two.problems, two.behind) == (["lagging behind other nodes: table table"], 3)
    assert (three.problems, three.reached_by) == (["unreachable from node 1"], [2])


def test_unresponsive_node_is_unhealthy() -> None:
    responses = {1: response_of(1, 10, 10, 1, 2, 3), 2: Response(None, {}, "connection refused")}
    silent = health_of(2, responses, responses[1].members[2])
    assert silent.problems == ["no response: connection refused"]
    assert silent.behind is None
    assert "node 2: no response" in as_text([silent])


def test_remedy_for_blocked_topic_names_its_table() -> None:
    own, remedy = response_of(1, 10, 10, 1), "use `regatta tables set-quota`"
    own.status.topic_problems = [TopicProblem("topic", "orders", "space", remedy, True)]
    health = health_of(1, {1: own}, own.members[1])
    for text in (as_text([health]), status_output.as_text(own.status)):
        assert "`regatta tables set-quota orders" in text


def status(node: Daemon, *flags: str) -> subprocess.CompletedProcess[str]:
    """Run `regatta status --all` against a node."""
    command = node.asking("status", "--all", *flags)
    return subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)


@pytest.mark.long
def test_standalone_node_is_healthy(shared_daemon: Daemon) -> None:
    done = status(shared_daemon, "-o", "json")
    assert done.returncode == 0, done.stderr
    (alone,) = json.loads(done.stdout)
    assert alone["problems"] == []
    assert 0 < alone["disk_free_bytes"] < alone["disk_bytes"]


@pytest.mark.long
def test_any_node_reports_health_of_all_nodes(tmp_path: Path) -> None:
    with cluster(tmp_path) as nodes:
        put(nodes[0], b"key")
        wait_until(lambda: is_known(nodes), "all members to be registered")
        wait_until(lambda: status(nodes[1]).returncode == 0, "all nodes to be healthy")
        nodes[2].kill_9()

        def ill() -> list[int]:
            done = status(nodes[1], "-o", "json")
            assert done.returncode == 1
            return [load["id"] for load in json.loads(done.stdout) if load["problems"]]

        wait_until(lambda: ill() == [3], "the others to have a leader")
