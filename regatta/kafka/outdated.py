"""Finds the tables that an earlier version has filled differently than this one would.

Positions say whether the records before them are known to be decoded as this version decodes them.
For all others, a node reads those records once more, and notes whether a correction applies.
"""

import logging
from collections.abc import Iterable, Mapping, Sequence
from shlex import quote

from confluent_kafka import Message

from regatta.config.topic_settings import TopicSettings
from regatta.kafka.decoder import place_of
from regatta.kafka.decoding.protocol import SERIALIZER, SEVERAL_TABLES, TRUNCATE, merged_tables
from regatta.kafka.scan import ClientProperties, TopicScan
from regatta.kafka.topic import DecodingVerdict, Topic
from regatta.pb.members_pb2 import CHECKED_TOPICS
from regatta.pb.mvcc_pb2 import Command
from regatta.tables.engine import Engine, Position

log = logging.getLogger("regatta.consumer")

retry_s = 60.0  # after a check without a verdict


class DecodingCheck(TopicScan):
    """Reads the records that a table has applied in some partitions."""

    purpose = "check how an earlier version has decoded it"

    def __init__(
        self, access: ClientProperties, settings: TopicSettings, positions: Sequence[Position]
    ) -> None:
        super().__init__(access, settings, {position.partition: 0 for position in positions})
        self._positions = positions
        # ends, by partition.
        self._unread = {position.partition: position.next for position in positions}
        self._later: list[Message] = []  # some records that the table has not applied
        self._corrections: set[str] = set()
        self._source_table = self._decoded_count = self._skipped_count = 0
        # Set once the check is over, unless the topic has no records.
        self.verdict: DecodingVerdict | None = None

    def inspect(self, messages: list[Message]) -> bool:
        """Decode the applied records of a poll; return whether they were the last ones."""
        applied: list[Message] = []
        later: list[Message] = []
        for message in messages:
            partition, offset = place_of(message)
            end = self._unread.get(partition, 0)
            if message.error() is None:
                (applied if offset < end else later).append(message)
            if message.error() is not None or offset + 1 >= end:
                self._unread.pop(partition, None)
        self._later = self._later or later
        self._decode(applied, are_applied=True)
        if self._unread:
            return False
        self._conclude()
        return True

    def _decode(self, messages: list[Message], *, are_applied: bool) -> None:
        for part in self.parts(messages):
            self._corrections.update(part.corrections)
            self._source_table = merged_tables(self._source_table, part.source_table)
            self._skipped_count += len(part.skips)
            self._decoded_count += len(part.messages) - len(part.skips) + (part.end is not None)
            if part.cause == SERIALIZER:
                self._corrections.add("Avro keys or values of the type bytes")
            is_partial = self._source_table == SEVERAL_TABLES and not self._settings.truncates_all
            if part.cause == TRUNCATE and are_applied and is_partial:
                self._corrections.add("truncates of one of several database tables")

    def _conclude(self) -> None:
        # It is unknown whether the topic has dropped the others, or whether they are valid.
        if self._decoded_count and self._skipped_count < sum(
            position.skipped for position in self._positions
        ):
            self._corrections.add("records that were skipped, and may be valid")
        if not self._decoded_count + self._skipped_count:
            # The topic has dropped the applied records, so newer ones are the only evidence.
            if not self._later:
                return
            self._decode(self._later, are_applied=False)
        if self._corrections:
            text = "topic %s: an earlier version has stored these differently: %s"
            log.warning(text, self._settings.topic, "; ".join(sorted(self._corrections)))
        decoding = Command.Source.OUTDATED if self._corrections else Command.Source.CURRENT
        self.verdict = DecodingVerdict(decoding, self._source_table)


class DecodingChecks:
    """Runs one check at a time for this node's partitions. Use it from the consumer's thread."""

    def __init__(self, engine: Engine, access: ClientProperties) -> None:
        self._engine, self._access = engine, access
        self._running: tuple[Topic, DecodingCheck] | None = None
        self._retry_at_s: dict[str, float] = {}  # by topic

    def update(self, stored: Iterable[tuple[Topic, Sequence[Position]]], now_s: float) -> None:
        """Give topics the verdicts that their *stored* positions lack, or start a check."""
        for topic, positions in stored:
            is_outdated = any(
                position.decoding == Command.Source.OUTDATED for position in positions
            )
            if is_outdated and not topic.is_outdated:
                log.warning("topic %s: %s", topic.name, refill_advice(topic.settings))
            topic.is_outdated = is_outdated
            unchecked = {
                position.partition: position
                for position in positions
                if is_unchecked(position) and position.partition in topic.cursors
            }
            self._take_verdict(topic, now_s)
            topic.verdicts = {key: topic.verdicts[key] for key in topic.verdicts.keys() & unchecked}
            self._start(topic, unchecked, now_s)

    def stop(self) -> None:
        """Cancel the check, and wait for its thread."""
        if self._running:
            self._running[1].cancel()
            self._running[1].join()

    def _take_verdict(self, topic: Topic, now_s: float) -> None:
        if self._running is None or self._running[0] is not topic or not self._running[1].is_over:
            return
        (_, check), self._running = self._running, None
        if check.verdict:
            topic.verdicts |= dict.fromkeys(check.starts, check.verdict)
        else:
            self._retry_at_s[topic.name] = now_s + retry_s

    def _start(self, topic: Topic, unchecked: Mapping[int, Position], now_s: float) -> None:
        positions = [
            position for partition, position in unchecked.items() if partition not in topic.verdicts
        ]
        is_due = now_s >= self._retry_at_s.get(topic.name, 0.0)
        if self._running or not (positions and is_due) or topic.has_other_settings(positions):
            return
        if self._engine.peers.all_have(CHECKED_TOPICS):
            self._running = topic, DecodingCheck(self._access, topic.settings, positions)
            self._running[1].start()


def is_unchecked(position: Position) -> bool:
    """Return whether it is unknown how the records of a decoded topic's partition were stored."""
    return position.next > 0 and position.decoding == Command.Source.UNCHECKED


def refill_advice(settings: TopicSettings) -> str:
    """Return the message for a table that an earlier version has filled differently."""
    return (
        f"table {settings.table} needs a refill, since an earlier version has decoded some of its "
        f"keys or values incorrectly. Run `regatta tables refill {quote(settings.table)}`. The new "
        "table lacks the keys that the topic no longer has"
    )


def foreign_keys_warning(engine: Engine, topic: Topic) -> str:
    """Return a warning if a decoded topic begins to fill a table that has keys, or ""."""
    with engine.snapshot() as snapshot:
        table = snapshot.find(topic.table)
        if not (topic.settings.formats and table and table.key_count):
            return ""
        if snapshot.positions(table.group):
            return ""
    return (
        f"topic {topic.name}: reading it on top of the keys that table {topic.settings.table} has. "
        "If they come from a backup or a cluster of version 0.8, which decoded some keys "
        f"incorrectly, it needs a refill: run `regatta tables refill {quote(topic.settings.table)}`"
    )
