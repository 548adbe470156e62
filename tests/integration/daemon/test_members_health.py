"""`regatta status --all` tells of each node whether it is well."""

import json
import subprocess
from pathlib import Path

import pytest

from regatta.cli.client.health import Answer, as_text, health_of
from regatta.pb.regatta_pb2 import MemberStatus
from regatta_client import Status, TableStatus
from regatta_client.cluster import to_member_status
from testing.daemon import Daemon
from testing.nodes import cluster
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.members import is_known
from tests.integration.daemon.node_calls import put


def answer(node: int, applied: int, committed: int, *there: int, problem: str = "") -> Answer:
    """Return what a node of three says that hears *there*, and has one table."""
    table = TableStatus(0, 0, "1", 1, committed, applied)
    members = {
        other: to_member_status(
            MemberStatus(id=other, is_there=other in there, problem=problem * (other == node))
        )
        for other in (1, 2, 3)
    }
    return Answer(Status(str(node), "0.7.0", {"table": table}, []), members)


def test_a_node_is_well_if_it_is_ready_and_all_others_reach_it() -> None:
    late = answer(2, 7, 8, 1, 2, 3, problem="behind other nodes: table table")
    answers = {1: answer(1, 10, 10, 1, 2), 2: late, 3: answer(3, 9, 9, 1, 2, 3)}
    one, two, three = (health_of(node, answers, answers[1].members[node]) for node in answers)
    assert (one.problems, one.behind, one.reached_by) == ([], 0, [2, 3])
    assert (two.problems, two.behind) == (["behind other nodes: table table"], 3)
    assert (three.problems, three.reached_by) == (["it can't be reached by node 1"], [2])


def test_a_node_that_does_not_answer_is_not_well() -> None:
    answers = {1: answer(1, 10, 10, 1, 2, 3), 2: Answer(None, {}, "nobody listens there")}
    silent = health_of(2, answers, answers[1].members[2])
    assert silent.problems == ["it does not answer: nobody listens there"]
    assert silent.behind is None
    assert "node 2: it does not answer" in as_text([silent])


def status(node: Daemon, *flags: str) -> subprocess.CompletedProcess[str]:
    """Ask for the health of all nodes."""
    command = node.asking("status", "--all", *flags)
    return subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)


@pytest.mark.long
def test_a_node_that_is_alone_is_well(shared_daemon: Daemon) -> None:
    done = status(shared_daemon, "-o", "json")
    assert done.returncode == 0, done.stderr
    (alone,) = json.loads(done.stdout)
    assert alone["problems"] == []
    assert 0 < alone["disk_free_bytes"] < alone["disk_bytes"]


@pytest.mark.long
def test_any_node_tells_of_all(tmp_path: Path) -> None:
    with cluster(tmp_path) as nodes:
        put(nodes[0], b"key")
        wait_until(lambda: is_known(nodes), "a record of the members")
        wait_until(lambda: status(nodes[1]).returncode == 0, "all to be well")
        nodes[2].kill_9()

        def ill() -> list[int]:
            done = status(nodes[1], "-o", "json")
            assert done.returncode == 1
            return [one["id"] for one in json.loads(done.stdout) if one["problems"]]

        wait_until(lambda: ill() == [3], "the others to have a leader")
