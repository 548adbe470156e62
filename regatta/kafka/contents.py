"""Converts all records of a topic to commands that fill a table."""

from collections.abc import Iterator, Sequence

from confluent_kafka import KafkaError, KafkaException, Message

from regatta.base import limits
from regatta.kafka._order import RecentKeys
from regatta.kafka._topic_batch import expiry_of
from regatta.kafka.old_table import OldTable
from regatta.kafka.ordering import keys_bytes_max
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.tables.engine import Position


class TopicContents:
    """Builds commands from the records of whole partitions, and tracks their positions."""

    def __init__(
        self,
        topic: str,
        partitions: Sequence[int],
        topic_id: bytes,
        ttl_ms: int = 0,
        old_table: OldTable | None = None,
    ) -> None:
        """Begin before the first record of each partition. For *ttl_ms* see Topic.

        Records that *old_table* has applied must be added before all others.
        """
        self._ttl_ms, self._old_table = ttl_ms, old_table
        self._applied_below = old_table.positions if old_table else {}
        self._new_counts = dict.fromkeys(partitions, 0)  # records that the old table lacks
        self._keys = RecentKeys(keys_bytes_max)
        # By partition, the position after the converted records.
        self.positions = {
            partition: Position(topic, partition, 0, 0, 0, topic_id) for partition in partitions
        }
        self._before_markers: dict[int, Position] = {}  # the last one that an end has replaced

    def add(self, messages: Sequence[Message], now_ms: int = 0) -> list[Command]:
        """Return commands with the changes in *messages*, each sized for one restore log entry.

        Keys that have expired by *now_ms* are deleted. Raises KafkaException if a message is an
        error.
        """
        applied_keys: set[bytes] = set()
        records = []
        for message in filter(self._take, messages):
            if not self.is_kept(message):
                records.append(message)
                self._new_counts[message.partition() or 0] += 1
            elif message.value() is not None:
                applied_keys.add(message.key() or b"")
        last: dict[bytes, KeyValue | None] = {}  # None deletes the key
        if self._old_table:
            last |= self._old_table.pairs(applied_keys)
        superseded = self._keys.resolve(records)
        for record in records:
            if (record.partition(), record.offset()) not in superseded:
                last[record.key() or b""] = self._pair_of(record, now_ms)
        puts, deletes = [], []
        for key, pair in last.items():
            if pair is None or 0 < pair.deadline_ms <= now_ms:
                deletes.append(KeyValue(key=key))
            else:
                puts.append(pair)
        return [*commands(Command.PUT_BATCH, puts), *commands(Command.DELETE_BATCH, deletes)]

    def is_kept(self, record: Message) -> bool:
        """Return whether a record's key gets its value from the old table."""
        return (record.offset() or 0) < self._applied_below.get(record.partition() or 0, 0)

    def has_gaps(self, partition: int) -> bool:
        """Return whether any offset beyond the old table's position had no record to store."""
        size = self.positions[partition].next - self._applied_below.get(partition, 0)
        return self._new_counts[partition] < size

    def final_positions(self, old: Sequence[Position]) -> list[Position]:
        """Return the positions to store in place of the *old* ones.

        Markers of transactions have no known leader epoch, without which lost records would go
        unnoticed. So a position stays before the last markers, unless it would move backwards.
        """
        starts, found = (
            {position.partition: position.next for position in old},
            dict(self.positions),
        )
        for partition, before in self._before_markers.items():
            if found[partition].leader_epoch < 0 and before.next >= starts.get(partition, 0):
                found[partition] = before
        return list(found.values())

    def truncate(self, record: Message) -> Command:
        """Advance past a truncate, and return the command that deletes all keys."""
        self._advance(record)
        return Command(type=Command.DELETE, kv=KeyValue(key=b"\0"), range_end=b"\0")

    def delete(self, record: Message, key: bytes) -> Command:
        """Advance past an incomplete record, and return the command that deletes its *key*."""
        self._advance(record)
        return Command(type=Command.DELETE_BATCH, batch=[KeyValue(key=key)])

    def _advance(self, record: Message) -> None:
        partition, epoch = record.partition() or 0, record.leader_epoch()
        position = self.positions[partition]
        self.positions[partition] = position._replace(
            next=(record.offset() or 0) + 1,
            applied=position.applied + 1,
            leader_epoch=-1 if epoch is None else epoch,
        )

    def _pair_of(self, record: Message, now_ms: int) -> KeyValue | None:
        if record.value() is None:
            return None
        deadline_ms = expiry_of(record, self._ttl_ms, now_ms)
        return KeyValue(key=record.key(), value=record.value(), deadline_ms=deadline_ms)

    def _take(self, message: Message) -> bool:
        """Advance past a record or to a partition's end; return whether to store the message."""
        error, partition, offset = message.error(), message.partition(), message.offset()
        if error is not None and error.code() != KafkaError._PARTITION_EOF:
            raise KafkaException(error)
        assert partition is not None
        assert offset is not None
        position = self.positions[partition]
        if error is not None:
            if offset > position.next:  # the end may lie beyond the last record
                if position.leader_epoch >= 0:
                    self._before_markers[partition] = position
                self.positions[partition] = position._replace(next=offset, leader_epoch=-1)
            return False
        key_bytes, value_bytes = len(message.key() or b""), len(message.value() or b"")
        is_storable = (
            1 <= key_bytes <= limits.key_bytes_max and value_bytes <= limits.value_bytes_max
        )
        epoch = message.leader_epoch()
        self.positions[partition] = position._replace(
            next=offset + 1,
            applied=position.applied + is_storable,
            skipped=position.skipped + (not is_storable),
            leader_epoch=-1 if epoch is None else epoch,
        )
        return is_storable


def commands(kind: Command.CommandType, pairs: Sequence[KeyValue]) -> Iterator[Command]:
    """Yield commands of one *kind* with all *pairs*."""
    batch: list[KeyValue] = []
    size = 0
    for pair in pairs:
        batch.append(pair)
        size += len(pair.key) + len(pair.value)
        if size >= limits.restore_command_bytes:
            yield Command(type=kind, batch=batch)
            batch, size = [], 0
    if batch:
        yield Command(type=kind, batch=batch)
