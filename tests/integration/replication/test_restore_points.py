"""Restores to a revision or a time from a backup that was taken at a follower cluster."""

import json
import random

import pytest

from regatta_client import BackupListener
from regatta_client.records import markers_in
from regatta_client.times import EPOCH, MILLISECOND
from tests.integration.daemon.backup_commands import LAST_BACKUP
from tests.integration.daemon.node_calls import metrics
from tests.integration.replication.clusters import Site, wait_until_equal, write_anything

pytestmark = pytest.mark.long


def test_backup_at_follower_has_the_leaders_revisions_and_times(site: Site) -> None:
    core = site.node("core")
    site.start(core, region := site.node("region", leaders=(core,)))
    there, here = site.client(core), site.client(region)
    table, draw = there.table("table"), random.Random(1)
    table.put("lease", "", ttl_s=1000)
    wait_until_equal(there, here, "table")
    (directory := site.directory / "backup").mkdir()
    there.backup(directory)
    (followed := site.directory / "followed").mkdir()
    here.backup(followed)
    here.hold()  # so that one entry of the follower's log has many revisions
    states = {table.revision: dict(table.items())}
    table.touch("lease", 2000)
    for _ in range(12):
        write_anything(table, draw)
        states[table.history_status().revision] = dict(table.items())
    table.put("last", "")
    here.release()
    wait_until_equal(there, here, "table")
    there.backup(directory, incremental=True)
    here.backup(followed, incremental=True)
    markers = list(markers_in(followed / "table.changes"))
    # Only the leader's backup has the deletes that found no key.
    expected_markers = [one[1:] for one in markers_in(directory / "table.changes")]
    assert {marker[1:] for marker in markers} <= set(expected_markers)
    assert markers[0][1:] == expected_markers[0]  # the renewal
    assert all(marker.written_ms for marker in markers)
    for revision, expected in states.items():
        there.restore(followed, to=revision, as_name="copy")
        assert dict(there.table("copy").items()) == expected

    notes: list[str] = []

    class Notes(BackupListener):
        def note(self, text: str) -> None:
            notes.append(text)

    (entry,) = json.loads((followed / "manifest.json").read_text())["tables"]
    end = EPOCH + entry["taken_ms"] * MILLISECOND
    there.restore(followed, to=end, as_name="copy", listener=Notes())
    assert "last" in there.table("copy")
    assert ["taken at a follower cluster" in note for note in notes] == [True]


def test_backup_at_follower_is_recorded_by_that_cluster_alone(site: Site) -> None:
    core = site.node("core")
    site.start(core, region := site.node("region", leaders=(core,)))
    there, here = site.client(core), site.client(region)
    there.table("table").put("key", "")
    wait_until_equal(there, here, "table")
    (directory := site.directory / "backup").mkdir()
    here.backup(directory)
    recorded_s = metrics(region)[LAST_BACKUP]
    assert (recorded_s > 0, metrics(core)[LAST_BACKUP]) == (True, 0)
    there.backup(directory)
    there.table("later").put("key", "")
    wait_until_equal(there, here, "later")
    assert metrics(region)[LAST_BACKUP] == recorded_s
