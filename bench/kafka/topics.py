"""Defines the contents of the benchmark's topics, and fills them."""

import hashlib
import random
from collections.abc import Callable, Iterable

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

ORDERS = ("ascending", "random")
VALUE_BYTES = 100
SAMPLE_COUNT = 2_000
FLUSH_TIMEOUT_S = 120.0
ASK_TIMEOUT_S = 20.0
SEED = 4711


def key_of(number: int) -> bytes:
    """Return the 16-byte key of record *number*."""
    return b"key-%012d" % number


def value_of(number: int) -> bytes:
    """Return the 100-byte value of record *number*."""
    return (b"%012d" % number).ljust(VALUE_BYTES, b"v")


def numbers_of(order: str, record_count: int) -> list[int]:
    """Return the record numbers in the order in which they are produced; each occurs once."""
    numbers = list(range(record_count))
    if order == "random":
        random.Random(SEED).shuffle(numbers)
    return numbers


def create(address: str, topic: str, partition_count: int) -> None:
    """Create an empty topic."""
    admin = AdminClient({"bootstrap.servers": address})
    (made,) = admin.create_topics([NewTopic(topic, partition_count, 1)]).values()
    made.result(ASK_TIMEOUT_S)


def fill(
    address: str,
    topic: str,
    numbers: Iterable[int],
    key: Callable[[int], bytes] = key_of,
    value: Callable[[int], bytes] = value_of,
) -> None:
    """Produce the records; the client's partitioner chooses the partition by key."""
    failures: list[KafkaError] = []

    def on_delivery(error: KafkaError | None, _: Message) -> None:
        if error is not None:
            failures.append(error)

    producer = Producer(
        {
            "bootstrap.servers": address,
            "linger.ms": 20,
            "batch.num.messages": 10_000,
            "queue.buffering.max.messages": 200_000,
            "partitioner": "murmur2",
        }
    )
    for number in numbers:
        while True:
            try:
                producer.produce(topic, value(number), key(number), on_delivery=on_delivery)
                break
            except BufferError:
                producer.poll(0.05)
        producer.poll(0)
    if producer.flush(FLUSH_TIMEOUT_S) or failures:
        raise KafkaException(failures[0] if failures else KafkaError(KafkaError._TIMED_OUT))


def record_count_of(address: str, topic: str) -> int:
    """Return the number of records in a topic, or 0 if it does not exist."""
    asking = Consumer({"bootstrap.servers": address, "group.id": "count", "log_level": 0})
    try:
        found = asking.list_topics(topic, ASK_TIMEOUT_S).topics[topic]
        ends = [
            asking.get_watermark_offsets(TopicPartition(topic, partition), ASK_TIMEOUT_S)
            for partition in found.partitions
        ]
        return sum(high - low for low, high in ends)
    finally:
        asking.close()


def sample(record_count: int) -> list[int]:
    """Return the numbers of the records whose values are checked, including the last record."""
    chance = random.Random(SEED + 1)  # a different seed, to be independent of the shuffle
    return [record_count - 1, *(chance.randrange(record_count) for _ in range(SAMPLE_COUNT - 1))]


def digest(record_count: int, read: Callable[[bytes], bytes | None]) -> str:
    """Return a digest of the values that *read* finds for the keys of the sample."""
    found = hashlib.sha256()
    for number in sample(record_count):
        found.update(b"%d:%b\n" % (number, read(key_of(number)) or b"missing"))
    return found.hexdigest()[:16]


def expected_digest(record_count: int) -> str:
    """Return the result of digest() for a table that holds every record."""
    return digest(record_count, lambda key: value_of(int(key.removeprefix(b"key-"))))
