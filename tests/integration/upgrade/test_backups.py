"""Incremental backups and restore points, between this version and earlier releases."""

import json

import pytest

from regatta_client import Aborted, Unavailable
from testing.daemon import free_port
from testing.waiting import wait_until
from tests.integration.backups.sites import ReplacingListener
from tests.integration.daemon.backup_commands import LAST_BACKUP
from tests.integration.daemon.node_calls import metrics
from tests.integration.replication.clusters import Site, problem_of, wait_until_equal
from tests.integration.upgrade.nodes import run_command as run, start_cluster, start_node, upgrade
from tests.integration.upgrade.releases import NEW, Feature, for_releases, has

pytestmark = pytest.mark.long


def test_release_restores_new_backup_whole_or_up_to_a_revision(site: Site, release: str) -> None:
    old, new = start_node(site, "old", release), start_node(site, "new", NEW)
    table, restored = site.client(new).table("table"), site.client(old).table("table")
    (directory := site.directory / "backup").mkdir()
    table.put("key", "1")
    run(NEW, "backup", new, directory)
    right = table.put("key", "2").revision
    table.put("key", "3")
    run(NEW, "backup", new, directory, "--incremental")
    run(release, "restore", old, directory)
    assert restored["key"] == b"3"
    run(NEW, "restore", old, directory, f"--to={right}")
    assert restored["key"] == b"2"
    table.put("key", "4")
    run(release, "backup", new, directory, "--incremental")
    assert len(json.loads((directory / "manifest.json").read_text())["tables"][0]["changes"]) == 2
    if not has(release, Feature.RESTORE_POINTS):
        with pytest.raises(ValueError, match="can only be restored whole"):
            site.client(new).restore(directory, to=right)
    run(NEW, "restore", old, directory)
    assert restored["key"] == b"4"


@for_releases(lacking=Feature.RESTORE_POINTS)
def test_backup_from_older_node_has_no_points(site: Site, release: str) -> None:
    node = start_node(site, "node", release)
    (directory := site.directory / "backup").mkdir()
    db = site.client(node)
    db.table("table").put("key", "1")
    db.backup(directory)
    early = db.table("table").put("key", "2").revision
    db.table("table").put("key", "3")
    db.backup(directory, incremental=True)
    with pytest.raises(ValueError, match="can only be restored whole"):
        db.restore(directory, to=early)
    upgrade(node)
    db = site.client(node)
    db.restore(directory, as_name="copy")
    assert db.table("copy")["key"] == b"3"
    db.backup(directory, tables=["table"], incremental=True)
    right = db.table("table").put("key", "4").revision
    db.table("table").put("key", "5")
    db.backup(directory, tables=["table"], incremental=True)
    with pytest.raises(ValueError, match="can only be restored whole"):
        db.restore(directory, to=early)
    db.restore(directory, to=right)
    assert db.table("table")["key"] == b"4"


def test_chain_of_release_is_kept_but_not_continued(site: Site, release: str) -> None:
    node = start_node(site, "node", release)
    (directory := site.directory / "backup").mkdir()
    for value, flags in ("1", []), ("2", ["--incremental"]):
        site.client(node).table("table").put("key", value)
        run(release, "backup", node, directory, *flags)
    upgrade(node)
    db = site.client(node)
    db.table("table").put("key", "3")
    run(NEW, "backup", node, directory, "--verify")
    run(NEW, "backup", node, directory, "--incremental")
    (earlier,) = [path for path in directory.iterdir() if path.is_dir()]
    assert [path.suffix for path in directory.glob("table*")] == [".bak"]
    for version, place, value in (
        (release, earlier, b"2"),
        (NEW, earlier, b"2"),
        (release, directory, b"3"),
    ):
        run(version, "restore", node, place)
        assert db.table("table")["key"] == value


def test_plain_backup_replaces_that_of_release_only_for_the_same_cluster(
    site: Site, release: str
) -> None:
    old, other = start_node(site, "old", release), start_node(site, "other", NEW)
    for node in old, other:
        site.client(node).table("table").put("key", "1")
    for name, node, count in ("same", old, 1), ("other", other, 2):
        (directory := site.directory / f"backup at {name}").mkdir()
        run(release, "backup", old, directory)
        for _ in range(2):
            run(NEW, "backup", node, directory)
        assert len(list(directory.rglob("*.bak"))) == count


def test_run_fails_if_older_node_comes_back_empty(site: Site, release: str) -> None:
    node = start_node(site, "node", release)
    db, directory = site.client(node), site.directory / "backup"
    for name in "ab":
        db.table(name).put("key", "saved")
    db.backup(directory)
    with pytest.raises(Aborted, match="another cluster"):
        db.backup(directory, listener=ReplacingListener(node, db))
    db.restore(directory)
    assert db.table("b")["key"] == b"saved"


@for_releases(having=Feature.FOLLOWERS)
def test_promoted_cluster_keeps_backup_of_older_leader(site: Site, release: str) -> None:
    hub = start_node(site, "hub", release)
    site.client(hub).table("table").put("key", "1")
    region = site.client(start_node(site, "region", NEW, *site.following(hub)))
    wait_until_equal(site.client(hub), region, "table")
    site.client(hub).backup(directory := site.directory / "backup")
    hub.kill_9()
    wait_until(lambda: problem_of(region), "the loss of the leader")
    region.promote()
    region.backup(directory)
    assert len(list(directory.rglob("*.bak"))) == 2


@for_releases(having=Feature.DELAYS)
def test_older_follower_gets_no_increments(site: Site, release: str) -> None:
    hub = start_node(site, "hub", NEW)
    at_hub, directory = site.client(hub), site.directory / "backup"
    at_hub.table("table").put("key", "old")
    region = site.client(start_node(site, "region", release, *site.following(hub)))
    wait_until_equal(at_hub, region, "table")
    region.backup(directory)
    region.hold("table")
    at_hub.table("table").put("key", "new")
    region.release("table", net=True)
    wait_until_equal(at_hub, region, "table")
    region.backup(directory, incremental=True)
    at_hub.restore(directory, as_name="copy")
    assert at_hub.table("copy")["key"] == b"new"


@for_releases(having=Feature.FOLLOWERS)
def test_older_follower_without_tables_is_not_backed_up(site: Site, release: str) -> None:
    node = start_node(
        site, "region", release, f"--replication.leader-address=127.0.0.1:{free_port()}"
    )
    with pytest.raises(Unavailable, match="lacks tables of its leader"):
        site.client(node).backup(site.directory / "backup")


@for_releases(lacking=Feature.BACKUP_RECORD)
def test_backup_is_recorded_only_once_all_nodes_are_upgraded(site: Site, release: str) -> None:
    old, *new = start_cluster(site, [release, NEW, NEW])
    site.client(old).table("table").put("key", "1")
    (directory := site.directory / "backup").mkdir()
    for node in old, new[0]:
        run(NEW, "backup", node, directory)
    assert [metrics(node)[LAST_BACKUP] for node in new] == [0, 0]
    upgrade(old)
    run(NEW, "backup", old, directory)
    assert metrics(old)[LAST_BACKUP] > 0


@for_releases(Feature.REVISION_FLOORS)
def test_tokens_stay_above_those_of_a_restore_by_the_release(site: Site, release: str) -> None:
    def restored_token(name: str, version: str, directory) -> int:
        run(version, "restore", node := start_node(site, name, version), directory)
        return site.client(node).table("table").put("lock", "").revision

    first, second = site.directory / "first", site.directory / "second"
    first.mkdir()
    old = start_node(site, "old", release)
    site.client(old).table("table").put("key", "1")
    run(release, "backup", old, first)
    assert 10**15 < restored_token("a", release, first) < restored_token("b", NEW, first)
    upgrade(old)
    run(NEW, "backup", old, first, "--incremental")
    assert restored_token("c", NEW, first) < 10**14

    long = start_node(site, "long", release)
    run(release, "restore", long, first)
    upgrade(long)
    run(NEW, "backup", long, second)
    last = site.client(long).table("table").put("lock", "").revision
    assert 10**15 < last < restored_token("d", NEW, second)
