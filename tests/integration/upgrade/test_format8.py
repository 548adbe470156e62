"""Checks that added TTLs and raised revisions are never dropped silently next to old releases."""

from pathlib import Path

import pytest

from regatta_client import FailedPrecondition, Table, Unavailable, Unimplemented
from testing.waiting import wait_until
from tests.integration.replication.clusters import Site, wait_until_equal
from tests.integration.upgrade.nodes import (
    backup,
    equal_records,
    has_copied_again,
    records,
    restore,
    run_command,
    start_cluster,
    start_node,
    upgrade,
)
from tests.integration.upgrade.releases import NEW, Feature, for_releases, has
from tests.integration.upgrade.writes import TABLE, Workload

pytestmark = pytest.mark.long
HOUR_S = 3600


def assert_refused(table: Table, error: type[Exception], words: str) -> None:
    with pytest.raises(error, match=words):
        table.increment("counter", ttl_s=HOUR_S)
    with pytest.raises(error, match=words):
        table.touch("plain", HOUR_S, add_ttl=True)
    assert table.get("counter", linearizable=True) is None
    assert not table.get("plain", linearizable=True).deadline_ms


def is_accepted(table: Table) -> bool:
    try:
        return table.touch("plain", HOUR_S, add_ttl=True)
    except (FailedPrecondition, Unavailable):
        return False


@for_releases(lacking=Feature.ADDED_TTLS)
def test_old_node_and_old_leader_reject_adding_ttl(site: Site, release: str) -> None:
    leader = start_node(site, "leader", release)
    there = site.client(leader)
    there.table(TABLE).put("plain", "1")
    assert_refused(there.table(TABLE), Unimplemented, "does not support .*TTL")
    if has(release, Feature.FOLLOWERS):
        here = site.client(start_node(site, "follower", NEW, *site.following(leader)))
        wait_until_equal(there, here, "table")
        assert_refused(here.table(TABLE), FailedPrecondition, "upgrade the leader")


@for_releases(having=Feature.TTLS, lacking=Feature.ADDED_TTLS | Feature.REVISION_FLOORS)
def test_mixed_cluster_adds_ttls_and_raises_revisions_once_upgraded(
    site: Site, release: str
) -> None:
    nodes = start_cluster(site, [NEW, NEW, release])
    Workload(nodes).wait_until_ready(nodes[0])
    table = site.client(nodes[0]).table(TABLE)
    table.put("plain", "1")
    assert_refused(table, FailedPrecondition, "upgrade all nodes")
    chunks = backup(nodes[0], TABLE)
    restore(nodes[0], TABLE, chunks)
    nodes[0].wait_for_line("may be lower than before its backup")
    assert equal_records(nodes, TABLE)[b"plain"].mod_revision < 1000
    upgrade(nodes[2])
    wait_until(lambda: is_accepted(table), "a touch that adds a TTL")
    table.increment("counter", ttl_s=HOUR_S)
    found = equal_records(nodes, TABLE)
    assert found[b"plain"].deadline_ms
    assert found[b"counter"].deadline_ms
    restore(nodes[0], TABLE, chunks)
    assert equal_records(nodes, TABLE)[b"plain"].mod_revision > 10**15


@for_releases(having=Feature.FOLLOWERS)
@pytest.mark.parametrize("is_mixed", [False, True], ids=["old", "mixed"])
def test_older_followers_get_same_expiry_times_and_revisions(
    site: Site, release: str, is_mixed: bool
) -> None:
    leader = start_node(site, "leader", NEW)
    table = site.client(leader).table(TABLE)
    table.put("plain", "1")
    if is_mixed:
        followers = start_cluster(site, [NEW, NEW, release], *site.following(leader))
    else:
        followers = [start_node(site, "follower", release, *site.following(leader))]

    def wait_for_followers() -> None:
        expected = records(leader, TABLE)
        wait_until(
            lambda: all(records(follower, TABLE) == expected for follower in followers), "followers"
        )

    wait_for_followers()
    for _ in range(3):
        table.increment("counter", ttl_s=HOUR_S)
    table.touch("counter", 2 * HOUR_S, add_ttl=True)
    wait_for_followers()
    assert not any(map(has_copied_again, followers))
    table.touch("plain", HOUR_S, add_ttl=True)
    wait_for_followers()
    if has(release, Feature.ADDED_TTLS):
        assert not any(map(has_copied_again, followers))
    else:
        assert any("upgrade all its nodes" in other.stderr for other in followers)
    restore(leader, TABLE, backup(leader, TABLE))
    table.increment("counter", ttl_s=HOUR_S)
    wait_for_followers()


def test_restore_with_released_command_raises_revisions_above_all_tokens(
    site: Site, release: str, tmp_path: Path
) -> None:
    old, new = start_node(site, "old", release), start_node(site, "new", NEW)
    table = site.client(old).table(TABLE)
    table.put("key", "1")
    (directory := tmp_path / "backup").mkdir()
    run_command(release, "backup", old, directory)
    last = max(table.put("key", "2").revision for _ in range(50))
    run_command(release, "restore", new, directory)
    assert records(new, TABLE)[b"key"].create_revision > last
    with site.client(new).lock("job") as lock:
        assert lock.token > last
