"""The revisions of tables that follow another cluster: those of their origin, not of their logs.

Each entry of such a table's log applies a batch of the origin's entries. How far that has come is
stored like the position of a topic.
"""

import struct
from typing import NamedTuple

from regatta import limits
from regatta.errors import TABLE_NOT_FOUND
from regatta.errors import NotFound
from regatta.errors import Unavailable
from regatta.history._batches import first_batch
from regatta.history.reading import check_known
from regatta.history.waiting import wait_for_revision
from regatta.pb.mvcc_pb2 import Command
from regatta.replica.replica import Replica
from regatta.store import ReadSnapshot
from regatta.store import TableState
from regatta.store._env import Environment

# No topics of Kafka have these names; the state machine knows them, too.
TOPIC = "(leader)"
HOLD_TOPIC = "(hold)"  # its position is 1 while the table is held
PROMOTED_TOPIC = "(promoted)"  # its position and id are the fields of ForeignPart
AWAITED = b"\xff" * 16  # the incarnation of a table until its first copy is complete
TOPIC_ID = struct.Struct("<16sI??")  # the fields of Origin beside the revision
ENDLESS = 1 << 63  # above all indexes
probed_entries = 16  # that are read at once in the search for a revision


class Origin(NamedTuple):
    """How much a table has of the one that it follows."""

    cluster: bytes  # the id of the cluster that takes its writes; empty before the first copy
    revision: int
    checksum: int = 0  # of the log entry of that revision; 0 if it isn't known
    has_diverged: bool = False  # that cluster has lost changes that this table has
    was_own: bool = False  # this cluster took its writes, until that one was promoted
    is_held: bool = False  # it takes no changes until a person releases it

    def source(self, previous: int) -> Command.Source:
        """Return the source of a command that brings a table here from the revision *previous*."""
        rest = TOPIC_ID.pack(self.cluster, self.checksum, self.has_diverged, self.was_own)
        return Command.Source(topic=TOPIC, previous=previous, next=self.revision, topic_id=rest)


class ForeignPart(NamedTuple):
    """The first part of a table's log, whose entries have the revisions of another cluster."""

    revision: int  # the last of these
    end: int  # its last index; ENDLESS unless the table was promoted

    def source(self, previous: int) -> Command.Source:
        """Return the source of a command that stores this over the revision *previous*."""
        return Command.Source(
            topic=PROMOTED_TOPIC,
            previous=previous,
            next=self.revision,
            topic_id=self.end.to_bytes(8),
        )


def is_topic(name: str) -> bool:
    """Return whether a table's position is that of a topic of Kafka."""
    return name not in (TOPIC, HOLD_TOPIC, PROMOTED_TOPIC)


def origin_of(snapshot: ReadSnapshot, table: TableState) -> Origin | None:
    """Return how much a table has of the one that it follows, None if it follows none."""
    if table.incarnation == AWAITED:
        return Origin(b"", 0)
    is_held = False
    for position in snapshot.positions(table.group):  # sorted by topic
        if position.topic == HOLD_TOPIC:
            is_held = position.next > 0
        elif position.topic == TOPIC and position.next:
            cluster, checksum, has_diverged, was_own = TOPIC_ID.unpack(position.topic_id)
            return Origin(cluster, position.next, checksum, has_diverged, was_own, is_held)
    return None


def promotion_of(snapshot: ReadSnapshot, table: TableState) -> ForeignPart | None:
    """Return what a promotion has stored of a table; it counts once the table follows no more."""
    for position in snapshot.positions(table.group):
        if position.topic == PROMOTED_TOPIC:
            return ForeignPart(position.next, int.from_bytes(position.topic_id))
    return None


def foreign_part(snapshot: ReadSnapshot, table: TableState) -> ForeignPart | None:
    """Return how much of a table's log is of another cluster, None if nothing is."""
    origin = origin_of(snapshot, table)
    if origin is None or origin.was_own:
        return promotion_of(snapshot, table)
    return ForeignPart(origin.revision, ENDLESS)


def foreign_end(snapshot: ReadSnapshot, table: TableState, index: int) -> int:
    """Return up to which index the entries after *index* are of another cluster, 0 if none is."""
    part = foreign_part(snapshot, table)
    return part.end if part is not None and index < part.end else 0


def copied_revision(snapshot: ReadSnapshot, name: bytes) -> int:
    """Return the revision that a table has of another cluster, 0 without a complete copy."""
    table = snapshot.find(name)
    origin = origin_of(snapshot, table) if table else None
    return origin.revision if origin else 0


def revision_of(snapshot: ReadSnapshot, table: TableState) -> int:
    """Return the newest revision of a table."""
    origin = origin_of(snapshot, table)
    return table.applied_index if origin is None or origin.was_own else origin.revision


def readable(table: TableState | None) -> TableState:
    """Return a table that clients can read. Raises NotFound, or Unavailable if it is awaited."""
    if table is None:
        raise NotFound(TABLE_NOT_FOUND)
    if table.incarnation == AWAITED:
        raise Unavailable("the table is being copied from the leader's cluster")
    return table


async def wait_for_origin(data: Environment, replica: Replica, name: bytes, revision: int) -> int:
    """Return a table's revision once it is at least *revision*, or the replica has stopped."""
    while True:
        with ReadSnapshot(data) as snapshot:
            table = snapshot.find(name)
            found = revision_of(snapshot, table) if table and table.group == replica.id else 0
        if found >= revision or replica.failure:
            return found
        await wait_for_revision(replica, replica.done + 1)


def history_begin(snapshot: ReadSnapshot, replica: Replica) -> int:
    """Return the index after which the entries of a log tell what they changed."""
    # The log is compacted before the outcomes are, so that the snapshot has all of them.
    return max(replica.log.compacted_index, snapshot.history(replica.id).changes_after)


def index_of(snapshot: ReadSnapshot, replica: Replica, table: TableState, revision: int) -> int:
    """Return the index after which a table's log has the changes after a revision that it has.

    Raises OutOfRange if they are no longer known.
    """
    low, part = history_begin(snapshot, replica), foreign_part(snapshot, table)
    if part is None or part.end <= max(revision, low - 1):
        check_known(revision, low)
        return revision
    if revision >= part.revision:
        return min(table.applied_index, part.end)
    high = min(table.applied_index, part.end, replica.log.last_index())
    found = next_batch(snapshot, replica, low, high)
    check_known(revision, found[1] if found else part.revision)
    assert found is not None
    low = found[0]  # of the last batch so far that begins at or before the revision
    while low < high:
        middle = (low + high) // 2
        found = next_batch(snapshot, replica, middle, high)
        low, high = (found[0], high) if found and found[1] <= revision else (low, middle)
    return low - 1


def next_batch(
    snapshot: ReadSnapshot, replica: Replica, after: int, last: int
) -> tuple[int, int] | None:
    """Return the index of the first batch between two indexes, and the revision before it."""
    while after < last:
        end = min(after + probed_entries, last) + 1
        entries = replica.log.entries(after + 1, end, limits.slice_bytes_max)
        if found := first_batch(snapshot, replica.id, entries):
            return found
        after = entries[-1].index
    return None
