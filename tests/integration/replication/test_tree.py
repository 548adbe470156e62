"""A core, a region that follows it and an edge that follows the region have the same tables."""

import random
import subprocess
import time
from collections.abc import Iterator
from itertools import islice
from typing import NamedTuple

import pytest

from regatta.pb.regatta_pb2 import RangeRequest
from regatta_client import Client, FailedPrecondition, OutOfRange, Table, Unimplemented
from testing.daemon import KV, Certificate, Daemon
from testing.waiting import wait_until
from tests.integration.replication.clusters import (
    content,
    is_current_since,
    sites,
    standing_still,
    state_of,
    wait_for_state,
    wait_until_equal,
    write_anything,
)


class Tree(NamedTuple):
    core: Client
    region: Client
    edge: Client
    nodes: list[Daemon]


@pytest.fixture(scope="module")
def tree(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Tree]:
    for site in sites(tmp_path_factory.mktemp("tree"), certificate):
        core = site.node("core")
        region = site.node("region", "--replication.local-tables=own", leaders=(core,))
        nodes = [core, region, site.node("edge", leaders=(region,))]
        site.start(*nodes)
        tree = Tree(*(site.client(node, linearizable=False) for node in nodes), nodes)
        wait_until(lambda edge=tree.edge: not edge.replication().problem, "the edge's leader")
        yield tree
        assert not [line for node in nodes for line in node.stderr.splitlines() if "ERROR" in line]


@pytest.fixture
def name(tree: Tree, request: pytest.FixtureRequest) -> str:
    """The name of a table that exists in all three clusters and is private to the test."""
    tree.edge.table(request.node.name).put("first", "1")
    return request.node.name


@pytest.mark.long
def test_all_clusters_have_same_keys_revisions_and_expiry_times(tree: Tree, name: str) -> None:
    draw = random.Random(1)
    for _ in range(10):
        for _ in range(40):
            write_anything(tree.core.table(name), draw)
        wait_until_equal(tree.core, tree.edge, name)
    assert len(wait_until_equal(tree.core, tree.region, name)) > 5
    assert tree.core.hash(name) == tree.edge.hash(name)


@pytest.mark.smoke
def test_follower_cluster_provides_read_your_writes(tree: Tree, name: str) -> None:
    draw = random.Random(2)
    for _ in range(60):
        write_anything(tree.edge.table(name), draw)
        assert content(tree.edge, name) == content(tree.core, name)


def test_leader_errors_keep_their_status_code(tree: Tree, name: str) -> None:
    tree.core.table(name).put("text", "no number")
    expected = r"^leader error: rpc error: code = FailedPrecondition desc = the value is not"
    with pytest.raises(FailedPrecondition, match=expected):
        tree.region.table(name).increment("text")


def test_min_revision_from_core_works_on_edge(tree: Tree, name: str) -> None:
    for number in range(10):
        revision = tree.core.table(name).put("key", str(number)).revision
        needs = [("regatta-min-revision", str(revision))]
        with tree.nodes[2].channel() as channel:
            found = KV(channel).range(RangeRequest(table=name.encode(), key=b"key"), metadata=needs)
        assert (found.kvs[0].value, found.kvs[0].mod_revision) == (b"%d" % number, revision)


def changes_of(table: Table, since: object, count: int) -> list[tuple[object, ...]]:
    with table.watch(since=since) as watch:
        changes = islice(watch, count)
        return [
            (change.key, change.value, change.revision, change.expired, change.position)
            for change in changes
        ]


def test_watch_resumes_in_any_cluster_from_any_revision(tree: Tree, name: str) -> None:
    table = tree.core.table(name)
    with table.watch() as watch, tree.edge.table(name).watch() as live:
        for part in range(8):
            with standing_still(tree.nodes[1]):  # so that it applies several writes in one entry
                for number in range(10):
                    table.put(f"key {part} {number}", "1")
        table.delete_range(prefix="key 7")
        table.put("short", "1", ttl_s=0.1)
        expected = list(islice(watch, 92))
        assert [one[:3] for one in islice(live, 92)] == [one[:3] for one in expected]
    assert expected[-1].expired
    for begin in (0, 4, 9, 33, 78, 79, 90):
        since = expected[begin].revision
        count = sum(one.revision > since for one in expected)
        found = [changes_of(one.table(name), since, count) for one in tree[:3]]
        assert [one[:4] for one in found[0]] == [one[:4] for one in found[1]]
        assert [one[:4] for one in found[0]] == [one[:4] for one in found[2]]
        assert found[0][-1][4].incarnation == found[2][-1][4].incarnation


def test_watch_from_before_initial_copy_is_out_of_range(tree: Tree, name: str) -> None:
    with pytest.raises(OutOfRange, match="no longer known"):
        changes_of(tree.edge.table(name), 1, 1)


def test_mirror_on_follower_cluster_receives_changes(tree: Tree, name: str) -> None:
    with tree.edge.table(name).mirror() as mirror:
        tree.core.table(name).put("second", "2")
        wait_until(lambda: dict(mirror) == {b"first": b"1", b"second": b"2"}, "the change")


def test_emptied_or_restored_table_is_replicated(tree: Tree, name: str, tmp_path) -> None:
    table = tree.core.table(name)
    table.put("second", "2")
    tree.core.backup(tmp_path, tables=[name])
    table.delete_range(everything=True)
    table.put("third", "3")
    assert len(wait_until_equal(tree.core, tree.edge, name)) == 1
    with pytest.raises(FailedPrecondition, match="restore the table on the leader cluster"):
        tree.region.restore(tmp_path)
    tree.core.restore(tmp_path)
    assert len(wait_until_equal(tree.core, tree.edge, name)) == 2
    tree.nodes[1].wait_for_line(f"copying table {name} again")


@pytest.mark.long
def test_deleted_table_is_kept_until_recreated(tree: Tree, name: str) -> None:
    tree.core.tables.delete(name)
    for follower in tree.region, tree.edge:
        wait_for_state(follower, name, "kept for a day")
        assert follower.table(name)["first"] == b"1"
    tree.core.table(name).put("second", "2")
    assert len(wait_until_equal(tree.core, tree.edge, name)) == 1
    tree.core.tables.delete(name)
    wait_for_state(tree.edge, name, "kept for a day")
    tree.edge.tables.delete(name)
    wait_until(lambda: state_of(tree.edge, name) is None, "the table to disappear")


def test_tables_are_created_and_deleted_on_leader_cluster(tree: Tree, name: str) -> None:
    with pytest.raises(Unimplemented, match="method Create not implemented for follower"):
        tree.region.tables.create("another")
    with pytest.raises(Unimplemented, match="method Delete not implemented for follower"):
        tree.region.tables.delete(name)
    tree.core.tables.create("empty")
    assert wait_until_equal(tree.core, tree.edge, "empty") == []


def test_local_table_is_not_replicated_in_either_direction(tree: Tree) -> None:
    tree.region.table("own").put("key", "of the region")
    tree.core.table("own").put("key", "of the core")
    tree.edge.table("after own").put("key", "1")
    assert tree.region.table("own")["key"] == b"of the region"
    assert content(tree.edge, "own") is None


@pytest.mark.long
def test_follower_does_not_continue_backup_of_core(tree: Tree, name: str, tmp_path):
    (tmp_path / "edge").mkdir()
    for client, directory in (tree.core, tmp_path), (tree.edge, tmp_path / "edge"):
        client.backup(directory, tables=[name])
    tree.edge.table(name).put("second", "2")
    for directory in tmp_path, tmp_path / "edge":
        tree.edge.backup(directory, tables=[name], incremental=True)
        tree.core.table(name).delete_range(everything=True)
        tree.core.restore(directory)
        assert tree.core.table(name).count() == 2
        wait_until_equal(tree.core, tree.edge, name)


@pytest.mark.long
def test_replication_status_shows_lag_and_followers(tree: Tree, name: str) -> None:
    revision = tree.edge.table(name).put("key", "1").revision
    wait_until(
        lambda: [follower.depth for follower in tree.core.replication().followers] == [1, 2],
        "reports",
    )
    region, edge = tree.core.replication().followers
    assert region.cluster != edge.cluster
    assert [other.cluster for other in tree.region.replication().followers] == [edge.cluster]
    wait_until(lambda: state_of(tree.edge, name) == "", "the table to be followed")
    status = tree.edge.replication()
    (table,) = [table for table in status.tables if table.name == name]
    assert (table.revision, table.waits_for, status.problem) == (revision, "", "")
    assert table.lag_s >= 0
    now_s = time.monotonic()
    wait_until(lambda: is_current_since(tree.edge, name, now_s), "a newer report from the leader")
    done = subprocess.run(tree.nodes[1].asking("replication", "status"), capture_output=True)
    lines = done.stdout.decode().splitlines()
    assert lines[0].startswith(f"following https://localhost:{tree.nodes[0].port}, as of ")
    assert lines[1].split() == ["TABLE", "REVISION", "LEADER", "LAG", "STATE"]
    assert [line.split()[-1] for line in lines if line.startswith(name)] == ["followed"]
    assert lines[-2].split() == ["FOLLOWER", "CLUSTER", "TABLES", "LAG", "STATE"]
    assert edge.cluster in lines[-1]
