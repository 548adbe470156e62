"""Validates the Kafka settings."""

import re
from pathlib import Path

from regatta.base import limits
from regatta.config.definitions import FLAGS
from regatta.config.flags import Address, Values, parse_address, quoted
from regatta.config.kafka_properties import TlsFiles, remedy_for
from regatta.config.kafka_topics import listed_topic, registry_properties, topic_settings
from regatta.config.settings import KafkaSettings
from regatta.config.usage import required, usage_error

KAFKA_TOPIC = re.compile(r"(?!\.{1,2}$)[A-Za-z0-9._-]{1,249}")
TLS_PROTOCOL = re.compile(r"ssl$", re.IGNORECASE)
NOT_IN_A_TOPIC = re.compile(r"[^A-Za-z0-9._-]")


def kafka_settings(values: Values) -> KafkaSettings:
    """Return the validated kafka.* flags. With kafka.tls, all three PEM files must exist."""
    if values["kafka.timeout"] <= 0:
        place = values.place("kafka.timeout")
        raise usage_error(f"{place} must be positive", "Use a duration such as 10s.")
    topics, settings = kafka_topics(values), topic_settings(values)
    return KafkaSettings(
        brokers=tuple(broker_address(values, text) for text in values["kafka.brokers"]),
        timeout_s=values["kafka.timeout"],
        group_id=kafka_group(values),
        topics=topics,
        ttls=kafka_ttls(values),
        check_topics=values["kafka.check-topics"],
        tls=kafka_tls(values) if values["kafka.tls"] else None,
        properties=kafka_properties(values),
        topic_settings=settings,
        registry=registry_properties(values, settings),
    )


def kafka_group(values: Values) -> str:
    """Return the consumer group. Raises StartError if it is empty or has control characters."""
    group: str = required(values, "kafka.group-id")
    if not group.isprintable():
        problem = f"{values.place('kafka.group-id')}: {quoted(group)} is not a valid group id"
        raise usage_error(problem, "Use only printable characters.")
    return group


def kafka_topics(values: Values) -> tuple[str, ...]:
    """Return the topics without duplicates. Raises StartError for an invalid name."""
    topics: tuple[str, ...] = values["kafka.topics"]
    for topic in topics:
        if KAFKA_TOPIC.fullmatch(topic):
            continue
        problem = f"{values.place('kafka.topics')}: {quoted(topic)} is not a topic name"
        if NOT_IN_A_TOPIC.search(topic):
            problem += ", and regular expressions are not supported"
        remedy = "A topic name consists of 1 to 249 letters, digits, dots, underscores and hyphens."
        if topic in (".", ".."):
            remedy = "Kafka does not allow this topic name."
        raise usage_error(problem, remedy)
    return tuple(dict.fromkeys(topics))


def kafka_ttls(values: Values) -> tuple[tuple[str, float], ...]:
    """Return the TTLs by topic. Raises StartError for an unknown topic or an invalid TTL."""
    given = values["kafka.ttl"]
    ttls = tuple((listed_topic(values, topic, "kafka.ttl"), ttl_s) for topic, ttl_s in given)
    place = values.place("kafka.ttl")
    for topic, ttl_s in ttls:
        if not 0.001 <= ttl_s <= limits.ttl_ms_max / 1000:
            problem = f"{place}: the TTL of {quoted(topic)} is out of range"
            raise usage_error(problem, "Use a duration from 1ms to 100 years, such as 24h.")
    return ttls


def kafka_properties(values: Values) -> dict[str, str]:
    """Return the librdkafka properties. Raises StartError for any that users may not set."""
    properties: dict[str, str] = dict(values["kafka.property"])
    place = values.place("kafka.property")
    for name, value in properties.items():
        if remedy := remedy_for(name):
            raise usage_error(f"{place}: {quoted(name)} cannot be set", remedy)
        if values["kafka.tls"] and name == "security.protocol" and not TLS_PROTOCOL.search(value):
            problem = f"{place}: security.protocol does not use TLS, but --kafka.tls is set"
            raise usage_error(problem, "Use ssl or sasl_ssl, or remove --kafka.tls.")
    return properties


def broker_address(values: Values, text: str) -> Address:
    """Return a broker's host and port. Raises StartError if the address is invalid."""
    try:
        address = parse_address(text)
        if not address.host or not address.port:
            raise ValueError(text)
        return address
    except ValueError:
        problem = f"{values.place('kafka.brokers')}: {quoted(text)} is not host:port"
        example = FLAGS.by_name["kafka.brokers"].default
        raise usage_error(problem, f"Use an address such as {example}.") from None


def kafka_tls(values: Values) -> TlsFiles:
    """Return the three files for kafka.tls. Raises StartError if one is unset or missing."""
    return TlsFiles(
        ca=kafka_file(values, "kafka.server-cert-filename"),
        certificate=kafka_file(values, "kafka.client-cert-filename"),
        key=kafka_file(values, "kafka.client-key-filename"),
    )


def kafka_file(values: Values, name: str) -> Path:
    """Return the path of a file that kafka.tls needs."""
    text = values[name]
    if not text:
        problem = f"{values.place('kafka.tls')} requires --{name}"
        raise usage_error(problem, "Specify the PEM file.")
    if not Path(text).is_file():
        problem = f"{values.place(name)}: file not found: {text}"
        raise usage_error(problem, "Specify an existing PEM file.")
    return Path(text)
