"""Produces records, and keeps an account of those that the broker has committed.

Tables are checked against this account, which is built only from delivery reports.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import NamedTuple, Self

from confluent_kafka import KafkaError, Message, Producer

from testing.broker import MESSAGE_BYTES_MAX
from testing.waiting import TIMEOUT_S

Pair = tuple[bytes | None, bytes | None]  # key and value

KEY_BYTES_MAX = 1024
VALUE_BYTES_MAX = 2 << 20


class Record(NamedTuple):
    """A record that the broker has."""

    topic: str
    partition: int
    offset: int
    key: bytes | None
    value: bytes | None

    @classmethod
    def of(cls, message: Message) -> Self:
        """Create a record from a delivery report or a consumed message."""
        topic, partition, offset = message.topic(), message.partition(), message.offset()
        assert topic is not None
        assert partition is not None
        assert offset is not None
        return cls(topic, partition, offset, message.key(), message.value())

    @property
    def is_storable(self) -> bool:
        """Whether a table can store the record."""
        key_fits = self.key is not None and 1 <= len(self.key) <= KEY_BYTES_MAX
        return key_fits and len(self.value or b"") <= VALUE_BYTES_MAX


@dataclass
class Account:
    """Every record that was committed."""

    records: list[Record] = field(default_factory=list)  # in no order
    former: dict[str, list[Record]] = field(default_factory=dict)  # from before a topic's deletion

    def of(self, topic: str) -> list[Record]:
        """Return a topic's records, in the order of their offsets within a partition."""
        mine = [record for record in self.records if record.topic == topic]
        mine.sort(key=lambda record: (record.partition, record.offset))
        return self.former.get(topic, []) + mine

    def table(self, topic: str) -> dict[bytes, bytes]:
        """Return the expected contents of a topic's table: the last value of each key.

        Each key must stay in one partition; otherwise its last value would be undefined.
        """
        pairs: dict[bytes, bytes] = {}
        for record in self.of(topic):
            if record.key is None or not record.is_storable:
                continue
            if record.value is None:
                pairs.pop(record.key, None)
            else:
                pairs[record.key] = record.value
        return pairs

    def counts(self, topic: str) -> dict[int, tuple[int, int]]:
        """Return the expected numbers of applied and skipped records for each partition."""
        counts: dict[int, tuple[int, int]] = {}
        for record in self.of(topic):
            applied, skipped = counts.get(record.partition, (0, 0))
            is_applied = record.is_storable
            counts[record.partition] = (applied + is_applied, skipped + (not is_applied))
        return counts

    def ends(self, topic: str) -> dict[int, int]:
        """Return for each partition the offset after its last record."""
        ends: dict[int, int] = {}
        for record in self.records:
            if record.topic == topic:
                ends[record.partition] = max(ends.get(record.partition, 0), record.offset + 1)
        return ends

    def renew(self, topic: str) -> None:
        """Record that a topic was deleted. New offsets restart at 0 but follow the old records."""
        self.former[topic] = self.of(topic)
        self.records = [record for record in self.records if record.topic != topic]

    def drop(self, topic: str, partition: int, offsets: range) -> None:
        """Drop records that were deleted before they could be consumed."""
        place = (topic, partition)
        self.records = [
            record
            for record in self.records
            if (record.topic, record.partition) != place or record.offset not in offsets
        ]


class Writer:
    """A producer that sends each record to an explicit partition.

    It is idempotent: the broker discards records that are resent after a lost response.
    """

    def __init__(
        self, address: str, account: Account, properties: Mapping[str, object] | None = None
    ) -> None:
        """Add committed records to *account*. *properties* are passed to librdkafka."""
        self._account = account
        self._pending: list[Record] | None = None  # records of the open transaction
        self._failures: list[KafkaError] = []
        self._producer = Producer(
            {
                "bootstrap.servers": address,
                "enable.idempotence": True,
                "message.max.bytes": MESSAGE_BYTES_MAX,
                "queue.buffering.max.messages": 1_000_000,
                "linger.ms": 5,
                "message.timeout.ms": int(TIMEOUT_S * 1000),
                "transaction.timeout.ms": int(TIMEOUT_S * 1000),  # librdkafka rejects less
                "reconnect.backoff.max.ms": 500,
                "log_level": 0,
                **(properties or {}),
            }
        )

    def send(self, topic: str, partition: int, key: bytes | None, value: bytes | None) -> None:
        """Hand one record to the producer; flush() waits for it."""
        while True:
            try:
                self._producer.produce(topic, value, key, partition, on_delivery=self._on_delivery)
            except BufferError:
                self._producer.poll(0.1)
            else:
                self._producer.poll(0)
                return

    def send_all(self, topic: str, partition: int, pairs: Iterable[Pair]) -> None:
        """Send many records and wait until all are committed."""
        for key, value in pairs:
            self.send(topic, partition, key, value)
        self.flush()

    def flush(self) -> None:
        """Wait until every record is committed; fails if one is not."""
        left = self._producer.flush(TIMEOUT_S)
        assert left == 0, f"{left} records are not delivered"
        assert not self._failures, self._failures

    @contextmanager
    def transaction(self, commits: bool = True) -> Iterator[None]:
        """Run the block in one transaction, then commit or abort it.

        Needs the property "transactional.id".
        """
        if self._pending is None:
            self._producer.init_transactions(TIMEOUT_S)
        self._pending = []
        self._producer.begin_transaction()
        yield
        self.flush()
        if commits:
            self._producer.commit_transaction(TIMEOUT_S)
            self._account.records.extend(self._pending)
        else:
            self._producer.abort_transaction(TIMEOUT_S)
        self._pending = []

    def _on_delivery(self, error: KafkaError | None, message: Message) -> None:
        if error is not None:
            self._failures.append(error)
            return
        target = self._account.records if self._pending is None else self._pending
        target.append(Record.of(message))
