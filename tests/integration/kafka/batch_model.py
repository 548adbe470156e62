"""A reference model of encode(), built from dictionaries and the protobuf package."""

from dataclasses import dataclass, field

from confluent_kafka import TIMESTAMP_CREATE_TIME, TIMESTAMP_NOT_AVAILABLE, KafkaError, Message

from regatta.base import limits
from regatta.kafka._topic_batch import Cursor, Polled, TopicBatch
from regatta.pb.mvcc_pb2 import Command, KeyValue

UNBOUNDED = 1 << 30
LEFT_MS_MAX = limits.ttl_ms_max - 86_400_000

Cursors = dict[str, dict[int, Cursor]]
Place = tuple[str, int]


def record(
    key: bytes | None,
    value: bytes | None = b"value",
    offset: int = 0,
    partition: int = 0,
    topic: str = "orders",
    leader_epoch: int = -1,
    time_ms: int | None = None,
) -> Message:
    return Message(
        topic=topic,
        partition=partition,
        offset=offset,
        key=key,
        value=value,
        leader_epoch=leader_epoch,
        timestamp=(TIMESTAMP_NOT_AVAILABLE, -1)
        if time_ms is None
        else (TIMESTAMP_CREATE_TIME, time_ms),
    )


def event(code: int = KafkaError._PARTITION_EOF, topic: str = "orders") -> Message:
    return Message(topic=topic, partition=0, offset=0, error=KafkaError(code))


def cursors_of(*cursors: Cursor) -> Cursors:
    found: Cursors = {}
    for cursor in cursors:
        found.setdefault(cursor.topic, {})[cursor.partition] = cursor
    return found


def command_of(batch: TopicBatch) -> Command:
    return Command.FromString(batch.command)


def operations(part: Command) -> list[tuple[bytes, bytes | None]]:
    """Return a partition's puts, and its deletes as pairs with None, in order."""
    found: list[tuple[bytes, bytes | None]] = []
    for run in part.sequence:
        assert run.type in (Command.PUT_BATCH, Command.DELETE_BATCH)
        is_put = run.type == Command.PUT_BATCH
        found += [(pair.key, pair.value if is_put else None) for pair in run.batch]
    return found


def reason_of(key: bytes | None, value: bytes | None) -> str | None:
    """Return why a record cannot be stored, or None if it can."""
    if key is None:
        return "its key is null"
    if not key:
        return "its key is empty"
    if len(key) > 1024:
        return f"its key has {len(key):,} bytes"
    if value is not None and len(value) > 2 * 1024 * 1024:
        return f"its value has {len(value):,} bytes"
    return None


@dataclass
class Model:
    """The expected result of encoding one poll."""

    next: dict[Place, int]  # the offset after each partition's records
    stored: dict[Place, int]  # the position that is stored once they are applied
    ttls_ms: dict[Place, int]  # 0 for none
    stored_ttls_ms: dict[Place, int]
    now_ms: int = 0
    parts: dict[str, dict[int, Command]] = field(default_factory=dict)
    skips: list[tuple[str, int, int, str]] = field(default_factory=list)
    events: list[Message] = field(default_factory=list)

    def poll(self, messages: list[Message], topic_ids: dict[Place, bytes]) -> None:
        for message in messages:
            if message.error() is not None:
                self.events.append(message)
                continue
            place, offset = (message.topic(), message.partition()), message.offset()
            if offset >= self.next.get(place, UNBOUNDED):
                self.add(message, place, topic_ids[place])

    def add(self, message: Message, place: Place, topic_id: bytes) -> None:
        (topic, partition), offset = place, message.offset()
        parts = self.parts.setdefault(topic, {})
        if partition not in parts:
            parts[partition] = Command(type=Command.SEQUENCE)
            source = parts[partition].source
            source.topic, source.partition, source.topic_id = topic, partition, topic_id
            source.previous, source.ttl_ms = self.stored[place], self.stored_ttls_ms[place]
        part = parts[partition]
        part.source.next = self.next[place] = self.stored[place] = offset + 1
        part.source.ClearField("leader_epoch")
        if (epoch := message.leader_epoch()) is not None:
            part.source.leader_epoch = epoch
        key, value = message.key(), message.value()
        if (reason := reason_of(key, value)) is not None:
            part.source.skipped += 1
            self.skips.append((topic, partition, offset, reason))
            return
        ends = value is not None and self.ttls_ms[place] and message.timestamp()[1] >= 0
        deadline_ms = message.timestamp()[1] + self.ttls_ms[place] if ends else 0
        if self.now_ms:
            deadline_ms = min(deadline_ms, self.now_ms + LEFT_MS_MAX)
        if 0 < deadline_ms <= self.now_ms:
            value, deadline_ms = None, 0
        kind = Command.DELETE_BATCH if value is None else Command.PUT_BATCH
        if not part.sequence or part.sequence[-1].type != kind:
            part.sequence.add(type=kind)
        pair = KeyValue(key=key, value=value or b"", deadline_ms=deadline_ms)
        part.sequence[-1].batch.append(pair)

    def commands(self) -> dict[str, Command]:
        return {
            topic: Command(table=topic.encode(), type=Command.SEQUENCE, sequence=parts.values())
            for topic, parts in self.parts.items()
        }


def model_of(cursors: list[Cursor], now_ms: int = 0) -> Model:
    return Model(
        {(cursor.topic, cursor.partition): cursor.position for cursor in cursors},
        {(cursor.topic, cursor.partition): cursor.previous for cursor in cursors},
        {(cursor.topic, cursor.partition): cursor.ttl_ms for cursor in cursors},
        {(cursor.topic, cursor.partition): cursor.stored_ttl_ms for cursor in cursors},
        now_ms,
    )


def ids_of(cursors: list[Cursor]) -> dict[Place, bytes]:
    return {(cursor.topic, cursor.partition): cursor.topic_id for cursor in cursors}


def check_aside(polled: Polled, model: Model, cursors: list[Cursor]) -> None:
    """Compare everything except the batches with the model."""
    found = [(skip.topic, skip.partition, skip.offset, skip.reason) for skip in polled.skips]
    assert found == model.skips
    assert [id(other) for other in polled.events] == [id(other) for other in model.events]
    assert {(cursor.topic, cursor.partition): cursor.position for cursor in cursors} == model.next
    assert {(cursor.topic, cursor.partition): cursor.previous for cursor in cursors} == model.stored
