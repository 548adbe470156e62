"""Reads the entries of a table's log. `continuation.open_log` decides whether a reader may."""

from functools import cached_property
from typing import Any, NamedTuple

from regatta.base import limits
from regatta.cluster.replica.replica import Replica
from regatta.raft import Entry
from regatta.storage import RaftLog, ReadSnapshot, TableState
from regatta.tables.history._changes import encode_changes, read_changes
from regatta.tables.history._entries import read_entries
from regatta.tables.history._entry_batches import encode_batches
from regatta.tables.history.revisions import Segment, log_after, segment_after

ENDLESS = 1 << 63  # above all revisions and times
log_wait_s = 0.001  # until the event loop learns of an applied entry


class EntryBatch(NamedTuple):
    """Log entries of a table with their outcomes."""

    entries: bytes  # an encoded Command with only `sequence` set
    previous: int  # the revision before the first entry
    revision: int  # revision of the last entry
    checksum: int  # checksum of the last entry


class Batches(NamedTuple):
    """The result of one read for a follower cluster."""

    batches: list[EntryBatch]
    last_index: int  # of the last entry that was read completely
    withheld_ms: int  # the time of the write before which the read stopped, if any


class Changes(NamedTuple):
    """The result of one read for a watch."""

    responses: list[bytes]  # encoded WatchResponses
    last_index: int  # of the last entry that was read
    revision: int


class LogReader:
    """Reads the entries after an index, as of one read snapshot.

    Each read stays within one segment. The methods that take the node's *log* read its LMDB
    environment, which lags a little, so they may return nothing. They may run in a thread; the
    others must run on the event loop's thread.
    """

    def __init__(
        self, snapshot: ReadSnapshot, replica: Replica, table: TableState, index: int, revision: int
    ) -> None:
        """*revision* is the reader's, which may lie within the next entry of a followed table."""
        self._snapshot, self._replica, self.table = snapshot, replica, table
        self.index, self.revision = index, revision

    @cached_property
    def _segment(self) -> Segment:
        return segment_after(self._snapshot, self.table, self.index)

    def _entries(self, last_index: int, bytes_max: int) -> tuple[list[Entry], int]:
        """Return the next entries, and the index that a read of any size could reach."""
        log, logged_index = log_after(self._replica, self.index)
        reach = min(last_index, self._segment.last_index, logged_index)
        entries = log.entries(self.index + 1, reach + 1, bytes_max) if self.index < reach else []
        return entries, reach

    def is_within(self, last_index: int, bytes_max: int) -> bool:
        """Return whether one read of *bytes_max* gets as near to an index as any read does."""
        entries, reach = self._entries(last_index, bytes_max)
        return not entries or entries[-1].index == reach

    def batches(self, last_index: int, last: int = ENDLESS, until_ms: int = ENDLESS) -> Batches:
        """Return the next batches, up to an index, the revision *last* and the time *until_ms*."""
        entries, _ = self._entries(last_index, limits.follower_batch_bytes)
        found, index, withheld_ms = encode_batches(
            *(self._snapshot, self._replica.id, entries, self.revision),
            is_followed=self._segment.is_followed,
            revision_offset=self._segment.offset,
            last=last,
            until_ms=until_ms,
        )
        batches, previous = [], self.revision
        for encoded, revision, checksum in found:
            batches.append(EntryBatch(encoded, previous, revision, checksum))
            previous = revision
        return Batches(batches, index or self.index, withheld_ms)

    def changes(
        self, last_index: int, bytes_max: int, selected: tuple[bytes, bytes], **options: Any
    ) -> Changes:
        """Return the next changes to the *selected* keys. See `encode_changes` for *options*."""
        entries, _ = self._entries(last_index, bytes_max)
        if not entries:
            return Changes([], self.index, self.revision)
        table, options = self._segment.limit(self.table), options | self._upstream_option()
        return Changes(*encode_changes(self._snapshot, table, entries, *selected, **options))

    def stored_changes(
        self, log: RaftLog, bytes_max: int, selected: tuple[bytes, bytes], **options: Any
    ) -> Changes:
        """Return the same as `changes`, up to the table's applied index."""
        if log.has_discarded_entries:
            return Changes([], self.index, self.revision)
        table, options = self._segment.limit(self.table), options | self._upstream_option()
        return Changes(
            *read_changes(self._snapshot, log, table, self.index, bytes_max, *selected, **options)
        )

    def _upstream_option(self) -> dict[str, int]:
        return {"leader_revision": self.revision if self._segment.is_followed else 0}

    def stored_entries(self, log: RaftLog) -> tuple[bytes, int, int]:
        """Return the next entries for a snapshot chunk, and the index and term of the last one."""
        if log.has_discarded_entries:
            return b"", self.index, 0
        table = self._segment.limit(self.table)
        return read_entries(
            self._snapshot, log, table, self.index, limits.transfer_entries_bytes_max
        )
