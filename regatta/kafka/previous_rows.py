"""Reads the rows whose columns replace Debezium's placeholders."""

from collections.abc import Callable, Iterable, Mapping

from confluent_kafka import Message

from regatta.kafka._topic_batch import expiry_of
from regatta.kafka.decoder import place_of, request_bytes
from regatta.kafka.decoding.protocol import Rows
from regatta.kafka.old_table import record_in
from regatta.kafka.topic import Topic
from regatta.kafka.ttl import expiry_time_ms
from regatta.tables.engine import Engine


def limited_rows(keys: Iterable[bytes], read: Callable[[bytes], bytes | None]) -> Rows:
    """Return the values of as many *keys* as fit into a request, and of at least one."""
    found: dict[bytes, bytes | None] = {}
    size = 0
    for key in keys:
        found[key] = read(key)
        size += len(found[key] or b"")
        if size >= request_bytes:
            break
    return found


def loss_revision(losses: Mapping[int, int], partition: int) -> int:
    """Return the revision up to which a partition's rows are doubtful, given those of all losses.

    A key may have come from another partition. But a partition's own loss takes precedence:
    simultaneous losses are detected at different times, and the rows stored in between are valid.
    """
    return losses.get(partition) or max(losses.values(), default=0)


def stored_rows(engine: Engine, topic: Topic, wanted: Mapping[bytes, Message]) -> Rows:
    """Return the rows of a topic's table that have missed no change.

    *wanted* has the record that needs each key.
    """
    with engine.snapshot() as snapshot:
        table = snapshot.find(topic.table)
        if table is None:
            return dict.fromkeys(wanted)
        stored = {position.partition: position for position in snapshot.positions(table.group)}
        losses = {partition: position.loss_revision for partition, position in stored.items()}
        for partition, place in topic.cursors.items():
            losses[partition] = max(losses.get(partition, 0), place.loss_revision)

        def read(key: bytes) -> bytes | None:
            partition, offset = place_of(wanted[key])
            cursor, position = topic.cursors.get(partition), stored.get(partition)
            if cursor is None or cursor.gap_end:  # all rows precede a gap that is not stored yet
                return None
            gap_revision = position.gap_revision if position and offset < position.gap_end else 0
            revision = max(loss_revision(losses, partition), gap_revision)
            record = record_in(snapshot, table.table_id, key)
            return record.value if record and record.mod_revision > revision else None

        return limited_rows(wanted, read)


def has_expired(engine: Engine, record: Message, ttl_ms: int) -> bool:
    """Return whether a record would only delete its key. Raises the errors of Engine.time_ms."""
    now_ms = expiry_time_ms(engine) if ttl_ms else 0
    return 0 < expiry_of(record, ttl_ms, now_ms) <= now_ms
