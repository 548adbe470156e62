"""Asks a Kafka client about partitions, and moves within them."""

import re
import time

from confluent_kafka import (
    OFFSET_BEGINNING,
    OFFSET_END,
    Consumer as Client,
    KafkaError,
    KafkaException,
    TopicPartition,
)

from regatta.base import clock
from regatta.kafka._topic_batch import Cursor
from regatta.kafka.catch_up import unknown
from regatta.kafka.topic import Topic

watermark_timeout_s = 5.0
seek_s_max, seek_retry_s = 2.0, 0.002  # until an assigned partition is being fetched
# librdkafka reports log truncation on a broker, and its offset, only in the error text.
truncation, truncated_at = "truncation", re.compile(r"broker end offset is (\d+)")


def next_position(problem: str, position: int, oldest: int, end: int) -> tuple[int, str]:
    """Return where to continue in a partition without a record at *position*, and a log line.

    *problem* is librdkafka's error text, *oldest* the first offset that the broker has, and *end*
    the offset after its last record.
    """
    is_cut, found = truncation in problem, truncated_at.search(problem)
    if is_cut and found and int(found[1]) < position:
        back = max(int(found[1]), oldest)
        return back, (
            f": the brokers lost records {back} to {position - 1} after they were read; continuing "
            "with the records that replaced them"
        )
    if oldest <= position <= end and (found or not is_cut):
        return position, ""  # a temporary error
    if position < oldest:
        return oldest, (
            f": records {position} to {oldest - 1} were removed before they were read; continuing "
            "with the oldest remaining record"
        )
    return oldest, (
        f" ends at {end}, but was read up to {position}: it was truncated or recreated, and is "
        "read from its oldest record, on top of the table's existing data"
    )


def partitions_of(topic: Topic) -> list[TopicPartition]:
    """Return this node's partitions of *topic*."""
    return [TopicPartition(topic.name, partition) for partition in topic.cursors]


def ends_of(client: Client, topic: Topic) -> dict[int, int]:
    """Return the ends of all partitions of *topic*, or {} if this node has all of them.

    Raises KafkaException if the brokers don't respond in time.
    """
    metadata = client.list_topics(topic.name, watermark_timeout_s).topics[topic.name]
    if metadata.partitions.keys() <= topic.cursors.keys():
        return {}
    places = [
        TopicPartition(topic.name, partition, OFFSET_END) for partition in metadata.partitions
    ]
    found = client.offsets_for_times(places, watermark_timeout_s)
    return {place.partition: place.offset for place in found}


def target(cursor: Cursor) -> TopicPartition:
    """Return the cursor's position for librdkafka, where 0 means the oldest record."""
    offset = cursor.position or OFFSET_BEGINNING
    return TopicPartition(cursor.topic, cursor.partition, offset, leader_epoch=cursor.leader_epoch)


def seek(client: Client, topic_partition: TopicPartition) -> None:
    """Seek to an offset, and unlike assign() check whether the record before it still exists.

    Raises KafkaException if the partition is not being fetched within seek_s_max.
    """
    deadline_s = clock.monotonic() + seek_s_max
    while True:
        try:
            return client.seek(topic_partition)
        except KafkaException as error:
            if error.args[0].code() != KafkaError._STATE or clock.monotonic() > deadline_s:
                raise
        time.sleep(seek_retry_s)


def pass_removed_markers(client: Client, topic: Topic) -> None:
    """Move the cursors past transaction markers that retention has removed."""
    for place in partitions_of(topic):
        if known := client.get_watermark_offsets(place, cached=True):
            topic.pass_markers(place.partition, known[0])


def lag_of(client: Client, topic: Topic) -> int:
    """Return the number of unread records of *topic*, or `unknown`."""
    total = 0
    for topic_partition in partitions_of(topic):
        known = client.get_watermark_offsets(topic_partition, cached=True)
        if known is None or known[1] < 0:
            return unknown
        total += max(known[1] - topic.done(topic_partition.partition), 0)
    return total if topic.cursors else unknown
