"""Periodically asks brokers for the ids, configuration and end offsets of topics.

The consumer uses them to detect that a topic was recreated, or that tombstones may have been
removed before they were read.
"""

import math
import threading
from base64 import b64decode
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from queue import SimpleQueue
from typing import Any, NamedTuple, Protocol, TypeVar

from confluent_kafka import IsolationLevel, KafkaException, TopicCollection, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, OffsetSpec, TopicDescription  # type: ignore[attr-defined]

from regatta.base import clock
from regatta.base.errors import Unavailable
from regatta.kafka.client import BrokerAdmin

interval_s = 30.0  # between requests
timeout_s = 5.0

T = TypeVar("T")


class Description(NamedTuple):
    """A broker's description of a topic."""

    id: bytes = b""  # differs from that of an earlier topic with the same name; b"" if unknown
    # How long tombstones are retained; infinite if they are never removed or the topic is not
    # compacted, None if unknown.
    markers_s: float | None = None
    asked_ms: int = 0  # Unix time at which the end offsets were requested
    ends: Mapping[int, int] = {}  # by partition, if it is compacted; for all partitions or none
    is_compacted: bool = False


class Describe(Protocol):
    """The function `describe` for one admin client."""

    def __call__(
        self, topics: Sequence[str], timeout_s: float, /, *, only_ids: bool = False
    ) -> dict[str, Description]:
        """Request the descriptions of *topics*; blocks."""


class Descriptions:
    """Requests descriptions from a broker."""

    def __init__(self, ask: Describe, topics: Sequence[str], warn: Callable[[str], None]) -> None:
        """*warn* is called with errors."""
        self._ask, self._topics = ask, topics
        self._warn = warn
        self._ask_at_s = 0.0
        self._is_asking = False
        self._responses: SimpleQueue[dict[str, Description]] = SimpleQueue()

    def get(self) -> dict[str, Description]:
        """Request and return current descriptions by topic, or {} if no broker responds."""
        try:
            return self._ask(self._topics, timeout_s)
        except KafkaException as error:
            self._warn(f"cannot check whether topics were recreated: {error}")
            return {}

    def current_id(self, topic: str) -> bytes:
        """Request the id of a topic that had one. Raises KafkaException or Unavailable."""
        if found := self._ask([topic], timeout_s, only_ids=True)[topic].id:
            return found
        raise Unavailable("it was deleted, or no broker responds")

    def take(self, now_s: float) -> dict[str, Description]:
        """Return new descriptions since the last call, and request the next ones when due."""
        if self._is_asking:
            if self._responses.empty():
                return {}
            self._is_asking = False
            return self._responses.get()
        if now_s >= self._ask_at_s:
            self._ask_at_s, self._is_asking = now_s + interval_s, True
            # In a thread, since a response may take seconds.
            threading.Thread(target=self._request, name="regatta-kafka-ids", daemon=True).start()
        return {}

    def _request(self) -> None:
        found: dict[str, Description] = {}
        try:
            found = self.get()
        finally:  # otherwise an unexpected error would end all requests
            self._responses.put(found)


def describe(
    admin: BrokerAdmin, topics: Sequence[str], timeout_s: float, *, only_ids: bool = False
) -> dict[str, Description]:
    """Request the descriptions of *topics*; blocks.

    The description of a missing topic is empty. If no broker responds, all are empty.
    """
    found = (ask_for_ids if only_ids else ask_for)(admin.client(), topics, timeout_s)
    if any(description != Description() for description in found.values()):
        admin.note_response()
    return found


def ask_for_ids(
    admin: AdminClient, topics: Sequence[str], timeout_s: float
) -> dict[str, Description]:
    """Request descriptions that have only the ids of *topics*, which takes a single request."""
    metadata = metadata_of(admin, topics, timeout_s)
    return {topic: Description(id_of(described)) for topic, described in metadata.items()}


def metadata_of(
    admin: AdminClient, topics: Sequence[str], timeout_s: float
) -> dict[str, TopicDescription | None]:
    """Request the ids and partitions of *topics*; None for those that no broker reports."""
    responses = admin.describe_topics(TopicCollection(list(topics)), request_timeout=timeout_s)
    return {topic: result_of(responses[topic], timeout_s) for topic in topics}


def ask_for(admin: AdminClient, topics: Sequence[str], timeout_s: float) -> dict[str, Description]:
    """Request the descriptions of *topics* with one client."""
    resources = {topic: ConfigResource(ConfigResource.Type.TOPIC, topic) for topic in topics}
    configs = admin.describe_configs(list(resources.values()), request_timeout=timeout_s)
    found: dict[str, Description] = {}
    for topic, description in metadata_of(admin, topics, timeout_s).items():
        config = result_of(configs[resources[topic]], timeout_s)
        is_compacted = "compact" in setting_of(config, "cleanup.policy").lower()
        found[topic] = Description(
            id_of(description), markers_s_of(config), is_compacted=is_compacted
        )
        if description is not None and description.partitions and is_only_compacted(config):
            topic_partitions = [
                TopicPartition(topic, partition.id) for partition in description.partitions
            ]
            asked_ms = unix_ms()
            ends = ends_of(admin, topic_partitions, timeout_s)
            found[topic] = found[topic]._replace(asked_ms=asked_ms, ends=ends)
    return found


def unix_ms() -> int:
    """Return the Unix time in milliseconds.

    The wall clock is needed to know what a table has missed while its node was down. If it is wrong
    by hours, tables may be refilled unnecessarily.
    """
    return round(clock.unix_time() * 1000)


def result_of(response: Future[T], timeout_s: float) -> T | None:
    """Return the result of a request, or None if it failed."""
    try:
        return response.result(timeout_s + 1)  # longer than librdkafka's own timeout
    except (KafkaException, TimeoutError):
        return None


def id_of(topic: TopicDescription | None) -> bytes:
    """Return the 16-byte id of a topic, which differs from that of a recreated topic.

    Returns b"" if there is none, as with brokers before 2.8.
    """
    if topic is None:
        return b""
    topic_id = b64decode(f"{topic.topic_id}==")  # without padding in the response
    return topic_id if any(topic_id) else b""


def markers_s_of(config: Mapping[str, Any] | None) -> float | None:
    """Return how long a topic retains tombstones, or None if that is unknown.

    If the topic also removes old records, the result is infinite, since the table keeps more than
    the topic anyway.
    """
    if not setting_of(config, "cleanup.policy"):
        return None
    if not is_only_compacted(config):
        return math.inf
    try:
        retention_ms = int(setting_of(config, "delete.retention.ms"))
    except ValueError:
        return None
    # Redpanda reports -1 for no limit, and Kafka's users write the largest 64-bit integer.
    return retention_ms / 1000 if 0 <= retention_ms < 2**63 - 1 else math.inf


def is_only_compacted(config: Mapping[str, Any] | None) -> bool:
    """Return whether compaction is the only cleanup policy of a topic."""
    policies = setting_of(config, "cleanup.policy").lower().replace(",", " ").split()
    return set(policies) == {"compact"}


def setting_of(config: Mapping[str, Any] | None, name: str) -> str:
    """Return a setting of a topic, or "" if the broker reports none."""
    entry = (config or {}).get(name)
    return "" if entry is None or entry.value is None else str(entry.value)


def ends_of(
    admin: AdminClient, topic_partitions: Sequence[TopicPartition], timeout_s: float
) -> dict[int, int]:
    """Return the current end offsets of a topic's partitions, or {} if any is unknown."""
    latest: OffsetSpec = OffsetSpec.latest()  # type: ignore[no-untyped-call]
    responses = admin.list_offsets(
        dict.fromkeys(topic_partitions, latest),
        isolation_level=IsolationLevel.READ_COMMITTED,
        request_timeout=timeout_s,
    )
    results = {
        topic_partition.partition: result_of(response, timeout_s)
        for topic_partition, response in responses.items()
    }
    ends = {
        partition: description.offset
        for partition, description in results.items()
        if description is not None
    }
    return ends if len(ends) == len(topic_partitions) else {}
