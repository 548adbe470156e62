"""Takes the partitions that the consumer group assigns, gives them up, and commits offsets."""

import logging
from collections.abc import Mapping

from confluent_kafka import Consumer as Client, KafkaException, TopicPartition

from regatta.base import clock
from regatta.kafka.consuming.flows import Flows
from regatta.kafka.consuming.stored_positions import StoredPositions
from regatta.kafka.descriptions import Descriptions
from regatta.kafka.partitions import seek, target
from regatta.kafka.refills import table_obstacle
from regatta.kafka.topic import Topic
from regatta.tables.engine import Engine

log = logging.getLogger("regatta.consumer")


class Assignment:
    """This node's partitions. The methods `on_*` are librdkafka's rebalance callbacks."""

    def __init__(
        self,
        topics: Mapping[str, Topic],
        engine: Engine,
        descriptions: Descriptions,
        flows: Flows,
        stored: StoredPositions,
    ) -> None:
        self._topics, self._engine, self._descriptions = topics, engine, descriptions
        self._flows, self._stored = flows, stored
        self.generation = 0  # incremented whenever partitions are assigned or revoked
        self.rebalance_count = 0

    def on_assign(self, client: Client, partitions: list[TopicPartition]) -> None:
        """Begin to read *partitions* at their stored positions."""
        self.rebalance_count += 1
        self.drop()
        description = self._descriptions.get()
        for topic in self._topics.values():
            if topic.name in description:
                topic.id = description[topic.name].id or topic.id
                topic.note_policy(description[topic.name])
            self._stored.set_cursors(
                topic, [p.partition for p in partitions if p.topic == topic.name]
            )
            if topic.cursors and not self._engine.peers.is_alone:
                # Resuming looks for a backlog. Here a request for metadata would abort the process,
                # since confluent_kafka does not allow one in a callback.
                topic.held = topic.may_have_backlog = True
            if obstacle := table_obstacle(self._engine, topic):
                topic.block(obstacle, clock.monotonic())
        self.assign(client)
        for topic in self._topics.values():
            if not topic.held:
                self._flows.flowing[topic.name] = topic.cursors
            if topic.cursors:
                places = ", ".join(f"{p}@{c.position}" for p, c in sorted(topic.cursors.items()))
                log.info("topic %s: reading partitions %s", topic.name, places)

    def assign(self, client: Client) -> None:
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
            self._flows.begin_ordering(client, topic)
            if topic.held:
                self._flows.pause(client, topic)
            else:
                # A partition that was revoked while it was paused is assigned in this state.
                self._flows.unpause(client, topic)

    def on_revoke(self, client: Client, partitions: list[TopicPartition]) -> None:
        """Give up all partitions, after waiting a while for their batches."""
        self._flows.settle(client)
        self.commit(client)
        self.drop()
        client.unassign()

    def on_lost(self, client: Client, partitions: list[TopicPartition]) -> None:
        """Give up all partitions at once, since another node may have them already."""
        self.drop()
        client.unassign()

    def drop(self) -> None:
        """Forget all partitions, and what has been read from them."""
        self.generation += 1
        self._flows.flowing.clear()
        self._flows.orderings.clear()
        for topic in self._topics.values():
            topic.drop_partitions()
            self._flows.lookaheads.cancel(topic.name)

    def commit(self, client: Client) -> None:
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
