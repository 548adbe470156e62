"""Tests topic descriptions. They need a real broker: the mock cluster has no controller."""

import base64
import math
import time
from concurrent.futures import Future

import pytest
from confluent_kafka import KafkaError, KafkaException, Uuid
from confluent_kafka.admin import ConfigEntry, TopicDescription

from regatta.kafka.client import BrokerAdmin
from regatta.kafka.descriptions import Description, describe, id_of, markers_s_of, result_of
from testing.broker import Broker
from testing.waiting import TIMEOUT_S
from tests.integration.kafka.consuming import properties
from tests.integration.kafka.records import Writer


def test_recreated_topic_has_new_id(broker: Broker, topic: str) -> None:
    given = BrokerAdmin(properties(broker.address))
    broker.create_topic(topic, 3)
    first = describe(given, [topic], TIMEOUT_S)[topic]
    assert len(first.id) == 16
    broker.add_partitions(topic, 4)
    assert describe(given, [topic, "no-such-topic"], TIMEOUT_S) == {
        topic: first,
        "no-such-topic": Description(),
    }
    broker.delete_topic(topic)
    broker.create_topic(topic, 3)
    second = describe(given, [topic], TIMEOUT_S)[topic]
    assert len(second.id) == 16
    assert second.id != first.id
    assert describe(given, [topic, "no-such-topic"], TIMEOUT_S, only_ids=True) == {
        topic: Description(second.id),
        "no-such-topic": Description(),
    }


def test_compacted_topic_reports_end_offsets(broker: Broker, topic: str, writer: Writer) -> None:
    settings = {"cleanup.policy": "compact", "delete.retention.ms": "7000"}
    broker.create_topic(topic, 2, settings)
    writer.send_all(topic, 1, [(b"key", b"value"), (b"key", None)])
    before_ms = 1000 * time.time()
    found = describe(BrokerAdmin(properties(broker.address)), [topic], TIMEOUT_S)[topic]
    assert (found.markers_s, found.ends) == (7.0, {0: 0, 1: 2})
    assert before_ms - 1 <= found.asked_ms <= 1000 * time.time() + 1


def described(topic_id: Uuid) -> TopicDescription:
    return TopicDescription("a", topic_id, False, [])


def test_topic_id_is_decoded_to_16_bytes() -> None:
    high, low = 0x0123456789ABCDEF, -2
    expected = high.to_bytes(8, "big") + (2**64 + low).to_bytes(8, "big")
    assert id_of(described(Uuid(high, low))) == expected
    # Java prints ids in URL-safe base64; librdkafka uses standard base64.
    assert base64.b64encode(b"\xff" * 16).startswith(str(Uuid(-1, -1)).encode())


def test_id_is_empty_if_broker_has_no_topic_ids() -> None:
    assert id_of(described(Uuid(0, 0))) == id_of(None) == b""


def test_rejected_request_has_no_result() -> None:
    response: Future[TopicDescription] = Future()
    response.set_exception(KafkaException(KafkaError(KafkaError.UNKNOWN_TOPIC_OR_PART)))
    assert result_of(response, 1.0) is None


def test_unreachable_brokers_yield_empty_descriptions_after_timeout() -> None:
    begin_s = time.monotonic()
    found = describe(BrokerAdmin(properties()), ["a", "b"], 0.5)
    assert found == {"a": Description(), "b": Description()}
    assert time.monotonic() - begin_s > 0.4


@pytest.mark.parametrize(
    ("policy", "markers_s"),
    [("compact", 86400.0), ("delete", math.inf), ("compact,delete", math.inf)],
)
def test_tombstone_retention_applies_only_to_compact_only_topics(
    policy: str, markers_s: float
) -> None:
    config = {
        name: ConfigEntry(name, value)
        for name, value in {"cleanup.policy": policy, "delete.retention.ms": "86400000"}.items()
    }
    assert markers_s_of(config) == markers_s
    assert markers_s_of(None) is None


@pytest.mark.parametrize(
    ("settings", "markers_s"),
    [
        ({"cleanup.policy": "compact", "delete.retention.ms": "-1"}, math.inf),
        ({"cleanup.policy": "compact", "delete.retention.ms": str(2**63 - 1)}, math.inf),
        ({"cleanup.policy": "compact", "delete.retention.ms": "0"}, 0.0),
        ({"cleanup.policy": " Compact, compact", "delete.retention.ms": "7000"}, 7.0),
        ({"cleanup.policy": "compact", "delete.retention.ms": ""}, None),
        ({"cleanup.policy": "compact", "delete.retention.ms": None}, None),
        ({"cleanup.policy": "compact"}, None),
        ({"cleanup.policy": "delete"}, math.inf),
        ({"cleanup.policy": None}, None),
        ({}, None),
    ],
)
def test_unlimited_and_missing_retention_settings_are_recognized(
    settings: dict[str, str | None], markers_s: float | None
) -> None:
    config = {name: ConfigEntry(name, value) for name, value in settings.items()}
    assert markers_s_of(config) == markers_s


def test_compacted_topic_without_retention_limit_reports_end_offsets(
    broker: Broker, topic: str
) -> None:
    settings = {"cleanup.policy": "compact", "delete.retention.ms": str(2**63 - 1)}
    broker.create_topic(topic, 1, settings)
    found = describe(BrokerAdmin(properties(broker.address)), [topic], TIMEOUT_S)[topic]
    assert (found.markers_s, found.ends) == (math.inf, {0: 0})
