"""Reads the table that a refill replaces.

A key that has moved to another partition keeps its last record in the old one, even after it was
deleted and the tombstone was removed. Only the table still knows that this record is obsolete. So
for records that the table has applied, a refill takes the key from the topic, and the value from
the table.
"""

from collections.abc import Iterable

from regatta.base.errors import Aborted, Reason
from regatta.pb.mvcc_pb2 import KeyValue
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from regatta.tables.engine import Engine, ReadSnapshot


class OldTable:
    """A topic's table, which keeps applying records while it is read."""

    def __init__(self, engine: Engine, topic: str, topic_id: bytes, name: bytes = b"") -> None:
        """*name* is that of the table, if it differs from the topic's."""
        self._engine, self._name = engine, name or topic.encode()
        with engine.snapshot() as snapshot:
            table = snapshot.find(self._name)
            stored = snapshot.positions(table.group) if table else []
        self._identity = table and (table.group, table.incarnation)
        # By partition, the offset below which the table has applied all records of this topic.
        self.positions = {
            position.partition: position.next
            for position in stored
            if position.topic == topic and (position.topic_id in (b"", topic_id) or not topic_id)
        }

    def pairs(self, keys: Iterable[bytes]) -> dict[bytes, KeyValue]:
        """Return the current records of those *keys* that exist.

        Raises Aborted if the table was reset, deleted or replaced since `positions` was read.
        """
        found = {}
        with self._engine.snapshot() as snapshot:
            table = snapshot.find(self._name)
            if table is None or (table.group, table.incarnation) != self._identity:
                raise Aborted(
                    "the table was reset or replaced in the meantime", reason=Reason.TABLE_REPLACED
                )
            for key in keys:
                if pair := record_in(snapshot, table.table_id, key):
                    found[key] = KeyValue(key=key, value=pair.value, deadline_ms=pair.deadline_ms)
        return found


def record_in(snapshot: ReadSnapshot, table_id: int, key: bytes) -> KeyValue | None:
    """Return the record of a key, or None if it has none."""
    scan = snapshot.scan(table_id, RangeRequest(key=key))
    scan.finish_page()
    return next(iter(RangeResponse.FromString(scan.take_page()[0]).kvs), None)
