"""The thread that consumes topics into tables."""

import asyncio
import logging
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from confluent_kafka import Consumer as Client, KafkaException

from regatta.base import clock
from regatta.base._scheduling import run_in_background
from regatta.base.errors import DataLoss, Unavailable
from regatta.base.waiting import Backoff
from regatta.config.topic_settings import TopicSettings
from regatta.kafka.catch_up import CatchUp
from regatta.kafka.client import check_brokers, check_coordinator, new_consumer
from regatta.kafka.client_log import PacedWarnings, RepeatFilter
from regatta.kafka.closer import Closer
from regatta.kafka.consuming.assignment import Assignment
from regatta.kafka.consuming.batcher import Batcher
from regatta.kafka.consuming.events import EventReceiver
from regatta.kafka.consuming.flows import Flows, poll_s
from regatta.kafka.consuming.restarts import Restarts
from regatta.kafka.consuming.stored_positions import StoredPositions
from regatta.kafka.decoder import Decoder
from regatta.kafka.descriptions import Describe, Description, Descriptions
from regatta.kafka.feed import Feed
from regatta.kafka.gaps import Gaps
from regatta.kafka.lookahead import Lookaheads
from regatta.kafka.metrics import fetch_settings, measure
from regatta.kafka.outdated import DecodingChecks
from regatta.kafka.partitions import lag_of, pass_removed_markers
from regatta.kafka.polling import available
from regatta.kafka.problems import notices, topic_problems
from regatta.kafka.refill import Refilled
from regatta.kafka.refills import Refills, table_obstacle
from regatta.kafka.scan import ClientProperties
from regatta.kafka.subscription import TopicSubscription
from regatta.kafka.topic import Topic, new_backoff
from regatta.pb.regatta_pb2 import TopicProblem
from regatta.tables.engine import Engine

log = logging.getLogger("regatta.consumer")
client_log = log.getChild("client")
client_log.addFilter(RepeatFilter())

upkeep_s = 1.0  # between commits to the group, and updates of metrics
compare_s = 3.0  # between checks of the stored positions while nothing is in flight
unreached_s_max = 30.0  # time without any broker connection before /readyz reports it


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
        given = {setting.topic: setting for setting in settings}
        settings = [given.get(name) or TopicSettings(name, name) for name in topics]
        self.tables = {setting.topic: setting.table.encode() for setting in settings}
        self.group_id = str(properties["group.id"])
        self.settings = fetch_settings(properties)
        self._properties = properties
        self._engine = engine
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="regatta-kafka", daemon=True)
        begin_s = clock.monotonic()
        self._topics = {
            name: Topic(setting, CatchUp(begin_s), ttls_ms.get(name, 0))
            for name, setting in zip(topics, settings, strict=True)
        }
        self._subscription = TopicSubscription(engine, self._topics.values())
        warn = PacedWarnings(log).warn
        self._descriptions = Descriptions(describe, topics, warn)
        self._decoder = Decoder(settings, registry or {})
        self._refills = Refills(engine, loop, properties, registry or {}, self._descriptions)
        access, gaps = ClientProperties(properties, registry or {}), Gaps(engine, properties)
        self._checks = DecodingChecks(engine, access)

        feed, lookaheads = Feed(engine, loop, self.tables), Lookaheads(access)
        flows = self._flows = Flows(self._topics, engine, feed, lookaheads, self._stopping, warn)
        stored = self._stored = StoredPositions(self._topics, engine, gaps, warn)
        self._assignment = Assignment(self._topics, engine, self._descriptions, flows, stored)
        self._events = EventReceiver(
            self._topics, gaps, self._refills, flows, self._assignment, warn
        )
        self._batcher = Batcher(
            self._topics,
            engine,
            self._decoder,
            self._descriptions,
            gaps,
            flows,
            stored,
            self._events,
            self._stopping,
            warn,
            has_registry=bool(access.registry.get("url")),
        )
        self._restarts = Restarts(
            self._topics, engine, flows, stored, self._assignment, self._batcher, warn
        )

        self._undescribed: set[str] = set()  # topics whose configuration brokers don't return
        self._reached_s = begin_s  # time of the last connection to a broker
        self._upkeep_at_s = self._compare_at_s = 0.0
        self.metrics = measure(self._topics.values(), {}, 0)  # replaced every second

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
        topic = next(topic for topic in self._topics.values() if topic.table == table)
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
        return [problem for topic in self._topics.values() for problem in topic_problems(topic)]

    @property
    def is_cut_off(self) -> bool:
        """Whether no broker has been connected for a while. Any thread may call this."""
        return clock.monotonic() - self._reached_s >= unreached_s_max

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
        self._flows.lookaheads.stop()

    def _consume(self, backoff: Backoff) -> None:
        closer = Closer()
        callbacks = {
            "error_cb": closer.while_open(self._events.on_error),
            "stats_cb": closer.while_open(self._events.on_statistics),
        }
        self._subscription.update(clock.monotonic())
        subscribed = self._subscription.names  # a change replaces the client
        client = new_consumer(dict(self._properties) | callbacks, logger=client_log)
        try:
            if subscribed:
                client.subscribe(
                    subscribed,
                    on_assign=closer.while_open(self._assignment.on_assign),
                    on_revoke=closer.while_open(self._assignment.on_revoke),
                    on_lost=closer.while_open(self._assignment.on_lost),
                )
            while not self._stopping.is_set() and self._subscription.names == subscribed:
                if self._run_once(client):
                    backoff.reset()
                check_brokers(self._events.statistics)
                check_coordinator(self._events.statistics)
            self._flows.settle(client)
            self._assignment.commit(client)
        finally:
            closer.close(client)
            self._assignment.drop()
            self._events.statistics = {}

    def _run_once(self, client: Client) -> bool:
        """Process outcomes and poll records; return whether there were records."""
        self._flows.take_outcomes(client, poll_s if self._flows.feed.is_full else 0.0)
        found = not self._flows.feed.is_full and self._poll(client)
        self._do_upkeep(client, clock.monotonic())
        return found

    def _poll(self, client: Client) -> bool:
        # consume() alone would wait for the full number of records.
        first = client.poll(poll_s)
        if first is None:
            self._batcher.submit_ordered(client, [])
            return False
        generation = self._assignment.generation
        others = available(client)
        if generation != self._assignment.generation:
            # Partitions were reassigned during the poll. These records may predate that, and
            # applying them could skip earlier records.
            self._assignment.assign(client)
            return False
        self._batcher.submit(client, [first, *others])
        return True

    # Periodic work.

    def _do_upkeep(self, client: Client, now_s: float) -> None:
        for topic in self._topics.values():
            if topic.held and self._flows.lookaheads.has_found(topic):
                topic.end_backoff()
            is_due = not (topic.in_flight or topic.is_waiting) and now_s >= topic.resume_at_s
            if topic.held and is_due:
                self._restarts.resume(client, topic)
            if topic.is_past_obstacle():
                self._flows.unblock(topic)
        if now_s >= self._upkeep_at_s:
            self._upkeep_at_s = now_s + upkeep_s
            self._assignment.commit(client)
            decoded = [topic for topic in self._topics.values() if topic.settings.formats]
            with suppress(DataLoss):  # reported when the table is used
                self._checks.update([(topic, self._stored.of(topic)) for topic in decoded], now_s)
            self._batcher.propose_positions(self._topics.values())
            self._measure(client, now_s)
            for topic in self._topics.values():
                self._restarts.check_backlog(client, topic, now_s)
                self._flows.order_if_behind(client, topic)
                pass_removed_markers(client, topic)
                self._flows.lookaheads.update(topic, now_s)
        if now_s >= self._compare_at_s:
            self._compare_at_s = now_s + compare_s
            self._subscription.update(now_s)
            self._restarts.compare(client)
            self._stored.compare_ttls()
        for name, description in self._descriptions.take(now_s).items():
            self._process_description(client, self._topics[name], description)

    def _measure(self, client: Client, now_s: float) -> None:
        for topic in self._topics.values():
            topic.lag = lag_of(client, topic)
            line = topic.progress.line(now_s, topic.record_count, topic.lag)
            if line and not topic.is_waiting:  # the node that reads the backlog reports on it
                log.getChild(topic.name).info("topic %s: %s", topic.name, line)
        self.metrics = measure(
            self._topics.values(), self._events.statistics, self._assignment.rebalance_count
        )
        if self.metrics.broker_count:
            self._reached_s = now_s

    def _process_description(self, client: Client, topic: Topic, description: Description) -> None:
        """Check a topic's description for a recreated topic or for deletes the table missed."""
        self._flows.note_id(client, topic, description.id)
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
        if description.ends and self._stored.knows_ends:
            # A recreated topic may have fewer partitions than before.
            stored = [
                position
                for position in self._stored.of(topic)
                if position.partition in description.ends
            ]
            topic.add_marks(description.asked_ms, description.ends, stored)
            if stored and topic.cursors and not table_obstacle(self._engine, topic):
                self._refills.start_if_incomplete(topic, stored)
