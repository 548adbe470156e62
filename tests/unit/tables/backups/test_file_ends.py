"""The revisions that an incremental backup records for the earlier files of its chain."""

import pytest

from regatta.pb.replication_pb2 import SnapshotChunk
from regatta_client.backup_files import FileEnd, SavedTable
from regatta_client.blocking.backup import ends_before

INDEX = 40


def revision_after_next_backup(recorded, was_followed, **last):
    ends = [FileEnd("t.bak", recorded, 1000, 1)]
    before = SavedTable("t", "t.bak", "", INDEX, taken_ms=1000, ends=ends, is_followed=was_followed)
    (end,) = ends_before(before, SnapshotChunk(**last))
    return end.revision


@pytest.mark.parametrize("is_followed", [False, True])
def test_recorded_revision_is_kept_even_if_cluster_takes_over_during_next_backup(is_followed):
    assert (
        revision_after_next_backup(39, True, index=49, revision=49, is_followed=is_followed) == 39
    )


@pytest.mark.parametrize(
    ("was_followed", "last", "revision"),
    [
        (False, {"index": 49, "revision": 49}, INDEX),
        (False, {"index": 49}, 0),
        (True, {"index": INDEX, "revision": 7, "is_followed": True}, 7),
        (True, {"index": 49, "revision": 9, "is_followed": True}, 0),
        (True, {"index": 49, "revision": 49}, 0),
    ],
)
def test_unrecorded_revision_is_added_only_if_it_is_known(was_followed, last, revision):
    assert revision_after_next_backup(0, was_followed, **last) == revision
