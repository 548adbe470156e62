"""Turns polled records into batches: orders them, has them decoded, and encodes them."""

import logging
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from contextlib import suppress
from functools import partial
from itertools import chain

from confluent_kafka import Consumer as Client, KafkaException, Message

from regatta.base import clock
from regatta.base.errors import RegattaError, Unavailable
from regatta.kafka import backlog
from regatta.kafka._order import RecentKeys, split_by_topic
from regatta.kafka._topic_batch import Skip, encode
from regatta.kafka.client import partitions_in
from regatta.kafka.consuming.events import EventReceiver
from regatta.kafka.consuming.flows import Flows, poll_s
from regatta.kafka.consuming.stored_positions import StoredPositions
from regatta.kafka.decoder import DecodedPart, Decoder, PreviousRows, place_of
from regatta.kafka.decoding.protocol import TRUNCATE, Rows
from regatta.kafka.descriptions import Descriptions, unix_ms
from regatta.kafka.gaps import Gaps
from regatta.kafka.hints import first_value, framing_hint
from regatta.kafka.obstacles import TopicBlocker, obstacle_at
from regatta.kafka.previous_rows import has_expired, stored_rows
from regatta.kafka.skips import log_skips
from regatta.kafka.topic import Topic
from regatta.kafka.truncates import truncate_obstacle
from regatta.kafka.ttl import expiry_time_ms
from regatta.pb.members_pb2 import CHECKED_TOPICS
from regatta.tables.engine import Engine

log = logging.getLogger("regatta.consumer")

batch_bytes_max = 4 * 1024 * 1024  # size of a topic batch's command, unless one record is larger


class Batcher:
    """Builds and proposes the batches of all topics."""

    def __init__(
        self,
        topics: Mapping[str, Topic],
        engine: Engine,
        decoder: Decoder,
        descriptions: Descriptions,
        gaps: Gaps,
        flows: Flows,
        stored: StoredPositions,
        events: EventReceiver,
        stopping: threading.Event,
        warn: Callable[[str], None],
        *,
        has_registry: bool,
    ) -> None:
        self._topics, self._engine, self._decoder = topics, engine, decoder
        self._descriptions, self._gaps = descriptions, gaps
        self._flows, self._stored, self._events = flows, stored, events
        self._stopping, self._warn, self._has_registry = stopping, warn, has_registry
        self._decoded = [topic.name for topic in topics.values() if topic.settings.formats]
        self._has_ttls = any(topic.ttl_ms for topic in topics.values())
        self._unsampled = set(topics)  # topics that are not checked for framing yet
        self._disordered: set[str] = set()  # topics already reported for out-of-order timestamps

    def submit(self, client: Client, messages: list[Message]) -> None:
        """Submit the records of one poll, and pass on its events."""
        messages = self.submit_ordered(client, messages)
        if separate := {*self._decoded, *self._flows.lookaheads.running}:
            by_topic, messages = split_by_topic(messages, separate)
            for name, some in by_topic.items():
                self._submit_topic(client, self._topics[name], some)
        self._submit(client, messages)

    def submit_ordered(self, client: Client, messages: list[Message]) -> list[Message]:
        """Pass records through the orderings of their topics, and return all other messages."""
        if not self._flows.orderings:
            return messages
        by_topic, others = split_by_topic(messages, self._flows.orderings)
        for name, (order, keys) in list(self._flows.orderings.items()):
            order.add(by_topic[name])
            for partition in order.overdue(clock.monotonic(), backlog.stall_s_max):
                order.stop_waiting(partition)
                self._warn(
                    f"topic {name}: partition {partition} delivers no records, so the others "
                    "continue without it: check its broker. A key that has moved out of this "
                    "partition may get an older value"
                )
            for chunk in order.chunks():
                self._submit_topic(client, self._topics[name], chunk, keys)
                if self._flows.feed.is_full or self._topics[name].held:
                    break
            if name not in self._disordered and (warning := order.disorder_warning):
                self._disordered.add(name)
                log.warning("%s", warning)
            if order.is_over:
                self._flows.orderings.pop(name, None)
        return others

    def _submit_topic(
        self, client: Client, topic: Topic, messages: list[Message], keys: RecentKeys | None = None
    ) -> None:
        """Decode and submit the messages of one topic. *keys* are those of its ordering."""
        if topic.name not in self._flows.flowing:
            return
        self._sample(topic, messages)
        try:
            parts = self._gaps.parts(client, topic, messages)
        except (KafkaException, Unavailable) as error:
            self._flows.hold(client, topic, Unavailable(f"cannot check it for gaps: {error}"))
            return
        previous = PreviousRows(
            partial(self._rows, client, topic), partial(self._is_obsolete, topic)
        )
        decode = partial(self._decoder.parts, topic.name, previous=previous)
        is_confirmed = not topic.id
        for part in chain.from_iterable(map(decode, parts)):
            if (
                part.replaces_placeholders
                and not is_confirmed
                and topic.name in self._flows.flowing
            ):
                is_confirmed = True
                self._confirm_id(client, topic)
            if topic.name not in self._flows.flowing:  # it was held during the wait for rows
                return
            superseded = keys.resolve(part.messages) if keys else set()
            if lookahead := self._flows.lookaheads.running.get(topic.name):
                superseded |= lookahead.omitted(part.messages)
            self._stored.describe_decoding(topic, part.source_table)
            self._submit(client, part.messages, superseded, part.skips)
            if part.end is not None and not topic.held:
                self._end_part(client, topic, part, part.end)
            # Decoded records may be much larger than the poll.
            while (
                topic.settings.formats and self._flows.feed.is_full and not self._stopping.is_set()
            ):
                self._flows.take_outcomes(client, poll_s)
            if topic.held:
                return

    def _sample(self, topic: Topic, messages: list[Message]) -> None:
        """Log a hint if the first value of a topic suggests other settings."""
        if topic.name in self._unsampled and (record := first_value(messages, topic.name)):
            self._unsampled.remove(topic.name)
            if hint := framing_hint(topic.settings, record, has_registry=self._has_registry):
                log.warning("topic %s: %s", topic.name, hint)

    def _confirm_id(self, client: Client, topic: Topic) -> None:
        """Hold a recreated topic, whose fetches may have continued at the earlier one's offsets."""
        try:
            self._flows.note_id(client, topic, self._descriptions.current_id(topic.name))
        except (KafkaException, Unavailable) as error:
            self._flows.hold(client, topic, Unavailable(f"cannot check its id: {error}"))

    def _rows(self, client: Client, topic: Topic, wanted: Mapping[bytes, Message]) -> Rows:
        """Return the rows that keys have once the topic's batches are applied."""
        if not self._flows.await_batches(client, topic):
            return dict.fromkeys(wanted)
        return stored_rows(self._engine, topic, wanted)

    def _is_obsolete(self, topic: Topic, record: Message, key: bytes) -> bool:
        """Return whether a record has expired, or a later one deletes its key."""
        with suppress(RegattaError):  # reported when the batch is built
            if has_expired(self._engine, record, topic.ttl_ms):
                return True
        lookahead = self._flows.lookaheads.running.get(topic.name)
        return lookahead is not None and lookahead.is_deleted_later(record, key)

    def _end_part(self, client: Client, topic: Topic, part: DecodedPart, record: Message) -> None:
        """Apply a truncate, or block the topic at a record that was not decoded."""
        partition, offset = place_of(record)
        if (cursor := topic.cursors.get(partition)) is None or offset < cursor.position:
            return  # fetched before a seek
        if part.incomplete_key:
            self._flows.lookaheads.require(topic, clock.monotonic(), frees_quota=False)
        if part.cause != TRUNCATE:
            self._flows.block(client, topic, obstacle_at(part, topic.settings.table))
        elif self._flows.await_batches(client, topic):
            try:
                if obstacle := self.truncate(client, topic, record, part.source_table):
                    self._flows.block(client, topic, obstacle)
            except (KafkaException, Unavailable) as error:
                self._flows.hold(
                    client, topic, Unavailable(f"cannot count its partitions: {error}")
                )

    def truncate(
        self, client: Client, topic: Topic, record: Message, source_table: int
    ) -> TopicBlocker | None:
        """Submit a truncate, or return why not. Raises KafkaException or Unavailable."""
        (partition, offset), count = place_of(record), len(partitions_in(client, topic.name))
        can_check = self._engine.peers.all_have(CHECKED_TOPICS)
        known = count, source_table, self._stored.of(topic)
        if obstacle := truncate_obstacle(topic.settings, record, *known, can_check=can_check):
            return obstacle
        log.info("topic %s: emptying the table for the truncate at offset %d", topic.name, offset)
        topic.record_count += 1
        self._stored.describe_decoding(topic, source_table)
        self._flows.propose(
            topic.truncate_batch(topic.cursors[partition], offset, record.leader_epoch())
        )
        return None

    def _submit(
        self,
        client: Client,
        messages: list[Message],
        superseded: Set[tuple[int, int]] = frozenset(),
        skip_reasons: Mapping[tuple[int, int], str] | None = None,
    ) -> None:
        for name in self._stored.mixing & self._flows.flowing.keys():
            self._stored.set_ttls(self._topics[name])
        now_ms = self._expiry_time_ms(client, messages)
        polled = encode(
            messages,
            self._flows.flowing,
            batch_bytes_max,
            self._stored.knows_ends,
            now_ms,
            superseded,
        )
        for batch in polled.batches:
            topic = self._topics[batch.topic]
            topic.record_count += batch.record_count + batch.skipped_count + batch.superseded_count
            topic.byte_count += len(batch.command)
            self._flows.propose(batch)
            self._sample(topic, messages)
        self._note_skips(polled.skips, skip_reasons or {})
        for event in polled.events:
            self._events.on_event(client, event)

    def _expiry_time_ms(self, client: Client, messages: list[Message]) -> int:
        """Return the expiry cutoff time. If it is unavailable, hold the topics that need it."""
        if not self._has_ttls:
            return 0
        try:
            return expiry_time_ms(self._engine)
        except RegattaError as error:
            names = {message.topic() for message in messages if message.error() is None}
            for topic in self._topics.values():
                if topic.ttl_ms and topic.name in names and not topic.held:
                    self._flows.hold(client, topic, error)
            return 0

    def _note_skips(self, skips: Sequence[Skip], reasons: Mapping[tuple[int, int], str]) -> None:
        lines = []
        for skip in skips:
            self._topics[skip.topic].skipped_count += 1
            place = skip.partition, skip.offset
            lines.append((skip.topic, *place, reasons.get(place, skip.reason)))
        log_skips(lines)

    def propose_positions(self, topics: Iterable[Topic]) -> None:
        """Propose positions that have changed without records."""
        for topic in topics:
            topic.update_completeness(unix_ms())
            if cursors := [] if topic.held else topic.unproposed():
                self._stored.describe_decoding(topic)
                self._flows.propose(
                    topic.position_batch(cursors, with_epochs=self._stored.knows_ends)
                )
