"""The consumer's state for one topic. This module uses no clock or network."""

import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from regatta.base.waiting import Backoff
from regatta.config.topic_settings import TopicSettings
from regatta.kafka._topic_batch import Cursor, TopicBatch
from regatta.kafka.backlog import TopicBacklog
from regatta.kafka.catch_up import CatchUp, unknown
from regatta.kafka.decoding.protocol import merged_tables
from regatta.kafka.descriptions import Description
from regatta.kafka.obstacles import OF_TABLES, SPACE, TopicBlocker
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.tables.engine import Position

markers_s_min = 90.0  # shorter retention cannot be checked, since ends are requested every 30 s
completeness_interval_s = 600.0  # between updates of the stored completeness time
backlog_min = 10_000  # records; a topic that falls this far behind is catching up


def new_backoff() -> Backoff:
    """Return the pauses after failures of a topic, or of the whole consumer."""
    return Backoff(0.5, 60.0, growth=1.5, jitter=(0.5, 1.5))


class DecodingVerdict(NamedTuple):
    """What a check has found in the records before a position; the fields of Command.Source."""

    decoding: Command.Source.Decoding
    source_table: int


@dataclass
class Topic:
    """This node's partitions of a topic, and the batches in flight."""

    settings: TopicSettings
    progress: CatchUp
    ttl_ms: int = 0  # TTL of its records, counted from their timestamps; 0 for no expiry
    id: bytes = b""  # differs from that of an earlier topic with the same name; b"" if unknown
    cursors: dict[int, Cursor] = field(default_factory=dict)  # by partition
    in_flight: int = 0  # batches
    # After an error a topic is held: its records are ignored until all batches in flight have
    # ended, and then it continues from the stored positions.
    held: bool = False
    resume_at_s: float = 0.0
    failures: int = 0  # consecutive
    backoff: Backoff = field(default_factory=new_backoff)
    obstacle: TopicBlocker | None = None  # remains during retries, until one of them passes it
    # By partition: the offset up to which all records are applied, the offset committed to the
    # group, and the end offset when it was reached. Transaction markers can put the end offset
    # beyond the last record.
    applied: dict[int, int] = field(default_factory=dict)
    committed: dict[int, int] = field(default_factory=dict)
    ends: dict[int, int] = field(default_factory=dict)
    # The table must be complete (fully caught up) at least once per tombstone retention period.
    # By partition: a time and the partition's end offset at that time, and the last completeness
    # time that was proposed.
    markers_s: float = math.inf  # how long tombstones are retained
    marks: dict[int, tuple[int, int]] = field(default_factory=dict)
    proposed_complete_ms: dict[int, int] = field(default_factory=dict)
    # The brokers have lost records that the table has. The positions may not store that yet.
    has_lost: bool = False
    ttl_differs: bool = False  # the table has records that were stored with a different TTL
    is_outdated: bool = False  # the table has records that an earlier version decoded differently
    verdicts: dict[int, DecodingVerdict] = field(
        default_factory=dict
    )  # not stored yet, by partition
    is_compacted: bool = False
    is_refillable: bool = False  # only compaction removes its records
    sparse_partitions: set[int] = field(default_factory=set)  # whose last poll had gaps
    has_transactions: bool | None = None  # None until that matters
    # In a cluster: the backlog that one node reads for all, whether to look for one before reading
    # continues, and the sum of the stored positions of all partitions, which a reset lowers.
    backlog: TopicBacklog | None = None
    may_have_backlog: bool = False
    stored_total: int = 0
    lag: int = unknown  # unread records
    record_count: int = 0
    byte_count: int = 0
    skipped_count: int = 0
    error_count: int = 0
    refill_count: int = 0

    def __post_init__(self) -> None:
        self.name, self.table = self.settings.topic, self.settings.table.encode()
        self.fingerprint = self.settings.fingerprint

    def note_policy(self, description: Description) -> None:
        """Record how the brokers remove the topic's records."""
        self.is_compacted |= description.is_compacted
        self.is_refillable |= bool(description.ends)

    def set_cursor(self, partition: int, stored: Position | None) -> Cursor:
        """Set the partition's cursor to continue after the *stored* position, and return it.

        A recreated topic is read from its beginning.
        """
        cursor = self.cursors.get(partition)
        if cursor is None:
            cursor = self.cursors[partition] = Cursor(self.name, partition)
        cursor.topic_id, cursor.ttl_ms = self.id, self.ttl_ms
        cursor.table, cursor.settings = self.table, self.fingerprint
        cursor.previous = stored.next if stored else 0
        cursor.complete_ms = self.proposed_complete_ms[partition] = (
            stored.complete_ms if stored else 0
        )
        self.move(cursor, 0 if self.is_of_another(stored) else cursor.previous)
        cursor.loss_revision = cursor.gap_end = 0
        self.sparse_partitions.discard(partition)
        if stored and cursor.position == stored.next:
            cursor.leader_epoch = stored.leader_epoch
        return cursor

    def move(self, cursor: Cursor, position: int, leader_epoch: int = -1) -> None:
        """Continue reading at *position*, regardless of what was read before."""
        cursor.position, cursor.leader_epoch = position, leader_epoch
        self.applied[cursor.partition] = position
        self.ends.pop(cursor.partition, None)
        self.marks.pop(cursor.partition, None)

    def is_of_another(self, stored: Position | None) -> bool:
        """Return whether the position belongs to an earlier topic with the same name."""
        return bool(stored and stored.topic_id and self.id and stored.topic_id != self.id)

    def has_other_settings(self, stored: Iterable[Position]) -> bool:
        """Return whether a table with these positions was filled with other settings."""
        return any(position.next and position.settings != self.fingerprint for position in stored)

    def drop_partitions(self) -> None:
        """Remove all partitions, since other nodes may have them now."""
        self._remove(list(self.cursors))
        self.lag, self.backlog = unknown, None
        if self.obstacle and self.obstacle.cause not in OF_TABLES:
            self.obstacle = None

    def end_backlog(self) -> bool:
        """Remove the partitions that were borrowed for a backlog; return whether there were any."""
        borrowed = self.backlog.borrowed if self.backlog else []
        self._remove(borrowed)
        self.backlog = None
        return bool(borrowed)

    def _remove(self, partitions: Iterable[int]) -> None:
        for partition in partitions:
            for known in (self.cursors, self.applied, self.committed, self.ends, self.marks):
                known.pop(partition, None)
            if self.obstacle and self.obstacle.partition == partition:
                self.obstacle = None

    @property
    def is_waiting(self) -> bool:
        """Whether another node reads the backlog of this node's partitions."""
        return self.backlog is not None and not self.backlog.is_reader

    @property
    def lacks_space(self) -> bool:
        """Whether it waits for disk space or for room in its table's quota."""
        return self.obstacle is not None and self.obstacle.cause == SPACE

    @property
    def positions(self) -> dict[int, int]:
        """The offsets of the next records to propose, by partition."""
        return {partition: cursor.position for partition, cursor in self.cursors.items()}

    def is_catching_up(self, partition: int) -> bool:
        """Return whether a partition is far behind, or was not read to its end since a pause."""
        return self.lag >= backlog_min or partition not in self.ends

    def describe_decoding(self, source_table: int, *, is_supported: bool) -> None:
        """Make the next batches store how their records were decoded, if that *is_supported*."""
        if is_supported and self.settings.formats:
            unchanged = DecodingVerdict(Command.Source.KEEP, 0)
            for partition, cursor in self.cursors.items():
                cursor.decoding, checked_table = self.verdicts.get(partition, unchanged)
                cursor.source_table = merged_tables(source_table, checked_table)

    def starts(self, stored: Iterable[Position]) -> dict[int, int]:
        """Return the offsets at which reading would continue, by partition."""
        return {
            position.partition: position.next
            for position in stored
            if not self.is_of_another(position)
        }

    def note_stored(self, stored: Iterable[Position]) -> None:
        """Expect a backlog if the stored positions moved backwards."""
        total = sum(self.starts(stored).values())
        self.may_have_backlog |= total < self.stored_total
        self.stored_total = total

    # Outcomes.

    def succeed(self, batch: TopicBatch) -> None:
        """Update the applied offsets after a batch."""
        self.failures = 0
        self.backoff.reset()
        for partition, position in batch.partitions:
            if partition in self.cursors:
                self.applied[partition] = position

    def fail(self, now_s: float, *, retry_at_once: bool) -> float:
        """Hold the topic, and return the number of seconds until the retry."""
        wait_s = 0.0 if retry_at_once and not self.failures else self.backoff.next_s()
        self.failures += 1
        self.held, self.resume_at_s = True, now_s + wait_s
        return wait_s

    def end_backoff(self) -> None:
        """Allow the next attempt at once, since the cause of the failures has ended."""
        self.resume_at_s = 0.0
        self.backoff.reset()

    def block(self, obstacle: TopicBlocker, now_s: float) -> None:
        """Hold the topic until the next attempt to pass an obstacle."""
        self.obstacle, self.held, self.resume_at_s = obstacle, True, now_s + obstacle.retry_s

    def is_past_obstacle(self) -> bool:
        """Return whether the topic has been read beyond the record at which it was blocked."""
        if self.lacks_space and not (self.held or self.in_flight):  # others may have applied them
            return bool(self.cursors) and self.cursors.keys() <= self.ends.keys()
        if self.obstacle is None or self.obstacle.partition not in self.cursors:
            return False
        partition = self.obstacle.partition
        is_past = self.cursors[partition].position > self.obstacle.offset
        return is_past or (partition in self.ends and not self.held)

    # Offsets.

    def reach_end(self, partition: int, offset: int) -> None:
        """Record that a partition was read up to its end offset."""
        self.ends[partition] = offset

    def done(self, partition: int) -> int:
        """Return the offset up to which all records are applied, or the end if none are left."""
        cursor, applied = self.cursors[partition], self.applied[partition]
        end = self.ends.get(partition, 0)
        return end if applied == cursor.position <= end else applied

    def pass_markers(self, partition: int, oldest: int) -> None:
        """Move to the *oldest* offset if only transaction markers were removed before it.

        Otherwise they would look like lost records after a restart.
        """
        cursor = self.cursors[partition]
        if not self.held and 0 < cursor.position < oldest <= self.done(partition):
            cursor.position = self.applied[partition] = oldest
            cursor.leader_epoch = -1

    def uncommitted(self) -> dict[int, int]:
        """Return the offsets to commit to the group, by partition."""
        done = {partition: self.done(partition) for partition in self.cursors}
        return {
            partition: offset
            for partition, offset in done.items()
            if offset and offset != self.committed.get(partition)
        }

    # Completeness.

    def add_marks(self, asked_ms: int, ends: Mapping[int, int], stored: Iterable[Position]) -> None:
        """Store the ends of partitions, which were requested at *asked_ms*.

        *stored* has the completeness times of a table that was refilled meanwhile.
        """
        for position in stored:
            if position.partition in self.cursors:
                cursor = self.cursors[position.partition]
                cursor.complete_ms = max(cursor.complete_ms, position.complete_ms)
        for partition in self.cursors.keys() & ends.keys():
            self.marks.setdefault(partition, (asked_ms, ends[partition]))

    def update_completeness(self, now_ms: int) -> None:
        """Update the completeness time of partitions whose stored ends are reached.

        A table that has missed tombstones stays incomplete, regardless of what it reads later.
        """
        for partition, (asked_ms, end) in list(self.marks.items()):
            if self.done(partition) < end:
                continue
            del self.marks[partition]
            cursor = self.cursors[partition]
            # An empty topic needs no table.
            if end and not self.has_missed(cursor.complete_ms, now_ms):
                cursor.complete_ms = asked_ms

    def has_missed(self, complete_ms: int, now_ms: int) -> bool:
        """Return whether tombstones may have been removed since *complete_ms* (0 means never).

        A time far in the future comes from a wrong clock, and counts as one far in the past.
        """
        return complete_ms > 0 and abs(now_ms - complete_ms) > self.incomplete_ms_max

    @property
    def incomplete_ms_max(self) -> float:
        """How long the table may be incomplete without missing tombstones."""
        return 1000 * max(self.markers_s, markers_s_min)

    def unproposed(self) -> list[Cursor]:
        """Return the cursors whose position, completeness time or verdict is not proposed yet."""
        step_ms = min(1000 * completeness_interval_s, self.incomplete_ms_max / 10)
        return [
            cursor
            for partition, cursor in self.cursors.items()
            if cursor.position != cursor.previous
            or partition in self.verdicts
            or cursor.complete_ms - self.proposed_complete_ms[partition] >= step_ms
        ]

    def position_batch(self, cursors: list[Cursor], *, with_epochs: bool) -> TopicBatch:
        """Return a batch without records that stores the positions of *cursors*."""
        return self._batch(cursors, self._sources(cursors, with_epochs=with_epochs))

    def refill_batch(self, cursor: Cursor) -> TopicBatch:
        """Return a batch that stores a position, and that the table needs a refill."""
        (part,) = self._sources([cursor], with_epochs=True)
        part.source.needs_refill = True
        return self._batch([cursor], [part])

    def deletion_batch(self, deletes: Iterable[tuple[int, bytes]]) -> TopicBatch:
        """Return a batch that deletes keys, given with their partitions, and moves no cursor."""
        keys: dict[int, list[KeyValue]] = {}
        for partition, key in deletes:
            keys.setdefault(partition, []).append(KeyValue(key=key))
        cursors = [self.cursors[partition] for partition in keys]
        parts = self._sources(cursors, with_epochs=True)
        for part, batch in zip(parts, keys.values(), strict=True):
            part.sequence.add(type=Command.DELETE_BATCH, batch=batch)
        return self._batch(cursors, parts)

    def truncate_batch(self, cursor: Cursor, offset: int, leader_epoch: int | None) -> TopicBatch:
        """Return a batch that deletes all keys, and move the cursor past the record at *offset*."""
        cursor.position = offset + 1
        cursor.leader_epoch = -1 if leader_epoch is None else leader_epoch
        (part,) = self._sources([cursor], with_epochs=True)
        part.source.ttl_ms = cursor.stored_ttl_ms
        if part.source.decoding:  # no row remains that was decoded differently
            part.source.decoding = Command.Source.CURRENT
        # Deleting all keys drops the positions, and then the source stores its own again.
        part.sequence.add(type=Command.DELETE, kv=KeyValue(key=b"\0"), range_end=b"\0")
        return self._batch([cursor], [part])

    def _sources(self, cursors: list[Cursor], *, with_epochs: bool) -> list[Command]:
        parts = []
        for cursor in cursors:
            epoch = cursor.leader_epoch if with_epochs and cursor.leader_epoch >= 0 else None
            source = Command.Source(
                topic=self.name,
                partition=cursor.partition,
                previous=cursor.previous,
                next=cursor.position,
                topic_id=cursor.topic_id,
                leader_epoch=epoch,
                complete_ms=cursor.complete_ms,
                settings=cursor.settings,
                decoding=cursor.decoding,
                source_table=cursor.source_table,
                gap_end=cursor.gap_end,
                loss_revision=cursor.loss_revision,
            )
            cursor.gap_end = 0
            parts.append(Command(type=Command.SEQUENCE, source=source))
            cursor.previous, self.proposed_complete_ms[cursor.partition] = (
                cursor.position,
                cursor.complete_ms,
            )
        return parts

    def _batch(self, cursors: list[Cursor], parts: list[Command]) -> TopicBatch:
        command = Command(table=self.table, type=Command.SEQUENCE, sequence=parts)
        partitions = tuple((cursor.partition, cursor.position) for cursor in cursors)
        return TopicBatch(self.name, command.SerializeToString(), partitions)
