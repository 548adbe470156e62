"""Recognizes topics that probably need other settings, or another producer's settings."""

from collections.abc import Iterable

from confluent_kafka import Message

from regatta.config.topic_settings import JSON, RAW, TopicSettings
from regatta.kafka.decoding.framing import looks_framed

APICURIO_HEADERS = {
    f"apicurio.{part}.{kind}Id" for part in ("key", "value") for kind in ("global", "content")
}
GLUE_HEADS, glue_frame_bytes = (b"\3\0", b"\3\5"), 18  # plain and compressed


def first_value(messages: Iterable[Message], topic: str) -> Message | None:
    """Return the first record of *topic* that has a value."""
    records = (
        message for message in messages if message.topic() == topic and message.error() is None
    )
    return next((record for record in records if record.value()), None)


def foreign_framing(record: Message) -> str:
    """Return the remedy if a record seems to have another framing than Confluent's, or ""."""
    parts = record.key() or b"", record.value() or b""
    has_long_id = any(part.startswith(bytes(5)) and any(part[5:9]) and part[9:] for part in parts)
    if has_long_id or APICURIO_HEADERS & dict(record.headers() or ()).keys():
        return (
            "It seems to be in Apicurio's framing: set apicurio.registry.as-confluent=true, "
            "apicurio.registry.headers.enabled=false and apicurio.registry.use-id=contentId in "
            "the producer"
        )
    if any(part.startswith(GLUE_HEADS) and len(part) > glue_frame_bytes for part in parts):
        return "It seems to be in the framing of AWS Glue: use a serializer for Confluent's framing"
    return ""


def framing_hint(settings: TopicSettings, record: Message, *, has_registry: bool) -> str:
    """Return a hint if the schema id of a record is not used or not understood, or ""."""
    headers = dict(record.headers() or ())
    if settings.formats - {JSON} and (remedy := foreign_framing(record)):
        return f"a record may not be decoded. {remedy}"
    is_framed = any(
        form == JSON and (looks_framed(data) or f"__{part}_schema_id" in headers)
        for part, form, data in (
            ("key", settings.key_format, record.key()),
            ("value", settings.value_format, record.value()),
        )
    )
    if is_framed and not has_registry:
        return (
            "its records name a JSON Schema, which is not read. If Kafka Connect writes them, "
            "decimals stay base64, and dates and times numbers: set --kafka.registry-url. "
            "The table then needs a refill, since that changes keys and values"
        )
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
