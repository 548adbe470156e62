"""Recognizes topics that are stored as they are, but probably need a format."""

from collections.abc import Iterable

from confluent_kafka import Message

from regatta.config.topic_settings import RAW, TopicSettings
from regatta.kafka.decoding.framing import looks_framed


def first_value(messages: Iterable[Message], topic: str) -> Message | None:
    """Return the first record of *topic* that has a value."""
    records = (one for one in messages if one.topic() == topic and one.error() is None)
    return next((one for one in records if one.value()), None)


def framing_hint(settings: TopicSettings, record: Message) -> str:
    """Return a hint if a raw part of the record seems to have a schema id, or ""."""
    headers = dict(record.headers() or ())
    is_key_raw = settings.key_format == RAW and not settings.is_key_in_value
    parts = [
        part
        for part, is_raw, data in (
            ("key", is_key_raw, record.key()),
            ("value", settings.value_format == RAW, record.value()),
        )
        if is_raw and (looks_framed(data) or f"__{part}_schema_id" in headers)
    ]
    if not parts:
        return ""
    setting = f"{parts[0]}-format" if len(parts) == 1 else "format"
    return (
        f"its {' and '.join(f'{part}s' for part in parts)} seem to be in Schema Registry framing, "
        "but are stored as they are. To decode them, set --kafka.registry-url and "
        f"--kafka.topic-setting={settings.topic}.{setting}=avro (or protobuf, or json)"
    )
