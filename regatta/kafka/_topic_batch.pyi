from collections.abc import Set
from typing import final

from confluent_kafka import Message

from regatta.pb.mvcc_pb2 import Command

@final
class Cursor:
    """The position of a consumer in a partition."""

    position: int  # the offset of the next record to propose
    # The stored position once all proposed records are applied. It differs from *position* if the
    # topic was recreated or has lost records.
    previous: int
    topic_id: bytes  # empty if unknown
    table: bytes  # by default the topic's name
    leader_epoch: int  # of the last proposed record; -1 if unknown
    complete_ms: int  # when the table had all records, for the next batches; 0 if unknown
    ttl_ms: int  # TTL of the records, counted from their timestamps; 0 for no expiry
    stored_ttl_ms: int  # what the next batches store as Position.ttl_ms; 0 to leave it unchanged
    settings: int  # the fingerprint of the topic's settings; 0 for the defaults
    decoding: Command.Source.Decoding  # this and the next fields are for the next batches
    source_table: int
    gap_end: int  # only the next batch has it
    loss_revision: int
    def __init__(
        self, topic: str, partition: int, position: int = 0, topic_id: bytes = b""
    ) -> None: ...
    @property
    def topic(self) -> str: ...
    @property
    def partition(self) -> int: ...

@final
class TopicBatch:
    """An encoded Command with records of one topic, and their counts for logging."""

    def __init__(self, topic: str, command: bytes, partitions: tuple[tuple[int, int], ...]) -> None:
        """Create a batch from a *command* without records."""
    @property
    def topic(self) -> str: ...
    @property
    def command(self) -> bytes: ...
    @property
    def record_count(self) -> int:
        """The number of records that put or delete a key."""
    @property
    def skipped_count(self) -> int:
        """The number of records that were skipped because they cannot be stored."""
    @property
    def superseded_count(self) -> int:
        """The number of records that are omitted because their keys have newer records."""
    @property
    def has_expiries(self) -> bool:
        """Whether any key has an expiry time."""
    @property
    def partitions(self) -> tuple[tuple[int, int], ...]:
        """The partitions in the batch, with their positions once it is applied."""

@final
class Skip:
    """A record that cannot be stored, and the reason."""

    @property
    def topic(self) -> str: ...
    @property
    def partition(self) -> int: ...
    @property
    def offset(self) -> int: ...
    @property
    def reason(self) -> str:
        """The reason as a clause, such as "its key is empty"."""

@final
class Polled:
    """The batches, skipped records and events of one poll."""

    @property
    def batches(self) -> list[TopicBatch]:
        """The batches; those of one topic must be applied in this order."""
    @property
    def skips(self) -> list[Skip]: ...
    @property
    def events(self) -> list[Message]:
        """Messages that report errors or the ends of partitions."""

def expiry_of(message: Message, ttl_ms: int, now_ms: int) -> int:
    """Return when a record expires, which may be in the past; 0 for never.

    A record never expires if *ttl_ms* is 0 or it has no timestamp. Unless *now_ms* is 0, the TTL
    remaining after *now_ms* is capped at limits.ttl_ms_max, regardless of the timestamp.
    """

def encode(
    messages: list[Message],
    cursors: dict[str, dict[int, Cursor]],
    batch_bytes_max: int,
    with_epochs: bool = True,
    now_ms: int = 0,
    superseded: Set[tuple[int, int]] = ...,
) -> Polled:
    """Convert records to commands, and advance the cursors past them.

    *cursors* are by topic and partition. Records without a cursor, and those before their cursor's
    position, are ignored: they were fetched before a seek or a revocation.

    Each command has records of one topic and at most *batch_bytes_max* bytes, unless a single
    record is larger. For each partition it contains a Command with a source, which has the
    positions before and after its records. The source also has the leader epoch of the last record,
    unless *with_epochs* is False.

    A record that has expired by *now_ms* deletes its key. *superseded* has the partitions and
    offsets of records that only advance the position; it requires messages of a single topic.

    The GIL is released while keys and values are copied. Raises TypeError if a key or a value is
    not bytes; then no cursor has moved.
    """
