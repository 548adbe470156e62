"""Where topics are consumed from."""

import re
from pathlib import Path

from regatta.base import limits
from regatta.config.definitions import FLAGS
from regatta.config.flags import Address, Values, parse_address, quoted
from regatta.config.kafka_properties import TlsFiles, remedy_for
from regatta.config.settings import KafkaSettings
from regatta.config.usage import required, usage_error

KAFKA_TOPIC = re.compile(r"(?!\.{1,2}$)[A-Za-z0-9._-]{1,249}")
TLS_PROTOCOL = re.compile(r"ssl$", re.IGNORECASE)
NOT_IN_A_TOPIC = re.compile(r"[^A-Za-z0-9._-]")


def kafka_settings(values: Values) -> KafkaSettings:
    """Return the checked kafka.* flags; with kafka.tls its three files must be there."""
    if values["kafka.timeout"] <= 0:
        place = values.place("kafka.timeout")
        raise usage_error(f"{place} must be longer than nothing", "Write it like 10s.")
    return KafkaSettings(
        brokers=tuple(broker_address(values, text) for text in values["kafka.brokers"]),
        timeout_s=values["kafka.timeout"],
        group_id=kafka_group(values),
        topics=kafka_topics(values),
        ttls=kafka_ttls(values),
        check_topics=values["kafka.check-topics"],
        tls=kafka_tls(values) if values["kafka.tls"] else None,
        properties=kafka_properties(values),
    )


def kafka_group(values: Values) -> str:
    """Return the consumer group; StartError if it is empty or holds control characters."""
    group: str = required(values, "kafka.group-id")
    if not group.isprintable():
        problem = f"{values.place('kafka.group-id')}: {quoted(group)} is not a group"
        raise usage_error(problem, "Use letters, digits and signs.")
    return group


def kafka_topics(values: Values) -> tuple[str, ...]:
    """Return the topics, each once; StartError for what can't be one."""
    topics: tuple[str, ...] = values["kafka.topics"]
    for topic in topics:
        if KAFKA_TOPIC.fullmatch(topic):
            continue
        problem = f"{values.place('kafka.topics')}: {quoted(topic)} is not a topic"
        if NOT_IN_A_TOPIC.search(topic):
            problem += ", and regular expressions are not supported"
        remedy = "A topic has 1 to 249 letters, digits, dots, underscores and hyphens."
        if topic in (".", ".."):
            remedy = "Kafka has no topic of this name."
        raise usage_error(problem, remedy)
    return tuple(dict.fromkeys(topics))


def kafka_ttls(values: Values) -> tuple[tuple[str, float], ...]:
    """Return the times to live by topic; StartError for one of a topic that is not consumed."""
    ttls: tuple[tuple[str, float], ...] = values["kafka.ttl"]
    place = values.place("kafka.ttl")
    for topic, ttl_s in ttls:
        if topic not in values["kafka.topics"]:
            problem = f"{place}: {quoted(topic)} is not among --kafka.topics"
            raise usage_error(problem, "Name a topic there, or leave it out here.")
        if not 0.001 <= ttl_s <= limits.ttl_ms_max / 1000:
            problem = f"{place}: the time of {quoted(topic)} is out of range"
            raise usage_error(problem, "It is between 1ms and 100 years, such as 24h.")
    return ttls


def kafka_properties(values: Values) -> dict[str, str]:
    """Return the properties for librdkafka; StartError for those that are not for users to set."""
    properties: dict[str, str] = dict(values["kafka.property"])
    place = values.place("kafka.property")
    for name, value in properties.items():
        if remedy := remedy_for(name):
            raise usage_error(f"{place}: {quoted(name)} can't be given", remedy)
        if values["kafka.tls"] and name == "security.protocol" and not TLS_PROTOCOL.search(value):
            problem = f"{place}: security.protocol is one without TLS, and --kafka.tls is on"
            raise usage_error(problem, "Use ssl or sasl_ssl, or leave out --kafka.tls.")
    return properties


def broker_address(values: Values, text: str) -> Address:
    """Return a broker's host and port; StartError if it is not one."""
    try:
        address = parse_address(text)
        if not address.host or not address.port:
            raise ValueError(text)
        return address
    except ValueError:
        problem = f"{values.place('kafka.brokers')}: {quoted(text)} is not host:port"
        example = FLAGS.by_name["kafka.brokers"].default
        raise usage_error(problem, f"Write it like {example}.") from None


def kafka_tls(values: Values) -> TlsFiles:
    """Return the three files of kafka.tls; StartError if one is not given or not there."""
    return TlsFiles(
        ca=kafka_file(values, "kafka.server-cert-filename"),
        certificate=kafka_file(values, "kafka.client-cert-filename"),
        key=kafka_file(values, "kafka.client-key-filename"),
    )


def kafka_file(values: Values, name: str) -> Path:
    """Return the path of a file that kafka.tls needs."""
    text = values[name]
    if not text:
        problem = f"{values.place('kafka.tls')} is on, and --{name} is not given"
        raise usage_error(problem, "Name the PEM file.")
    if not Path(text).is_file():
        problem = f"{values.place(name)}: there is no file {text}"
        raise usage_error(problem, "Name a PEM file that exists.")
    return Path(text)
