"""The thread that consumes topics into tables."""

import asyncio
import json
import logging
import threading
from collections.abc import Iterable, Mapping, Sequence, Set
from contextlib import suppress
from functools import partial
from itertools import chain
from typing import Any

from confluent_kafka import Consumer as Client, KafkaError, KafkaException, Message, TopicPartition

from regatta.base import clock
from regatta.base._scheduling import run_in_background
from regatta.base.errors import (
    Aborted,
    DataLoss,
    Reason,
    RegattaError,
    ResourceExhausted,
    Unavailable,
)
from regatta.base.waiting import Backoff
from regatta.config.topic_settings import TopicSettings
from regatta.kafka import backlog, ordering
from regatta.kafka._order import RecentKeys, split_by_topic
from regatta.kafka._topic_batch import Cursor, Skip, TopicBatch, encode
from regatta.kafka.backlog import TopicBacklog
from regatta.kafka.catch_up import CatchUp
from regatta.kafka.client import check_brokers, check_coordinator, new_consumer, partitions_in
from regatta.kafka.client_log import RepeatFilter, not_connected, repeat_s
from regatta.kafka.closer import Closer
from regatta.kafka.decoder import Decoder, Piece, PreviousRows, place_of
from regatta.kafka.decoding.protocol import TRUNCATE, Rows
from regatta.kafka.descriptions import Describe, Description, Descriptions, unix_ms
from regatta.kafka.feed import Feed
from regatta.kafka.gaps import Gaps
from regatta.kafka.hints import first_value, framing_hint
from regatta.kafka.lookahead import Lookaheads
from regatta.kafka.metrics import fetch_settings, measure
from regatta.kafka.obstacles import OF_TABLES, SPACE, Obstacle, obstacle_at
from regatta.kafka.ordering import Ordering
from regatta.kafka.outdated import DecodingChecks, foreign_keys_warning
from regatta.kafka.partitions import (
    ends_of,
    lag_of,
    next_position,
    partitions_of,
    pass_removed_markers,
    seek,
    target,
    watermark_timeout_s,
)
from regatta.kafka.polling import available
from regatta.kafka.previous_rows import has_expired, stored_rows
from regatta.kafka.problems import notices, topic_problems
from regatta.kafka.refill import Refilled
from regatta.kafka.refills import Refills, table_obstacle
from regatta.kafka.scan import ClientProperties
from regatta.kafka.skips import log_skips
from regatta.kafka.subscription import TopicSubscription
from regatta.kafka.topic import Topic, backlog_min, new_backoff
from regatta.kafka.truncates import truncate_obstacle
from regatta.kafka.ttl import expiry_time_ms, mismatch_warning, stored_ttls
from regatta.pb.members_pb2 import CHECKED_TOPICS, TOPIC_ENDS
from regatta.pb.regatta_pb2 import TopicProblem
from regatta.tables.engine import Engine, Position

log = logging.getLogger("regatta.consumer")
client_log = log.getChild("client")
client_log.addFilter(RepeatFilter())

batch_bytes_max = 4 * 1024 * 1024  # size of a topic batch's command, unless one record is larger
poll_s = 0.2  # wait for a record; may delay shutdown by as much
upkeep_s = 1.0  # between commits to the group, and updates of metrics
compare_s = 3.0  # between checks of the stored positions while nothing is in flight
unreached_s_max = 30.0  # time without any broker connection before /readyz reports it
settle_s = 5.0  # wait for batches in flight when partitions are revoked or the node stops
outage_failures_min = 6  # consecutive; a leader change causes fewer, and leaves no backlog
ordering_shares_max = 16  # topics divide the memory for ordering into at most this many shares


class Consumer:
    """Consumes each topic into its table.

    Positions are stored with the data. So no failure of the thread, the group or the brokers can
    lose a record or apply one twice: after each failure, reading continues from the stored
    positions.
    """

    def __init__(
        self,
        properties: Mapping[str, Any],
        topics: Sequence[str],
        engine: Engine,
        loop: asyncio.AbstractEventLoop,
        describe: Describe,
        ttls_ms: Mapping[str, int] | None = None,
        settings: Sequence[TopicSettings] = (),
        registry: Mapping[str, str] | None = None,
    ) -> None:
        """*ttls_ms* has the record TTLs, by topic.

        Topics without *settings* have the defaults. For *registry* see Decoder.
        """
        ttls_ms = ttls_ms or {}
        given = {one.topic: one for one in settings}
        settings = [given.get(name) or TopicSettings(name, name) for name in topics]
        self.tables = {one.topic: one.table.encode() for one in settings}
        self.group_id = str(properties["group.id"])
        self.settings = fetch_settings(properties)
        self._properties = properties
        self._engine = engine
        self._descriptions = Descriptions(describe, topics, self._warn)
        self._feed = Feed(engine, loop, self.tables)
        self._decoder = Decoder(settings, registry or {})
        self._decoded = [one.topic for one in settings if one.formats]
        self._unsampled = set(topics)  # topics that are not checked for framing yet
        self._refills = Refills(engine, loop, properties, registry or {}, self._descriptions)
        access = ClientProperties(properties, registry or {})
        self._has_registry = bool(access.registry.get("url"))
        self._checks, self._lookaheads = DecodingChecks(engine, access), Lookaheads(access)
        self._gaps = Gaps(engine, properties)
        self._undescribed: set[str] = set()  # topics whose configuration brokers don't return
        begin_s = clock.monotonic()
        self._topics = {
            name: Topic(one, CatchUp(begin_s), ttls_ms.get(name, 0))
            for name, one in zip(topics, settings, strict=True)
        }
        self._subscription = TopicSubscription(engine, self._topics.values())
        self._has_ttls = any(ttls_ms.values())
        self._mixing: set[str] = set()  # topics whose next batch may mark the table's TTLs as mixed
        self._reached_s = begin_s  # time of the last connection to a broker
        self._flowing: dict[str, dict[int, Cursor]] = {}  # the cursors of topics that are not held
        self._orderings: dict[str, tuple[Ordering, RecentKeys]] = {}  # of topics that catch up
        self._disordered: set[str] = set()  # topics already reported for out-of-order timestamps
        self._statistics: dict[str, Any] = {}
        self._rebalance_count = 0
        self.metrics = measure(self._topics.values(), {}, 0)  # replaced every second
        self._generation = 0  # incremented whenever partitions are assigned or revoked
        self._logged: dict[str, float] = {}  # when each warning was last logged
        self._upkeep_at_s = self._compare_at_s = 0.0
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="regatta-kafka", daemon=True)

    def start(self) -> None:
        """Start the thread. It retries unreachable brokers indefinitely."""
        log.info("consuming %s", ", ".join(self._topics))
        self._thread.start()

    async def stop(self) -> None:
        """Wait a few seconds for batches in flight, commit to the group, and leave it."""
        self._stopping.set()
        await asyncio.to_thread(self._thread.join)
        await asyncio.to_thread(self._refills.stop)

    async def refill(self, table: bytes, force: bool = False) -> Refilled:
        """Replace one of `tables` by what its topic has now. Raises RegattaError.

        The refill continues if this is cancelled.
        """
        topic = next(one for one in self._topics.values() if one.table == table)
        described = await asyncio.to_thread(self._descriptions.get)
        topic_id = described.get(topic.name, Description()).id or topic.id
        refill = await asyncio.to_thread(
            self._refills.start_confirmed, topic, topic_id, force=force
        )
        return await asyncio.wrap_future(refill.result)

    @property
    def notice(self) -> str:
        """Return problems for /readyz in one line, or "". Any thread may call this."""
        found = []
        if self.is_cut_off:
            found.append(
                "no Kafka broker can be reached, so topic tables are becoming stale: see the log"
            )
        found += notices(list(self._topics.values()))
        return "; ".join(found)

    def problems(self) -> list[TopicProblem]:
        """Return the problems of all topics, for the node's status. Any thread may call this."""
        return [one for topic in self._topics.values() for one in topic_problems(topic)]

    @property
    def is_cut_off(self) -> bool:
        """Whether no broker has been connected for a while. Any thread may call this."""
        return clock.monotonic() - self._reached_s >= unreached_s_max

    @property
    def _knows_ends(self) -> bool:
        """Whether all nodes support leader epochs and completeness times in positions."""
        return self._engine.peers.all_have(TOPIC_ENDS)

    # The thread.

    def _run(self) -> None:
        run_in_background()
        backoff = new_backoff()
        while not self._stopping.is_set():
            try:
                self._consume(backoff)
            except Exception as error:
                wait_s = backoff.next_s()
                # Expected errors need no stack trace.
                trace = None if isinstance(error, KafkaException | Unavailable) else error
                text = "consumer failed: %s; restarting in %.1f s"
                log.warning(text, error, wait_s, exc_info=trace)
                self._stopping.wait(wait_s)
        self._decoder.close()
        self._checks.stop()
        self._lookaheads.stop()

    def _consume(self, backoff: Backoff) -> None:
        closer = Closer()
        callbacks = {
            "error_cb": closer.while_open(self._on_error),
            "stats_cb": closer.while_open(self._on_statistics),
        }
        self._subscription.update(clock.monotonic())
        subscribed = self._subscription.names  # a change replaces the client
        client = new_consumer(dict(self._properties) | callbacks, logger=client_log)
        try:
            if subscribed:
                client.subscribe(
                    subscribed,
                    on_assign=closer.while_open(self._on_assign),
                    on_revoke=closer.while_open(self._on_revoke),
                    on_lost=closer.while_open(self._on_lost),
                )
            while not self._stopping.is_set() and self._subscription.names == subscribed:
                if self._run_once(client):
                    backoff.reset()
                check_brokers(self._statistics)
                check_coordinator(self._statistics)
            self._settle(client)
            self._commit(client)
        finally:
            closer.close(client)
            self._drop_partitions()
            self._statistics = {}

    def _run_once(self, client: Client) -> bool:
        """Process outcomes and poll records; return whether there were records."""
        self._take_outcomes(client, poll_s if self._feed.is_full else 0.0)
        found = not self._feed.is_full and self._poll(client)
        self._do_upkeep(client, clock.monotonic())
        return found

    def _poll(self, client: Client) -> bool:
        # consume() alone would wait for the full number of records.
        first = client.poll(poll_s)
        if first is None:
            self._submit_ordered(client, [])
            return False
        generation = self._generation
        others = available(client)
        if generation != self._generation:
            # Partitions were reassigned during the poll. These records may predate that, and
            # applying them could skip earlier records.
            self._assign(client)
            return False
        messages = self._submit_ordered(client, [first, *others])
        if separate := {*self._decoded, *self._lookaheads.running}:
            by_topic, messages = split_by_topic(messages, separate)
            for name, some in by_topic.items():
                self._submit_topic(client, self._topics[name], some)
        self._submit(client, messages)
        return True

    def _sample(self, topic: Topic, messages: list[Message]) -> None:
        """Log a hint if the first value of a topic suggests other settings."""
        if topic.name in self._unsampled and (record := first_value(messages, topic.name)):
            self._unsampled.remove(topic.name)
            if hint := framing_hint(topic.settings, record, has_registry=self._has_registry):
                log.warning("topic %s: %s", topic.name, hint)

    def _submit_ordered(self, client: Client, messages: list[Message]) -> list[Message]:
        """Pass records through the orderings of their topics, and return all other messages."""
        if not self._orderings:
            return messages
        by_topic, others = split_by_topic(messages, self._orderings)
        for name, (order, keys) in list(self._orderings.items()):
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
                if self._feed.is_full or self._topics[name].held:
                    break
            if name not in self._disordered and (warning := order.disorder_warning):
                self._disordered.add(name)
                log.warning("%s", warning)
            if order.is_over:
                self._orderings.pop(name, None)
        return others

    def _submit_topic(
        self, client: Client, topic: Topic, messages: list[Message], keys: RecentKeys | None = None
    ) -> None:
        """Decode and submit the messages of one topic. *keys* are those of its ordering."""
        if topic.name not in self._flowing:
            return
        self._sample(topic, messages)
        try:
            parts = self._gaps.parts(client, topic, messages)
        except (KafkaException, Unavailable) as error:
            self._hold(client, topic, Unavailable(f"cannot check it for gaps: {error}"))
            return
        previous = PreviousRows(
            partial(self._rows, client, topic), partial(self._is_obsolete, topic)
        )
        decode = partial(self._decoder.pieces, topic.name, previous=previous)
        is_confirmed = not topic.id
        for piece in chain.from_iterable(map(decode, parts)):
            if piece.replaces_placeholders and not is_confirmed and topic.name in self._flowing:
                is_confirmed = True
                self._confirm_id(client, topic)
            if topic.name not in self._flowing:  # it was held during the wait for rows
                return
            superseded = keys.resolve(piece.messages) if keys else set()
            if lookahead := self._lookaheads.running.get(topic.name):
                superseded |= lookahead.omitted(piece.messages)
            self._describe_decoding(topic, piece.source_table)
            self._submit(client, piece.messages, superseded, piece.skips)
            if piece.end is not None and not topic.held:
                self._end_piece(client, topic, piece, piece.end)
            # Decoded records may be much larger than the poll.
            while topic.settings.formats and self._feed.is_full and not self._stopping.is_set():
                self._take_outcomes(client, poll_s)
            if topic.held:
                return

    def _confirm_id(self, client: Client, topic: Topic) -> None:
        """Hold a recreated topic, whose fetches may have continued at the earlier one's offsets."""
        try:
            self._note_id(client, topic, self._descriptions.current_id(topic.name))
        except (KafkaException, Unavailable) as error:
            self._hold(client, topic, Unavailable(f"cannot check its id: {error}"))

    def _note_id(self, client: Client, topic: Topic, topic_id: bytes) -> None:
        if topic_id and topic.id and topic_id != topic.id and not topic.held:
            self._hold(client, topic, Aborted("the topic was recreated"))
        topic.id = topic_id or topic.id

    def _rows(self, client: Client, topic: Topic, wanted: Mapping[bytes, Message]) -> Rows:
        """Return the rows that keys have once the topic's batches are applied."""
        if not self._await_batches(client, topic):
            return dict.fromkeys(wanted)
        return stored_rows(self._engine, topic, wanted)

    def _is_obsolete(self, topic: Topic, record: Message, key: bytes) -> bool:
        """Return whether a record has expired, or a later one deletes its key."""
        with suppress(RegattaError):  # reported when the batch is built
            if has_expired(self._engine, record, topic.ttl_ms):
                return True
        lookahead = self._lookaheads.running.get(topic.name)
        return lookahead is not None and lookahead.is_deleted_later(record, key)

    def _await_batches(self, client: Client, topic: Topic) -> bool:
        """Return whether all batches of a topic were applied. If not, its flow has stopped."""
        while topic.in_flight and not (topic.held or self._stopping.is_set()):
            self._take_outcomes(client, poll_s)
        if topic.in_flight:
            self._stop_flow(topic)
        return not (topic.in_flight or topic.held)

    def _describe_decoding(self, topic: Topic, source_table: int = 0) -> None:
        is_supported = self._engine.peers.all_have(CHECKED_TOPICS)
        topic.describe_decoding(source_table, is_supported=is_supported)

    def _end_piece(self, client: Client, topic: Topic, piece: Piece, record: Message) -> None:
        """Apply a truncate, or block the topic at a record that was not decoded."""
        partition, offset = place_of(record)
        if (cursor := topic.cursors.get(partition)) is None or offset < cursor.position:
            return  # fetched before a seek
        if piece.incomplete_key:
            self._lookaheads.require(topic, clock.monotonic(), frees_quota=False)
        if piece.cause != TRUNCATE:
            self._block(client, topic, obstacle_at(piece, topic.settings.table))
        elif self._await_batches(client, topic):
            try:
                if obstacle := self._truncate(client, topic, record, piece.source_table):
                    self._block(client, topic, obstacle)
            except (KafkaException, Unavailable) as error:
                self._hold(client, topic, Unavailable(f"cannot count its partitions: {error}"))

    def _truncate(
        self, client: Client, topic: Topic, record: Message, source_table: int
    ) -> Obstacle | None:
        """Submit a truncate, or return why not. Raises KafkaException or Unavailable."""
        (partition, offset), count = place_of(record), len(partitions_in(client, topic.name))
        can_check = self._engine.peers.all_have(CHECKED_TOPICS)
        known = count, source_table, self._positions(topic)
        if obstacle := truncate_obstacle(topic.settings, record, *known, can_check=can_check):
            return obstacle
        log.info("topic %s: emptying the table for the truncate at offset %d", topic.name, offset)
        topic.record_count += 1
        self._describe_decoding(topic, source_table)
        self._propose(topic.truncate_batch(topic.cursors[partition], offset, record.leader_epoch()))
        return None

    def _propose(self, batch: TopicBatch) -> None:
        self._topics[batch.topic].in_flight += 1
        self._feed.submit(batch)

    def _submit(
        self,
        client: Client,
        messages: list[Message],
        superseded: Set[tuple[int, int]] = frozenset(),
        skip_reasons: Mapping[tuple[int, int], str] | None = None,
    ) -> None:
        for name in self._mixing & self._flowing.keys():
            self._set_stored_ttls(self._topics[name])
        now_ms = self._expiry_time_ms(client, messages)
        polled = encode(
            messages, self._flowing, batch_bytes_max, self._knows_ends, now_ms, superseded
        )
        for batch in polled.batches:
            topic = self._topics[batch.topic]
            topic.record_count += batch.record_count + batch.skipped_count + batch.superseded_count
            topic.byte_count += len(batch.command)
            self._propose(batch)
            self._sample(topic, messages)
        self._note_skips(polled.skips, skip_reasons or {})
        for event in polled.events:
            self._on_event(client, event)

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
                    self._hold(client, topic, error)
            return 0

    def _note_skips(self, skips: Sequence[Skip], reasons: Mapping[tuple[int, int], str]) -> None:
        lines = []
        for one in skips:
            self._topics[one.topic].skipped_count += 1
            place = one.partition, one.offset
            lines.append((one.topic, *place, reasons.get(place, one.reason)))
        log_skips(lines)

    # Obstacles.

    def _block(self, client: Client, topic: Topic, obstacle: Obstacle) -> None:
        """Hold a topic, and say why. It is retried from the stored positions."""
        topic.error_count += topic.obstacle is None
        topic.block(obstacle, clock.monotonic())
        self._stop_flow(topic)
        self._pause(client, topic)
        self._warn(f"topic {topic.name}: {obstacle.text}")

    def _unblock(self, topic: Topic) -> None:
        topic.obstacle = None
        log.info("topic %s resumed", topic.name)

    def _check_table(self, client: Client, topic: Topic) -> bool:
        """Return whether the table can store the topic's records; if not, block the topic."""
        if obstacle := table_obstacle(self._engine, topic):
            self._block(client, topic, obstacle)
            self._lookaheads.cancel(topic.name)
        elif topic.obstacle and topic.obstacle.cause in OF_TABLES:
            self._unblock(topic)
        return obstacle is None

    # Outcomes.

    def _take_outcomes(self, client: Client, wait_s: float) -> None:
        for outcome in self._feed.take(wait_s):
            topic = self._topics[outcome.batch.topic]
            topic.in_flight -= 1
            if outcome.error is None:
                if topic.failures:
                    log.info("topic %s resumed", topic.name)
                topic.succeed(outcome.batch)
                if outcome.batch.record_count and topic.lacks_space and not topic.held:
                    topic.obstacle = None
            elif not topic.held:
                self._hold(client, topic, outcome.error)

    def _hold(self, client: Client, topic: Topic, error: RegattaError) -> None:
        is_conflict = isinstance(error, Aborted)
        if isinstance(error, ResourceExhausted):
            topic.obstacle = Obstacle(SPACE, f"waiting: {error}")
        if error.reason == Reason.QUOTA_EXCEEDED:
            self._lookaheads.require(topic, clock.monotonic(), frees_quota=True)
        else:
            self._lookaheads.cancel(topic.name)  # its deletes may not have been applied
        wait_s = topic.fail(clock.monotonic(), retry_at_once=is_conflict)
        topic.may_have_backlog |= topic.failures >= outage_failures_min and not is_conflict
        self._stop_flow(topic)
        self._pause(client, topic)
        level = logging.WARNING if topic.failures > 1 or wait_s else logging.INFO
        log.log(level, "topic %s: %s; retrying in %.1f s", topic.name, error, wait_s)

    def _stop_flow(self, topic: Topic) -> None:
        self._flowing.pop(topic.name, None)
        self._orderings.pop(topic.name, None)

    def _pause(self, client: Client, topic: Topic) -> None:
        try:
            client.pause(partitions_of(topic))
        except KafkaException as error:  # records fetched meanwhile are ignored
            log.debug("cannot pause topic %s: %s", topic.name, error)

    def _unpause(self, client: Client, topic: Topic) -> None:
        try:
            client.resume(partitions_of(topic))
        except KafkaException as error:
            log.warning("cannot resume topic %s: %s", topic.name, error)

    def _resume(self, client: Client, topic: Topic) -> None:
        """Continue reading from the stored positions."""
        if not self._check_table(client, topic):
            return
        self._feed.resume(topic.name)
        topic.note_stored(self._positions(topic))
        before = set(topic.cursors)
        if topic.may_have_backlog:
            self._plan_backlog(client, topic)
        self._set_cursors(topic, list(topic.cursors))
        try:
            if topic.cursors.keys() != before:
                self._assign(client)
            if topic.is_waiting:
                return
            self._free_quota(client, topic)
            for cursor in topic.cursors.values():
                seek(client, target(cursor))
            client.resume(partitions_of(topic))
        except (KafkaException, Unavailable) as error:  # a partition is revoked, or not fetched yet
            self._lookaheads.cancel(topic.name)
            wait_s = topic.fail(clock.monotonic(), retry_at_once=False)
            self._warn(f"topic {topic.name}: {error}; retrying in {wait_s:.1f} s")
            self._assign(client)
            return
        topic.held = False
        self._flowing[topic.name] = topic.cursors
        self._begin_ordering(client, topic)
        self._propose_positions([topic])  # before an obstacle holds it again

    def _free_quota(self, client: Client, topic: Topic) -> None:
        """Submit the deletes that were found behind a batch that the table's quota has rejected."""
        found = self._lookaheads.take(topic)
        if found.truncate is not None and not self._truncate(
            client, topic, found.truncate, found.source_table
        ):
            topic.obstacle = None
        if found.deletes:
            self._propose(topic.deletion_batch(found.deletes))

    def _positions(self, topic: Topic) -> list[Position]:
        found = self._engine.positions(topic.table)
        return [position for position in found if position.topic == topic.name]

    def _set_cursors(self, topic: Topic, partitions: Sequence[int]) -> None:
        stored = {position.partition: position for position in self._positions(topic)}
        for partition in partitions:
            topic.set_cursor(partition, stored.get(partition))
            if topic.is_of_another(stored.get(partition)):
                log.warning(
                    "topic %s was recreated: reading partition %d from the beginning, on top of "
                    "the table's existing data",
                    *(topic.name, partition),
                )
            self._gaps.note_recreation(topic, partition, stored)
        if partitions and not stored and (warning := foreign_keys_warning(self._engine, topic)):
            self._warn(warning)
        self._set_stored_ttls(topic)
        self._describe_decoding(topic)

    def _set_stored_ttls(self, topic: Topic) -> None:
        """Set the TTL that the next batches store with their positions."""
        ttls = stored_ttls(self._engine, topic.settings, topic.ttl_ms)
        for partition, cursor in topic.cursors.items():
            cursor.stored_ttl_ms = ttls.for_batches(partition)
        self._mixing.discard(topic.name)
        if ttls.differs:  # until a refill, which may end on any node at any time
            self._mixing.add(topic.name)

    # Ordering across partitions.

    def _begin_ordering(self, client: Client, topic: Topic) -> Ordering | None:
        """Read a topic in timestamp order, starting at its cursors, until it has caught up."""
        self._orderings.pop(topic.name, None)
        if topic.held or len(topic.cursors) < 2:
            return None
        shares = min(len(self._topics), ordering_shares_max)
        order = Ordering(client, topic.name, topic.positions, ordering.queued_bytes_max // shares)
        self._orderings[topic.name] = order, RecentKeys(ordering.keys_bytes_max // shares)
        return order

    def _order_if_behind(self, client: Client, topic: Topic) -> None:
        if topic.lag < backlog_min or topic.name in self._orderings:
            return
        if order := self._begin_ordering(client, topic):
            for partition, cursor in topic.cursors.items():
                if topic.ends.get(partition, -1) >= cursor.position:  # reported only once
                    order.stop_waiting(partition)

    def _plan_backlog(self, client: Client, topic: Topic) -> None:
        """Borrow other nodes' partitions to read a backlog, or wait for the node that reads it."""
        topic.end_backlog()
        topic.may_have_backlog = False
        if self._engine.peers.is_alone or not topic.cursors:
            return
        try:
            found = TopicBacklog(ends_of(client, topic), topic.cursors, clock.monotonic())
        except KafkaException as error:
            self._warn(f"topic {topic.name}: cannot check all partitions for a backlog: {error}")
            return
        if not found.needs_one_reader(topic.starts(self._positions(topic))):
            return
        topic.backlog = found
        if found.is_reader:
            log.info("topic %s: reading the backlog of all partitions", topic.name)
            self._set_cursors(topic, found.borrowed)
        else:
            log.info("topic %s: waiting for another node to read the backlog", topic.name)
            topic.held = True

    def _check_backlog(self, client: Client, topic: Topic, now_s: float) -> None:
        if topic.backlog is None:
            return
        stored = self._positions(topic)
        topic.note_stored(stored)
        if topic.backlog.is_over(topic.starts(stored), now_s) and topic.end_backlog():
            self._assign(client)

    # The group.

    def _on_assign(self, client: Client, partitions: list[TopicPartition]) -> None:
        self._rebalance_count += 1
        self._drop_partitions()
        description = self._descriptions.get()
        for topic in self._topics.values():
            if topic.name in description:
                topic.id = description[topic.name].id or topic.id
                topic.note_policy(description[topic.name])
            self._set_cursors(topic, [p.partition for p in partitions if p.topic == topic.name])
            if topic.cursors and not self._engine.peers.is_alone:
                # _resume looks for a backlog. Here a request for metadata would abort the process,
                # since confluent_kafka does not allow one in a callback.
                topic.held = topic.may_have_backlog = True
            if obstacle := table_obstacle(self._engine, topic):
                topic.block(obstacle, clock.monotonic())
        self._assign(client)
        for topic in self._topics.values():
            if not topic.held:
                self._flowing[topic.name] = topic.cursors
            if topic.cursors:
                places = ", ".join(f"{p}@{c.position}" for p, c in sorted(topic.cursors.items()))
                log.info("topic %s: reading partitions %s", topic.name, places)

    def _assign(self, client: Client) -> None:
        """Assign all of this node's partitions to the client, starting at their cursors.

        This also restarts partitions that librdkafka has stopped fetching, after an offset was out
        of range. seek() does not work for them.
        """
        topics = self._topics.values()
        targets = [target(cursor) for topic in topics for cursor in topic.cursors.values()]
        client.assign(targets)
        for topic_partition in targets:
            # A loss is reported only once, and a held topic would miss it. It seeks on resuming.
            is_held = self._topics[topic_partition.topic].held
            if topic_partition.leader_epoch is not None and not is_held:
                seek(client, topic_partition)
        for topic in topics:
            self._begin_ordering(client, topic)
            if topic.held:
                self._pause(client, topic)
            else:
                # A partition that was revoked while it was paused is assigned in this state.
                self._unpause(client, topic)

    def _on_revoke(self, client: Client, partitions: list[TopicPartition]) -> None:
        self._settle(client)
        self._commit(client)
        self._drop_partitions()
        client.unassign()

    def _on_lost(self, client: Client, partitions: list[TopicPartition]) -> None:
        self._drop_partitions()
        client.unassign()

    def _drop_partitions(self) -> None:
        self._generation += 1
        self._flowing.clear()
        self._orderings.clear()
        for topic in self._topics.values():
            topic.drop_partitions()
            self._lookaheads.cancel(topic.name)

    def _settle(self, client: Client) -> None:
        """Wait a while for batches in flight. Later outcomes are ignored."""
        self._flowing.clear()
        deadline_s = clock.monotonic() + settle_s
        while not self._feed.is_empty and clock.monotonic() < deadline_s:
            self._take_outcomes(client, poll_s)

    def _commit(self, client: Client) -> None:
        """Commit the applied offsets to the group, for Kafka's tools, which show the lag.

        This does not wait. librdkafka completes the commit before it rejoins or leaves the group.
        """
        offsets = []
        for topic in self._topics.values():
            for partition, offset in topic.uncommitted().items():
                topic.committed[partition] = offset
                offsets.append(TopicPartition(topic.name, partition, offset))
        if not offsets:
            return
        try:
            client.commit(offsets=offsets, asynchronous=True)
        except KafkaException as error:
            log.info("cannot commit offsets to the consumer group: %s", error)
            for topic_partition in offsets:
                self._topics[topic_partition.topic].committed.pop(topic_partition.partition, None)

    # Events and callbacks of librdkafka.

    def _on_event(self, client: Client, event: Message) -> None:
        error, partition, offset = event.error(), event.partition(), event.offset()
        topic = self._topics.get(event.topic() or "")
        if error is None:
            return
        if error.fatal():
            raise KafkaException(error)
        if topic is None or partition is None:
            self._warn(error.str())
        elif error.code() == KafkaError._PARTITION_EOF and offset is not None:
            if partition in topic.cursors and not (topic.held and topic.obstacle):
                topic.reach_end(partition, offset)
        elif error.code() == KafkaError._AUTO_OFFSET_RESET:
            self._reset_position(client, topic, partition, error.str())
        else:
            topic.error_count += 1
            self._warn(f"topic {topic.name}: {error.str()}")

    def _reset_position(self, client: Client, topic: Topic, partition: int, problem: str) -> None:
        """Continue at an offset that the broker has, after one that was out of range."""
        cursor = topic.cursors.get(partition)
        if cursor is None or not self._await_batches(client, topic):
            return
        topic.error_count += 1
        topic_partition = TopicPartition(topic.name, partition)
        try:
            oldest, end = client.get_watermark_offsets(topic_partition, timeout=watermark_timeout_s)
            position, text = next_position(problem, cursor.position, oldest, end)
            if text:
                log.warning("topic %s, partition %d%s", topic.name, partition, text)
            if position != cursor.position:
                has_lost = position < cursor.position
                self._gaps.note_loss(topic, partition)
                # The brokers have named this offset as the end of the epoch, unless it is removed.
                topic.move(cursor, position, cursor.leader_epoch if position > oldest else -1)
                self._lookaheads.cancel(topic.name)
                if has_lost and (batch := self._refills.require(topic, cursor)):
                    self._propose(batch)
            self._assign(client)
        except KafkaException as error:
            self._stop_flow(topic)
            wait_s = topic.fail(clock.monotonic(), retry_at_once=False)
            self._warn(f"topic {topic.name}: {error}; retrying in {wait_s:.1f} s")

    def _on_error(self, error: KafkaError) -> None:
        text, failure_count = not_connected.subn("", error.str())
        if failure_count:
            self._warn(f"cannot connect to a broker: {text}")
        # Lost connections are normal, and "all brokers down" only summarizes other errors.
        elif error.code() not in (KafkaError._TRANSPORT, KafkaError._ALL_BROKERS_DOWN):
            self._warn(text)

    def _on_statistics(self, text: str) -> None:
        self._statistics = json.loads(text)

    def _warn(self, text: str) -> None:
        """Log a warning, unless the same one was logged in the last minute."""
        now_s = clock.monotonic()
        if now_s - self._logged.get(text, -repeat_s) >= repeat_s:
            self._logged = {t: at_s for t, at_s in self._logged.items() if now_s - at_s < repeat_s}
            self._logged[text] = now_s
            log.warning("%s", text)

    # Periodic work.

    def _do_upkeep(self, client: Client, now_s: float) -> None:
        for topic in self._topics.values():
            if topic.held and self._lookaheads.has_found(topic):
                topic.end_backoff()
            is_due = not (topic.in_flight or topic.is_waiting) and now_s >= topic.resume_at_s
            if topic.held and is_due:
                self._resume(client, topic)
            if topic.is_past_obstacle():
                self._unblock(topic)
        if now_s >= self._upkeep_at_s:
            self._upkeep_at_s = now_s + upkeep_s
            self._commit(client)
            decoded = [self._topics[name] for name in self._decoded]
            with suppress(DataLoss):  # reported when the table is used
                self._checks.update([(one, self._positions(one)) for one in decoded], now_s)
            self._propose_positions(self._topics.values())
            self._measure(client, now_s)
            for topic in self._topics.values():
                self._check_backlog(client, topic, now_s)
                self._order_if_behind(client, topic)
                pass_removed_markers(client, topic)
                self._lookaheads.update(topic, now_s)
        if now_s >= self._compare_at_s:
            self._compare_at_s = now_s + compare_s
            self._subscription.update(now_s)
            self._compare(client)
            self._compare_ttls()
        for name, description in self._descriptions.take(now_s).items():
            self._process_description(client, self._topics[name], description)

    def _measure(self, client: Client, now_s: float) -> None:
        for topic in self._topics.values():
            topic.lag = lag_of(client, topic)
            line = topic.progress.line(now_s, topic.record_count, topic.lag)
            if line and not topic.is_waiting:  # the node that reads the backlog reports on it
                log.getChild(topic.name).info("topic %s: %s", topic.name, line)
        self.metrics = measure(self._topics.values(), self._statistics, self._rebalance_count)
        if self.metrics.broker_count:
            self._reached_s = now_s

    def _propose_positions(self, topics: Iterable[Topic]) -> None:
        """Propose positions that have changed without records."""
        for topic in topics:
            topic.update_completeness(unix_ms())
            if cursors := [] if topic.held else topic.unproposed():
                self._describe_decoding(topic)
                self._propose(topic.position_batch(cursors, with_epochs=self._knows_ends))

    def _compare(self, client: Client) -> None:
        """Hold topics whose stored positions changed externally, to resume from the new ones."""
        for topic in self._topics.values():
            if topic.held or not self._check_table(client, topic) or not topic.cursors:
                continue
            positions = self._positions(topic)
            topic.note_stored(positions)
            if topic.may_have_backlog and not self._engine.peers.is_alone:
                self._hold(client, topic, Aborted("the stored positions moved backwards"))
            if topic.in_flight:
                continue
            stored = {position.partition: position.next for position in positions}
            for partition, cursor in topic.cursors.items():
                found = stored.get(partition, 0)
                if found != cursor.previous and not topic.held:
                    reason = f"the position of partition {partition} changed to {found}"
                    self._hold(client, topic, Aborted(reason))

    def _compare_ttls(self) -> None:
        """Report tables with records that were stored with a TTL other than the configured one."""
        for topic in self._topics.values():
            with suppress(DataLoss):  # reported when the table is used
                differs = stored_ttls(self._engine, topic.settings, topic.ttl_ms).differs
                if differs and not topic.ttl_differs:
                    log.warning("%s", mismatch_warning(topic.settings, topic.ttl_ms))
                topic.ttl_differs = differs

    def _process_description(self, client: Client, topic: Topic, description: Description) -> None:
        """Check a topic's description for a recreated topic or for deletes the table missed."""
        self._note_id(client, topic, description.id)
        topic.note_policy(description)
        if description.markers_s is None:
            if description.id and topic.name not in self._undescribed:
                self._undescribed.add(topic.name)
                log.warning(
                    "topic %s: the brokers do not report its cleanup.policy or "
                    "delete.retention.ms, so missed deletes cannot be detected: allow "
                    "DescribeConfigs, and set both",
                    topic.name,
                )
            return
        topic.markers_s = description.markers_s
        if description.ends and self._knows_ends:
            # A recreated topic may have fewer partitions than before.
            stored = [one for one in self._positions(topic) if one.partition in description.ends]
            topic.add_marks(description.asked_ms, description.ends, stored)
            if stored and topic.cursors and not table_obstacle(self._engine, topic):
                self._refills.start_if_incomplete(topic, stored)
