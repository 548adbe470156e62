"""Reads the log entries of a table for a follower cluster."""

from collections.abc import Iterator
from contextlib import contextmanager

from regatta.cluster.replica.replica import Replica
from regatta.pb import following_pb2
from regatta.pb.following_pb2 import TablePosition
from regatta.storage import ReadSnapshot, TableState
from regatta.storage.table_meta import LastWrite
from regatta.tables.history.compacted import Clearance
from regatta.tables.history.continuation import RevisionPosition, open_log
from regatta.tables.history.lineage import LastChange, checksum_of, last_change, last_write
from regatta.tables.history.log_reader import ENDLESS, EntryBatch, LogReader


def position_in(message: TablePosition) -> RevisionPosition:
    """Return the position that a follower or a leader cluster has sent."""
    written = LastWrite(message.last_write.revision, message.last_write.written_ms)
    change = message.last_change
    changed = LastChange(change.revision, change.earliest_ms, change.latest_ms)
    return RevisionPosition(
        message.incarnation, message.revision, message.checksum, written, changed
    )


def position_message(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, revision: int
) -> TablePosition:
    """Return the position of one of a table's revisions, for another cluster."""
    return TablePosition(
        table=table.name,
        incarnation=table.incarnation,
        revision=revision,
        checksum=checksum_of(snapshot, replica, table, revision),
        last_write=last_write(snapshot, replica, table, revision)._asdict(),
    )


def last_change_message(
    snapshot: ReadSnapshot, table: TableState, revision: int
) -> following_pb2.LastChange:
    """Return the last change up to one of a table's revisions, for another cluster."""
    return following_pb2.LastChange(**last_change(snapshot, table, revision)._asdict())


class BatchCursor:
    """A follower cluster's position in a table's log. Use it on the event loop's thread."""

    def __init__(
        self,
        snapshot: ReadSnapshot,
        replica: Replica,
        table: TableState,
        position: RevisionPosition,
        clearance: Clearance,
    ) -> None:
        """Start after *position*. Raises the errors of `open_log`."""
        self._replica, self._incarnation = replica, table.incarnation
        self.revision = position.revision
        self.index = open_log(snapshot, replica, table, position, clearance).index
        self.withheld_ms = 0  # the time of the write before which the last `read` stopped, if any

    @contextmanager
    def holding_log(self) -> Iterator[None]:
        """Keep the entries after the current position during the block, or for a limited time."""
        holds, index = self._replica.log_holds, self.index
        holds.add(index)
        try:
            yield
        finally:
            holds.remove(index)

    def open(self, snapshot: ReadSnapshot, table: TableState) -> LogReader:
        """Return a reader of the next entries. Raises the errors of `open_log`."""
        position = RevisionPosition(self._incarnation, self.revision, log_index=self.index)
        reader = open_log(snapshot, self._replica, table, position)
        self.index = reader.index
        return reader

    def read(
        self, snapshot: ReadSnapshot, table: TableState, last_index: int, until_ms: int = ENDLESS
    ) -> list[EntryBatch]:
        """Return the next batches, up to *last_index* and the time *until_ms*.

        *table* is the table's state in *snapshot*. Raises the errors of `open_log`.
        """
        reader = self.open(snapshot, table)
        batches, self.index, self.withheld_ms = reader.batches(last_index, until_ms=until_ms)
        if batches:
            self.revision = batches[-1].revision
        return batches
