"""Replaces librdkafka, whose threads and timers are real, with one topic in memory."""

import random
import threading
import time
from collections import defaultdict
from types import SimpleNamespace
from typing import Any

from confluent_kafka import OFFSET_END, TIMESTAMP_CREATE_TIME, KafkaError, Message, TopicPartition

from regatta.kafka import client
from regatta.kafka.descriptions import Description
from regatta.node import topics
from tests.faults.system.machines import PARTITIONS, TOPIC
from tests.faults.system.virtual.scheduler import Process, Scheduler

STATISTICS = (
    '{"brokers": {"1": {"state": "UP", "source": "configured", "connects": 1, "req_timeouts": 0}}}'
)


class Broker:
    """The records of the topic, and the members of each consumer group."""

    def __init__(self) -> None:
        self.partitions: list[list[dict[str, Any]]] = [[] for _ in range(PARTITIONS)]
        self.groups: dict[str, list[Consumer]] = defaultdict(list)
        self.appended = threading.Condition()

    def append(self, partition: int, key: bytes | None, value: bytes | None) -> None:
        timestamp = TIMESTAMP_CREATE_TIME, int(time.time() * 1000)
        self.partitions[partition].append({"key": key, "value": value, "timestamp": timestamp})
        with self.appended:
            self.appended.notify_all()


class Consumer:
    """A confluent_kafka.Consumer. After a rebalance, a partition may briefly have two readers."""

    def __init__(self, broker: Broker, process: Process, properties: dict[str, Any]) -> None:
        self._broker, self.process, self._properties = broker, process, properties
        self._group = broker.groups[properties["group.id"]]
        self._share: list[int] | None = None
        self._offsets: dict[int, int] = {}
        self._paused: set[int] = set()
        self._at_end: set[int] = set()

    def subscribe(self, _topics: list[str], on_assign: Any, on_revoke: Any, on_lost: Any) -> None:
        self._on_assign, self._on_revoke = on_assign, on_revoke
        self._group.append(self)
        self._properties["stats_cb"](STATISTICS)

    def close(self) -> None:
        if self in self._group:
            self._group.remove(self)

    def _rebalance(self) -> None:
        members = [one for one in self._group if not one.process.is_paused]
        share = list(range(members.index(self), PARTITIONS, len(members)))
        if share != self._share:
            if self._share is not None:
                self._on_revoke(self, [TopicPartition(TOPIC, one) for one in self._share])
            self._share = share
            self._on_assign(self, [TopicPartition(TOPIC, one) for one in share])

    def poll(self, timeout_s: float) -> Message | None:
        if self in self._group:
            self._rebalance()
        if (message := self._next()) is None:
            with self._broker.appended:
                self._broker.appended.wait(timeout_s)
        return message

    def consume(self, count: int, _timeout_s: float) -> list[Message]:
        messages = [self._next() for _ in range(min(count, random.randrange(8)))]
        return [message for message in messages if message is not None]

    def _next(self) -> Message | None:
        for partition, offset in self._offsets.items():
            records = self._broker.partitions[partition]
            place = {"topic": TOPIC, "partition": partition, "offset": offset}
            if partition in self._paused:
                continue
            if offset < len(records):
                self._offsets[partition] += 1
                self._at_end.discard(partition)
                return Message(**place, **records[offset])
            if partition not in self._at_end:
                self._at_end.add(partition)
                return Message(**place, error=KafkaError(KafkaError._PARTITION_EOF))
        return None

    def assign(self, places: list[TopicPartition]) -> None:
        self.unassign()
        for place in places:
            self.seek(place)

    def unassign(self) -> None:
        self._offsets = {}

    def seek(self, place: TopicPartition) -> None:
        self._offsets[place.partition] = max(place.offset, 0)
        self._at_end.discard(place.partition)

    def pause(self, places: list[TopicPartition]) -> None:
        self._paused |= {place.partition for place in places}

    def resume(self, places: list[TopicPartition]) -> None:
        self._paused -= {place.partition for place in places}

    def commit(self, **_: object) -> None:
        """Do nothing: the nodes never read these offsets."""

    def get_watermark_offsets(self, place: TopicPartition, **_: object) -> tuple[int, int]:
        return 0, len(self._broker.partitions[place.partition])

    def offsets_for_times(self, places: list[TopicPartition], _timeout_s: float) -> list:
        offsets = [
            self.get_watermark_offsets(place)[place.offset == OFFSET_END] for place in places
        ]
        return [
            TopicPartition(TOPIC, place.partition, offset)
            for place, offset in zip(places, offsets, strict=True)
        ]

    def list_topics(self, *_: object) -> Any:
        topic = SimpleNamespace(partitions=dict.fromkeys(range(PARTITIONS)))
        return SimpleNamespace(topics={TOPIC: topic})


def install(scheduler: Scheduler) -> Broker:
    broker = Broker()
    client.Consumer = lambda properties, **_: Consumer(broker, scheduler.current, properties)
    topics.check_client = lambda *_: None
    topics.describe = lambda *_, **__: {TOPIC: Description(TOPIC.encode().ljust(16), float("inf"))}
    return broker
