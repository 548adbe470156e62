"""A promoted cluster continues its leader's revisions; anyone who saw lost ones gets an error."""

import subprocess
from itertools import islice
from pathlib import Path

import pytest

from regatta_client import Client, FailedPrecondition, OutOfRange
from testing.nodes import make_nodes, running, set_members
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.scrape import fetch
from tests.integration.replication.clusters import (
    Site,
    content,
    problem_of,
    wait_for_state,
    wait_until_equal,
)

pytestmark = pytest.mark.long


def promote(client: Client) -> dict[str, int]:
    wait_until(lambda: problem_of(client), "the loss of the leader")
    return client.promote()


def keys_since(client: Client, revision: int, count: int) -> list[bytes]:
    with client.table("table").watch(since=revision) as changes:
        return [change.key for change in islice(changes, count)]


def test_watchers_and_followers_resume_after_promotion_unless_they_saw_lost_writes(
    site: Site,
) -> None:
    nodes = [core := site.node("core"), region := site.node("region", leaders=(core,))]
    nodes += [site.node("edge", leaders=(region,))]
    nodes += [site.node(name, leaders=(core, region)) for name in ("behind", "ahead")]
    core.start()  # first, or some nodes would follow the region instead
    site.start(*nodes[1:])
    there, here, edge, behind, ahead = map(site.client, nodes)
    first = there.table("table").put("first", "1").revision
    for client in here, edge, behind, ahead:
        wait_until_equal(there, client, "table")
    behind.hold()
    last = here.table("table").put("ends", "1", ttl_s=3600).revision
    here.hold()
    lost = ahead.table("table").put("lost", "1").revision
    with pytest.raises(FailedPrecondition, match="the leader cluster has responded"):
        here.promote()
    core.kill_9()
    with here.table("table").watch() as waiting, edge.table("table").watch() as below:
        assert promote(here) == {"table": last}
        revision = edge.table("table").put("new", "1").revision
        assert revision > lost
        assert next(waiting).revision == next(below).revision == revision
    behind.release()
    here.table("later").put("key", "1")
    for client in here, edge, behind:
        wait_until_equal(here, client, "table")
        wait_until_equal(here, client, "later")
        assert keys_since(client, first, 2) == [b"ends", b"new"]
        with pytest.raises(OutOfRange, match=f"promoted at revision {last}: "):
            keys_since(client, lost, 1)
    wait_for_state(ahead, "table", "changes that the leader has lost")
    nodes[-1].wait_for_line(f"a follower cluster was promoted at revision {last}")
    assert "lost" in ahead.table("table")
    assert not [node for node in nodes if "again because" in node.stderr]
    here.table("table").delete_range(everything=True)
    assert keys_since(here, first, 2) == [b"ends", b"new"]
    region.kill_9()
    for client in behind, edge:  # the first one's log indexes start below its revisions
        revisions = promote(client)
        assert list(revisions) == ["later", "table"]
        assert client.table("table").put("again", "1").revision > revisions["table"] >= revision
        assert keys_since(client, first, 2) == [b"ends", b"new"]
        assert keys_since(client, revisions["table"], 1) == [b"again"]


def test_successively_promoted_followers_share_no_revisions(site: Site) -> None:
    core = site.node("core")
    site.start(core, *(nodes := [site.node(name, leaders=(core,)) for name in ("one", "two")]))
    there, one, two = map(site.client, (core, *nodes))
    shared = there.table("table").put("first", "1").revision
    for client in one, two:
        wait_until_equal(there, client, "table")
    core.kill_9()
    promote(one)
    lost = one.table("table").put("lost", "1").revision
    nodes[0].kill_9()
    promote(two)
    assert two.table("table").put("new", "1").revision > lost
    with pytest.raises(OutOfRange, match=f"promoted at revision {shared}: "):
        keys_since(two, lost, 1)


def test_first_leader_is_not_given_the_revision_of_a_later_promotion(site: Site) -> None:
    core = site.node("core")
    region = site.node("region", leaders=(core,))
    site.start(core, region, edge := site.node("edge", leaders=(region,)))
    there, here, below = map(site.client, (core, region, edge))
    there.table("table").put("first", "1")
    wait_until_equal(there, below, "table")
    core.kill_9()
    promote(here)
    below.table("table").put("second", "1")
    region.kill_9()
    promote(below)
    core.flags += site.following(edge)
    core.start()
    wait_for_state(site.client(core), "table", "until another cluster was promoted: run")


def test_old_leader_continues_above_the_revisions_of_its_lost_successor(site: Site) -> None:
    core = site.node("core")
    site.start(core, region := site.node("region", leaders=(core,)))
    there, here = site.client(core), site.client(region)
    there.table("table").put("shared", "1")
    wait_until_equal(there, here, "table")
    region.kill_9()
    own = there.table("table").put("own", "1").revision
    core.kill_9()
    region.start()
    (here := site.client(region)).promote(force=True)
    lost = here.table("table").put("lost", "1").revision
    core.start()
    wait_for_state(there := site.client(core), "table", "until another cluster was promoted")
    region.kill_9()

    there.promote(force=True)
    assert there.table("table").put("new", "1").revision > lost
    assert keys_since(there, own, 1) == [b"new"]
    with pytest.raises(OutOfRange, match="are lost"):
        keys_since(there, lost, 1)
    with pytest.raises(OutOfRange, match="was skipped by a promotion"):
        there.table("table").get("lost", at=lost)
    assert there.table("table").exists("own", at=own)


def test_held_table_continues_above_a_restore_that_it_lacks(site: Site, tmp_path: Path) -> None:
    core = site.node("core")
    site.start(core, region := site.node("region", leaders=(core,)))
    there, here = site.client(core), site.client(region)
    there.table("table").put("key", "1")
    wait_until_equal(there, here, "table")
    here.hold("table")
    there.backup(tmp_path / "backup")
    there.restore(tmp_path / "backup")
    lost = there.table("table").put("lost", "1").revision
    wait_until(lambda: here.replication().tables[0].leader_revision >= lost, "the heartbeat")
    core.kill_9()
    promote(here)
    assert here.table("table").put("new", "1").revision > lost
    assert here.table("later").put("new", "1").revision > lost


def test_restarted_node_continues_above_what_the_other_nodes_have_heard(
    site: Site, tmp_path: Path
) -> None:
    site.start(core := site.node("core"))
    nodes = [site.node(f"region-{number}", leaders=(core,)) for number in range(3)]
    set_members(nodes, lambda _, called: nodes[called - 1].raft_port)
    (there := site.client(core)).table("table").put("key", "1")
    with running(nodes):
        wait_until_equal(there, here := site.client(nodes[1]), "table")
        here.hold("table")
        there.backup(tmp_path / "backup")
        there.restore(tmp_path / "backup")
        lost = there.table("table").put("lost", "1").revision
        wait_until(lambda: here.replication().tables[0].leader_revision >= lost, "the heartbeat")
        core.kill_9()
        nodes[0].restart()
        promote(restarted := site.client(nodes[0]))
        assert restarted.table("table").put("new", "1").revision > lost
        assert restarted.table("later").put("new", "1").revision > lost


def test_old_leader_detects_promotion_steps_down_and_takes_over_again(site: Site) -> None:
    core = site.node("core")
    region = site.node("region", leaders=(core,))
    site.start(core, region, edge := site.node("edge", leaders=(core, region)))
    there, here, below = (site.client(node) for node in (core, region, edge))
    there.table("table").put("first", "1")
    for client in here, below:
        wait_until_equal(there, client, "table")
    last = there.table("table").put("second", "1").revision
    wait_until_equal(there, here, "table")
    region.kill_9()
    edge.kill_9()
    there.table("table").put("lost", "1")
    core.kill_9()
    site.start(region, edge)
    asked = subprocess.run(region.asking("replication", "promote", "--yes"), capture_output=True)
    assert asked.stdout.split()[-2:] == [b"table", b"%d" % last], asked.stderr
    here = site.client(region)
    here.table("table").put("new", "1")
    wait_until_equal(here, below := site.client(edge), "table")

    region.kill_9()
    core.start()
    wait_for_state(site.client(core), "table", "until another cluster was promoted")
    assert site.client(core).replication().is_replaced
    assert "a follower was promoted" in fetch(core, "/readyz").text
    region.start()
    here = site.client(region)
    assert here.replication().is_promoted

    core.kill_9()
    core.flags += site.following(region)
    core.start()
    wait_for_state(there := site.client(core), "table", f"which has it up to revision {last}")
    with pytest.raises(FailedPrecondition, match="nothing was written: the table was written here"):
        there.table("table").put("key", "1")
    assert keys_since(there, last, 1) == [b"lost"]
    there.tables.delete("table")
    assert len(wait_until_equal(here, there, "table")) == 3

    before = there.table("table").put("through the core", "1").revision
    assert there.promote(force=True) == {"table": before}
    assert there.table("table").put("back", "1").revision > before
    wait_for_state(here, "table", f"which has it up to revision {before}")
    here.tables.delete("table")
    for client in here, below:
        assert len(wait_until_equal(there, client, "table")) == 5


def test_all_nodes_of_promoted_cluster_accept_writes_and_expire_keys(site: Site) -> None:
    (site.directory / "region").mkdir()
    core = site.node("core")
    nodes = make_nodes(site.directory / "region", 3, *site.following(core))
    core.start()
    there = site.client(core)
    there.table("table").put("key", "1")
    ca = nodes[0].certificate.certificate_path
    with running(nodes):
        clients = [Client(f"localhost:{node.port}", ca=ca, timeout_s=TIMEOUT_S) for node in nodes]
        for client in map(site.stack.enter_context, clients):
            wait_until_equal(there, client, "table")
        clients[0].table("table").put("ends", "1", ttl_s=2)
        assert clients[1].hold() == 1
        with pytest.raises(FailedPrecondition, match="the table is held"):
            wait_until(lambda: not clients[1].table("table").put("key", "2"), "a rejected write")
        core.kill_9()
        assert list(promote(clients[0])) == ["table"]
        wait_until(lambda: len(content(clients[2], "table") or "??") == 1, "the key to expire")
        for number, client in enumerate(clients):
            wait_until(lambda client=client: client.replication().is_promoted, "the promotion")
            client.table("table").put(f"key {number}", "1")
            client.tables.create(f"table {number}")
        assert clients[1].promote() == {}
        wait_until(lambda: len({client.hash() for client in clients}) == 1, "equal hashes")
