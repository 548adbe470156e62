"""Restarts a topic from its stored positions: after it was held, or if they have changed."""

import logging
from collections.abc import Callable, Mapping

from confluent_kafka import Consumer as Client, KafkaException

from regatta.base import clock
from regatta.base.errors import Aborted, Unavailable
from regatta.kafka.backlog import TopicBacklog
from regatta.kafka.consuming.assignment import Assignment
from regatta.kafka.consuming.batcher import Batcher
from regatta.kafka.consuming.flows import Flows
from regatta.kafka.consuming.stored_positions import StoredPositions
from regatta.kafka.partitions import ends_of, partitions_of, seek, target
from regatta.kafka.topic import Topic
from regatta.tables.engine import Engine

log = logging.getLogger("regatta.consumer")


class Restarts:
    """Brings the cursors and the client back to the stored positions, and plans backlogs."""

    def __init__(
        self,
        topics: Mapping[str, Topic],
        engine: Engine,
        flows: Flows,
        stored: StoredPositions,
        assignment: Assignment,
        batcher: Batcher,
        warn: Callable[[str], None],
    ) -> None:
        self._topics, self._engine, self._warn = topics, engine, warn
        self._flows, self._stored = flows, stored
        self._assignment, self._batcher = assignment, batcher

    def compare(self, client: Client) -> None:
        """Hold topics whose stored positions changed externally, to resume from the new ones."""
        for topic in self._topics.values():
            if topic.held or not self._flows.check_table(client, topic) or not topic.cursors:
                continue
            positions = self._stored.of(topic)
            topic.note_stored(positions)
            if topic.may_have_backlog and not self._engine.peers.is_alone:
                self._flows.hold(client, topic, Aborted("the stored positions moved backwards"))
            if topic.in_flight:
                continue
            stored = {position.partition: position.next for position in positions}
            for partition, cursor in topic.cursors.items():
                found = stored.get(partition, 0)
                if found != cursor.previous and not topic.held:
                    reason = f"the position of partition {partition} changed to {found}"
                    self._flows.hold(client, topic, Aborted(reason))

    def resume(self, client: Client, topic: Topic) -> None:
        """Continue reading from the stored positions."""
        if not self._flows.check_table(client, topic):
            return
        self._flows.feed.resume(topic.name)
        topic.note_stored(self._stored.of(topic))
        before = set(topic.cursors)
        if topic.may_have_backlog:
            self._plan_backlog(client, topic)
        self._stored.set_cursors(topic, list(topic.cursors))
        try:
            if topic.cursors.keys() != before:
                self._assignment.assign(client)
            if topic.is_waiting:
                return
            self._free_quota(client, topic)
            for cursor in topic.cursors.values():
                seek(client, target(cursor))
            client.resume(partitions_of(topic))
        except (KafkaException, Unavailable) as error:  # a partition is revoked, or not fetched yet
            self._flows.lookaheads.cancel(topic.name)
            wait_s = topic.fail(clock.monotonic(), retry_at_once=False)
            self._warn(f"topic {topic.name}: {error}; retrying in {wait_s:.1f} s")
            self._assignment.assign(client)
            return
        topic.held = False
        self._flows.flowing[topic.name] = topic.cursors
        self._flows.begin_ordering(client, topic)
        self._batcher.propose_positions([topic])  # before an obstacle holds it again

    def _free_quota(self, client: Client, topic: Topic) -> None:
        """Submit the deletes that were found behind a batch that the table's quota has rejected."""
        found = self._flows.lookaheads.take(topic)
        if found.truncate is not None and not self._batcher.truncate(
            client, topic, found.truncate, found.source_table
        ):
            topic.obstacle = None
        if found.deletes:
            self._flows.propose(topic.deletion_batch(found.deletes))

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
        if not found.needs_one_reader(topic.starts(self._stored.of(topic))):
            return
        topic.backlog = found
        if found.is_reader:
            log.info("topic %s: reading the backlog of all partitions", topic.name)
            self._stored.set_cursors(topic, found.borrowed)
        else:
            log.info("topic %s: waiting for another node to read the backlog", topic.name)
            topic.held = True

    def check_backlog(self, client: Client, topic: Topic, now_s: float) -> None:
        """Return to this node's own partitions once the backlog has been read."""
        if topic.backlog is None:
            return
        stored = self._stored.of(topic)
        topic.note_stored(stored)
        if topic.backlog.is_over(topic.starts(stored), now_s) and topic.end_backlog():
            self._assignment.assign(client)
