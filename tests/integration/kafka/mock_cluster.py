"""librdkafka's built-in mock broker, for tests that do not need a real one."""

from collections.abc import Callable

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition

from testing.waiting import TIMEOUT_S

partition_count = 4  # per topic; a topic is created by its first record


class MockCluster:
    """One broker that lives as long as this object."""

    def __init__(self) -> None:
        self._producer = Producer({"bootstrap.servers": "mock", "test.mock.num.brokers": 1})
        [broker] = self._producer.list_topics(timeout=TIMEOUT_S).brokers.values()
        self.address = f"{broker.host}:{broker.port}"

    def create(self, topic: str) -> None:
        """Create a topic without records."""
        self._producer.list_topics(topic, timeout=TIMEOUT_S)

    def produce(
        self,
        topic: str,
        records: list[tuple[bytes | None, bytes | None]],
        partition: int = 0,
        time_ms: int = 0,
    ) -> None:
        """Produce records timestamped *time_ms* (default: now), and wait for their delivery."""
        failures: list[KafkaError] = []

        def delivered(error: KafkaError | None, _: Message) -> None:
            if error is not None:
                failures.append(error)

        for key, value in records:
            self._producer.produce(
                topic, value, key, partition, on_delivery=delivered, timestamp=time_ms
            )
        left = self._producer.flush(30)
        assert (failures, left) == ([], 0)

    def commit(self, group: str, topic: str, offset: int, partition: int = 0) -> None:
        """Set the committed offset of *group*, which must have no members."""
        with_client(
            self.address,
            group,
            lambda client: client.commit(
                offsets=[TopicPartition(topic, partition, offset)], asynchronous=False
            ),
        )

    def committed(self, group: str, topic: str, partition: int = 0) -> int:
        """Return the committed offset of *group*; negative if there is none."""
        found: list[int] = []

        def ask(client: Consumer) -> None:
            [place] = client.committed([TopicPartition(topic, partition)], timeout=TIMEOUT_S)
            found.append(place.offset)

        with_client(self.address, group, ask)
        return found[0]


def with_client(address: str, group: str, act: Callable[[Consumer], object]) -> None:
    """Call *act* with a consumer that joins no group."""
    client = Consumer({"bootstrap.servers": address, "group.id": group})
    try:
        act(client)
    finally:
        client.close()
