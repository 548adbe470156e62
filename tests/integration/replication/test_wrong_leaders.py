"""An empty, stale or unreachable leader cluster never deletes, rewinds or blocks followed data."""

import sys
import time
from pathlib import Path

import pytest

from regatta.base import limits
from regatta_client import Client, DeadlineExceeded, FailedPrecondition, Unavailable
from testing.waiting import wait_until
from tests.integration.auth import files
from tests.integration.daemon.scrape import fetch
from tests.integration.replication.clusters import (
    SHORT_LOG,
    Site,
    compact_beyond,
    content,
    is_current_since,
    standing_still,
    wait_for_problem,
    wait_for_state,
    wait_until_equal,
)
from tests.integration.replication.directories import copy_directories, put_back
from tests.integration.replication.two_clusters import Two

pytestmark = pytest.mark.long

# A node that does not know the last writes of its tables, as if an older version had copied them.
WITHOUT_LAST_WRITES = """import sys
from regatta.replication.followed_table import FollowedTable
FollowedTable.identify = lambda _, position: position
from regatta.cli.main import main
sys.exit(main())"""


@pytest.fixture
def two(site: Site) -> Two:
    return Two(site)


def test_leader_that_lost_its_directories_is_not_followed(two: Two) -> None:
    put_back(two.core, None)
    two.write("of another cluster", "second", "third")
    wait_for_problem(two.here, "belong to another cluster")
    assert two.keys() == [b"first"]
    assert "regatta_replication_connected 0.0" in fetch(two.follower, "/metrics").text
    with pytest.raises(Unavailable, match=r"nothing was written: .* belong to another cluster"):
        two.here.table("table").put("key", "1")
    two.here.tables.delete("table")
    assert len(wait_until_equal(two.there(), two.here, "table")) == 3


def test_rolled_back_leader_never_rewinds_follower(two: Two, tmp_path: Path) -> None:
    copy_directories(two.core, tmp_path / "copy")
    two.write("lost 1", "lost 2", "lost 3")
    kept = wait_until_equal(two.there(), two.here, "table")
    put_back(two.core, tmp_path / "copy")
    wait_for_state(two.here, "table", "changes that the leader has lost")
    two.follower.wait_for_line("the leader has only revision")
    with pytest.raises(FailedPrecondition, match="nothing was written"):
        two.here.table("table").put("key", "1")
    two.follower.kill_9()
    two.write(*"abcdefgh")
    two.there().table("table").delete_range(everything=True)
    two.there().tables.delete("table")
    two.write("of a new table")
    two.follower.start()
    two.there().table("later").put("key", "1")
    wait_until_equal(two.there(), two.here, "later")
    assert content(two.here, "table") == kept
    assert "regatta_replication_stopped_tables 1.0" in fetch(two.follower, "/metrics").text
    assert "1 table is not followed" in fetch(two.follower, "/readyz").text
    two.here.tables.delete("table")
    assert len(wait_until_equal(two.there(), two.here, "table")) == 1


def test_diverged_history_with_same_revisions_is_detected(two: Two, tmp_path: Path) -> None:
    copy_directories(two.core, tmp_path / "copy")
    two.write("lost")
    wait_until_equal(two.there(), two.here, "table")
    two.follower.kill_9()
    put_back(two.core, tmp_path / "copy")
    two.write("other", "later")
    two.follower.start()
    two.follower.wait_for_line("the leader has a different write at revision")
    assert two.keys() == [b"first", b"lost"]


def diverge_before_equal_entries(two: Two, copy: Path, key: str, distance: int) -> None:
    """Stop the follower with a *key* that the core has lost, although their last entries match.

    Writes carry their time, so those entries are the empty ones that begin a term. *distance* other
    entries follow the last write.
    """

    def write_and_restart(key: str) -> None:
        two.write(key)
        table = two.there().table("table")
        for _ in range(distance):
            table.set_retention(3600)
        two.core.restart()

    copy_directories(two.core, copy)
    write_and_restart(key)
    revision = two.there().table("table").history_status().revision
    wait_until(lambda: two.here.table("table").history_status().revision == revision, "the entry")
    two.follower.kill_9()
    put_back(two.core, copy)
    write_and_restart("other")


@pytest.mark.parametrize("distance", [0, limits.searched_entries_max])
def test_last_write_reveals_divergence_before_equal_entries(two, tmp_path, distance) -> None:
    diverge_before_equal_entries(two, tmp_path / "copy", "lost", distance)
    two.follower.start()
    wait_for_state(two.here, "table", "changes that the leader has lost")
    assert two.keys() == [b"first", b"lost"]


def test_comparison_detects_divergence_without_last_write(two: Two, tmp_path: Path) -> None:
    diverge_before_equal_entries(two, tmp_path / "copy", "lost", 0)
    two.follower.executable = sys.executable, "-c", WITHOUT_LAST_WRITES
    two.follower.start()
    wait_for_state(two.here, "table", "the key lost is different or missing at the leader")
    assert "regatta_replication_stopped_tables 1.0" in fetch(two.follower, "/metrics").text
    two.here.tables.delete("table")
    wait_until_equal(two.there(), two.here, "table")
    assert two.keys() == [b"first", b"other"]


@pytest.mark.parametrize("distance", [0, limits.searched_entries_max])
def test_copy_without_later_writes_is_verified_after_restart(two, tmp_path, distance):
    def write_and_restart(key):
        (table := two.there().table("table")).put(key, "1")
        for _ in range(distance):
            table.set_retention(3600)
        two.core.restart()

    copy_directories(two.core, tmp_path / "copy")
    write_and_restart("lost")
    two.site.start(late := two.site.node("late", leaders=(two.core,)))
    wait_until_equal(two.there(), here := two.site.client(late), "table")
    late.kill_9()
    put_back(two.core, tmp_path / "copy")
    write_and_restart("other")
    late.start()
    wait_for_state(here, "table", "changes that the leader has lost")


def test_differing_key_is_shown_only_to_readers_of_table(two: Two, tmp_path: Path) -> None:
    diverge_before_equal_entries(two, tmp_path / "copy", "secret", 0)
    two.follower.executable = sys.executable, "-c", WITHOUT_LAST_WRITES
    subjects = {one: files.subject([{"rights": one}], one) for one in ("read", "write")}
    two.follower.flags += (f"--api.access-filename={files.write(tmp_path / 'acl', subjects)}",)
    two.follower.start()
    wait_for_state(two.site.client(two.follower, token="read"), "table", "the key secret")
    [table] = two.site.client(two.follower, token="write").replication().tables
    assert "differs from the leader's" in table.waits_for
    assert "secret" not in table.waits_for


def test_divergence_compacted_from_log_stops_full_copy(two: Two, tmp_path: Path) -> None:
    copy_directories(two.core, tmp_path / "copy")
    two.write("lost")
    kept = wait_until_equal(two.there(), two.here, "table")
    two.follower.kill_9()
    two.core.flags += SHORT_LOG
    put_back(two.core, tmp_path / "copy")
    table = two.there().table("table")
    compact_beyond(table, table.put("lost", "another value").revision)
    two.follower.start()
    wait_for_state(two.here, "table", "changes that the leader has lost")
    assert content(two.here, "table") == kept


def test_timed_out_writes_do_not_stop_replication(two: Two) -> None:
    hasty = Client(
        f"localhost:{two.follower.port}", ca=two.site.certificate.certificate_path, timeout_s=0.3
    )
    with hasty, standing_still(two.core):
        for number in range(5):
            with pytest.raises(DeadlineExceeded):
                hasty.table("table").put(f"late {number}", "1")
        assert two.keys() == [b"first"]
    two.here.table("table").put("second", "2")
    wait_until_equal(two.there(), two.here, "table")


def test_table_stays_read_only_without_leader_until_restored(two: Two) -> None:
    two.follower.kill_9()
    two.follower.flags = ()
    two.follower.start()
    assert two.keys() == [b"first"]
    for write in (lambda t: t.put("key", "1"), lambda t: t.delete_range(everything=True)):
        with pytest.raises(FailedPrecondition, match="follows a leader cluster"):
            write(two.here.table("table"))
    (backup := two.site.directory / "backup").mkdir()
    two.here.backup(backup)
    two.here.restore(backup)
    two.here.table("table").put("second", "2")
    assert two.keys() == [b"first", b"second"]
    two.follower.kill_9()
    two.follower.flags = two.site.following(two.core)
    two.follower.start()
    wait_for_state(two.here, "table", "a local table has the same name")
    two.here.table("table").put("third", "3")
    assert len(two.keys()) == 3
    assert two.there().table("table").count() == 1


def test_node_that_loses_its_parent_serves_children_and_fails_over(site: Site) -> None:
    core, child = site.node("core"), site.node("child")
    first, second = (site.node(name, leaders=(core,)) for name in ("first", "second"))
    parent = site.node("parent", leaders=(first, child, second))
    child.flags += site.following(parent)
    site.start(core, first, parent)
    there, here, below = site.client(core), site.client(parent), site.client(child)
    there.table("table").put("key", "1")
    wait_until_equal(there, here, "table")
    for node in first, parent:
        node.kill_9()
    site.start(parent, child)
    wait_until_equal(there, below, "table")
    wait_for_problem(here, "replication loop")
    wait_until(lambda: below.replication().tables[0].lag_s > 2, "the lag of the parent")
    there.table("table").put("key", "2")
    second.start()
    wait_until_equal(there, below, "table")
    now_s = time.monotonic()
    wait_until(lambda: is_current_since(below, "table", now_s), "the lag to clear")
