"""Tracks the batches in flight, and stops the records of a topic after an error or an obstacle."""

import logging
import threading
from collections.abc import Callable, Mapping

from confluent_kafka import Consumer as Client, KafkaException

from regatta.base import clock
from regatta.base.errors import Aborted, Reason, RegattaError, ResourceExhausted
from regatta.kafka import ordering
from regatta.kafka._order import RecentKeys
from regatta.kafka._topic_batch import Cursor, TopicBatch
from regatta.kafka.feed import Feed
from regatta.kafka.lookahead import Lookaheads
from regatta.kafka.obstacles import OF_TABLES, SPACE, TopicBlocker
from regatta.kafka.ordering import Ordering
from regatta.kafka.partitions import partitions_of
from regatta.kafka.refills import table_obstacle
from regatta.kafka.topic import Topic, backlog_min
from regatta.tables.engine import Engine

log = logging.getLogger("regatta.consumer")

poll_s = 0.2  # wait for a record; may delay shutdown by as much
settle_s = 5.0  # wait for batches in flight when partitions are revoked or the node stops
outage_failures_min = 6  # consecutive; a leader change causes fewer, and leaves no backlog
ordering_shares_max = 16  # topics divide the memory for ordering into at most this many shares


class Flows:
    """The topics whose records are accepted, and their batches in flight."""

    def __init__(
        self,
        topics: Mapping[str, Topic],
        engine: Engine,
        feed: Feed,
        lookaheads: Lookaheads,
        stopping: threading.Event,
        warn: Callable[[str], None],
    ) -> None:
        self._topics, self._engine = topics, engine
        self._stopping, self._warn = stopping, warn
        self.feed, self.lookaheads = feed, lookaheads
        self.flowing: dict[str, dict[int, Cursor]] = {}  # the cursors of topics that are not held
        self.orderings: dict[str, tuple[Ordering, RecentKeys]] = {}  # of topics that catch up

    def propose(self, batch: TopicBatch) -> None:
        """Pass a batch to the event loop, which proposes it."""
        self._topics[batch.topic].in_flight += 1
        self.feed.submit(batch)

    def take_outcomes(self, client: Client, wait_s: float) -> None:
        """Process the outcomes of batches; wait up to *wait_s* for the first one."""
        for outcome in self.feed.take(wait_s):
            topic = self._topics[outcome.batch.topic]
            topic.in_flight -= 1
            if outcome.error is None:
                if topic.failures:
                    log.info("topic %s resumed", topic.name)
                topic.succeed(outcome.batch)
                if outcome.batch.record_count and topic.lacks_space and not topic.held:
                    topic.obstacle = None
            elif not topic.held:
                self.hold(client, topic, outcome.error)

    def await_batches(self, client: Client, topic: Topic) -> bool:
        """Return whether all batches of a topic were applied. If not, its flow has stopped."""
        while topic.in_flight and not (topic.held or self._stopping.is_set()):
            self.take_outcomes(client, poll_s)
        if topic.in_flight:
            self.stop(topic)
        return not (topic.in_flight or topic.held)

    def settle(self, client: Client) -> None:
        """Wait a while for batches in flight. Later outcomes are ignored."""
        self.flowing.clear()
        deadline_s = clock.monotonic() + settle_s
        while not self.feed.is_empty and clock.monotonic() < deadline_s:
            self.take_outcomes(client, poll_s)

    def hold(self, client: Client, topic: Topic, error: RegattaError) -> None:
        """Hold a topic after an error. It is retried from the stored positions."""
        is_conflict = isinstance(error, Aborted)
        if isinstance(error, ResourceExhausted):
            topic.obstacle = TopicBlocker(SPACE, f"waiting: {error}")
        if error.reason == Reason.QUOTA_EXCEEDED:
            self.lookaheads.require(topic, clock.monotonic(), frees_quota=True)
        else:
            self.lookaheads.cancel(topic.name)  # its deletes may not have been applied
        wait_s = topic.fail(clock.monotonic(), retry_at_once=is_conflict)
        topic.may_have_backlog |= topic.failures >= outage_failures_min and not is_conflict
        self.stop(topic)
        self.pause(client, topic)
        level = logging.WARNING if topic.failures > 1 or wait_s else logging.INFO
        log.log(level, "topic %s: %s; retrying in %.1f s", topic.name, error, wait_s)

    def note_id(self, client: Client, topic: Topic, topic_id: bytes) -> None:
        """Store a topic's id, and hold the topic if the id has changed."""
        if topic_id and topic.id and topic_id != topic.id and not topic.held:
            self.hold(client, topic, Aborted("the topic was recreated"))
        topic.id = topic_id or topic.id

    def block(self, client: Client, topic: Topic, obstacle: TopicBlocker) -> None:
        """Hold a topic, and say why. It is retried from the stored positions."""
        topic.error_count += topic.obstacle is None
        topic.block(obstacle, clock.monotonic())
        self.stop(topic)
        self.pause(client, topic)
        self._warn(f"topic {topic.name}: {obstacle.text}")

    def unblock(self, topic: Topic) -> None:
        """Forget a topic's obstacle."""
        topic.obstacle = None
        log.info("topic %s resumed", topic.name)

    def check_table(self, client: Client, topic: Topic) -> bool:
        """Return whether the table can store the topic's records; if not, block the topic."""
        if obstacle := table_obstacle(self._engine, topic):
            self.block(client, topic, obstacle)
            self.lookaheads.cancel(topic.name)
        elif topic.obstacle and topic.obstacle.cause in OF_TABLES:
            self.unblock(topic)
        return obstacle is None

    def stop(self, topic: Topic) -> None:
        """Ignore a topic's records from now on."""
        self.flowing.pop(topic.name, None)
        self.orderings.pop(topic.name, None)

    def pause(self, client: Client, topic: Topic) -> None:
        """Stop fetching a topic's records."""
        try:
            client.pause(partitions_of(topic))
        except KafkaException as error:  # records fetched meanwhile are ignored
            log.debug("cannot pause topic %s: %s", topic.name, error)

    def unpause(self, client: Client, topic: Topic) -> None:
        """Fetch a topic's records again."""
        try:
            client.resume(partitions_of(topic))
        except KafkaException as error:
            log.warning("cannot resume topic %s: %s", topic.name, error)

    def begin_ordering(self, client: Client, topic: Topic) -> Ordering | None:
        """Read a topic in timestamp order, starting at its cursors, until it has caught up."""
        self.orderings.pop(topic.name, None)
        if topic.held or len(topic.cursors) < 2:
            return None
        shares = min(len(self._topics), ordering_shares_max)
        order = Ordering(client, topic.name, topic.positions, ordering.queued_bytes_max // shares)
        self.orderings[topic.name] = order, RecentKeys(ordering.keys_bytes_max // shares)
        return order

    def order_if_behind(self, client: Client, topic: Topic) -> None:
        """Begin to read a topic in timestamp order if it has fallen far behind."""
        if topic.lag < backlog_min or topic.name in self.orderings:
            return
        if order := self.begin_ordering(client, topic):
            for partition, cursor in topic.cursors.items():
                if topic.ends.get(partition, -1) >= cursor.position:  # reported only once
                    order.stop_waiting(partition)
