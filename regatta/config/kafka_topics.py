"""Validates the settings of single topics, and those of the Schema Registry."""

import re
from collections.abc import Mapping
from urllib.parse import urlsplit

from regatta.base import limits
from regatta.config.flags import FALSE, TRUE, Values, nearest, quoted
from regatta.config.topic_settings import (
    AVRO,
    FORMATS,
    PLACEHOLDER,
    PROTOBUF,
    RAW,
    SERIALIZERS,
    TopicSettings,
)
from regatta.config.usage import usage_error

FLAG, EVERY_TOPIC = "kafka.topic-setting", "*"
# The values of each setting; none if it takes any text.
CHOICES: dict[str, tuple[str, ...]] = {
    "table": (),
    "format": FORMATS,
    "key-format": FORMATS,
    "value-format": FORMATS,
    "key-fields": (),
    "key-from": ("key", "value"),
    "debezium": ("true", "false"),
    "on-error": ("stop", "skip"),
    "on-truncate": ("apply", "skip", "all"),
    "on-deleted": ("apply", "keep"),
    "placeholder": (),
    "serializer": SERIALIZERS,
}
HEX = re.compile(r"hex:((?:[0-9A-Fa-f]{2})+)")  # as in the connector's property
BOOLEANS = dict.fromkeys(TRUE, "true") | dict.fromkeys(FALSE, "false")


def topic_settings(values: Values) -> tuple[TopicSettings, ...]:
    """Return the settings of each topic in kafka.topics. Raises StartError."""
    given = given_settings(values)
    place = values.place(FLAG)
    by_table: dict[str, TopicSettings] = {}
    for topic in dict.fromkeys(values["kafka.topics"]):
        one = settings_of(topic, given.get(EVERY_TOPIC, {}) | given.get(topic, {}))
        check(one, f"{place}: topic {quoted(topic)}")
        if (other := by_table.setdefault(one.table, one)) is not one:
            problem = f"topics {quoted(other.topic)} and {quoted(topic)} fill the same table"
            raise usage_error(f"{place}: {problem}", "Give each topic its own table.")
    return tuple(by_table.values())


def topic_tables(values: Values) -> list[str]:
    """Return the names of the tables that topics fill."""
    return [setting.table for setting in topic_settings(values)]


def given_settings(values: Values) -> dict[str, dict[str, str]]:
    """Return the settings as text, by topic and name."""
    place = values.place(FLAG)
    found: dict[str, dict[str, str]] = {}
    for key, text in values[FLAG]:
        topic, _, name = key.rpartition(".")
        if not topic:
            problem = f"{place}: {quoted(key)} is not a topic followed by a setting"
            raise usage_error(problem, "Use TOPIC.SETTING=VALUE, such as orders.format=avro.")
        settings = found.setdefault(listed_topic(values, topic, FLAG), {})
        settings[name] = checked_value(name, text.strip(), f"{place}: {key}")
    # The more specific setting wins, in any order.
    for settings in found.values():
        if both := settings.pop("format", ""):
            settings.setdefault("key-format", both)
            settings.setdefault("value-format", both)
    return found


def listed_topic(values: Values, name: str, flag: str) -> str:
    """Return the topic that *name* means in *flag*. The keys of a file lose their case."""
    topics = dict.fromkeys(values["kafka.topics"])
    if name in topics or (name == EVERY_TOPIC and flag == FLAG):
        return name
    same: list[str] = [topic for topic in topics if topic.lower() == name]
    if len(same) == 1:
        return same[0]
    what = "settings" if flag == FLAG else "TTL"
    problem = f"{values.place(flag)}: {quoted(name)} is not listed in --kafka.topics"
    raise usage_error(problem, f"Add the topic to --kafka.topics, or remove its {what}.")


def checked_value(name: str, text: str, place: str) -> str:
    """Return the value of a setting in its usual spelling."""
    if name not in CHOICES:
        near = nearest(name, CHOICES)
        remedy = f"Did you mean {near}?" if near else f"The settings are {', '.join(CHOICES)}."
        raise usage_error(f"{place}: unknown setting {quoted(name)}", remedy)
    if not text:
        raise usage_error(f"{place} has no value", "Give it one, or remove it.")
    if name == "placeholder" and text.startswith("hex:") and not HEX.fullmatch(text):
        remedy = "Use two hexadecimal digits for each byte, such as hex:00ff."
        raise usage_error(f"{place}: {quoted(text)} is not a valid value", remedy)
    if not CHOICES[name]:
        return text
    value = BOOLEANS.get(text, text.lower())
    if value not in CHOICES[name]:
        *others, last = CHOICES[name]
        remedy = f"Use {', '.join(others)} or {last}."
        raise usage_error(f"{place}: {quoted(text)} is not a valid value", remedy)
    return value


def settings_of(topic: str, given: Mapping[str, str]) -> TopicSettings:
    """Return a topic's settings, with defaults for those that are not *given*."""
    key_format = given.get("key-format", RAW)
    names = given["key-fields"].split(",") if "key-fields" in given else []
    source = given.get("key-from", "value" if names and key_format == RAW else "key")
    return TopicSettings(
        topic=topic,
        table=given.get("table", topic),
        key_format=RAW if source == "value" else key_format,
        value_format=given.get("value-format", RAW),
        key_fields=tuple(name.strip() for name in names),
        is_key_in_value=source == "value",
        is_debezium=given.get("debezium") == "true",
        skips_errors=given.get("on-error") == "skip",
        skips_truncates=given.get("on-truncate") == "skip",
        truncates_all=given.get("on-truncate") == "all",
        keeps_deleted=given.get("on-deleted") == "keep",
        placeholder=placeholder_of(given["placeholder"]) if "placeholder" in given else PLACEHOLDER,
        serializer=given.get("serializer", ""),
    )


def placeholder_of(text: str) -> bytes:
    """Return the bytes that the setting `placeholder` describes."""
    if digits := HEX.fullmatch(text):
        return bytes.fromhex(digits[1])
    return b"" if text == "none" else text.encode(errors="surrogateescape")


def check(one: TopicSettings, place: str) -> None:
    """Raise StartError if a topic's settings do not fit together."""
    holder = one.value_format if one.is_key_in_value else one.key_format
    for is_wrong, problem, remedy in (
        (
            len(one.table.encode()) > limits.table_name_bytes_max or not one.table.isprintable(),
            "the table's name is not valid",
            f"Use up to {limits.table_name_bytes_max} bytes of printable text.",
        ),
        ("" in one.key_fields, "key-fields has an empty name", "Use a list such as shop,id."),
        (
            one.is_debezium and one.value_format == RAW,
            "debezium requires a format",
            "Set format to that of the connector's converters: json, avro or protobuf.",
        ),
        (
            one.is_debezium and one.is_key_in_value,
            "with debezium, the key must come from the record's key, since deletes lack the row",
            "Set key-format. For other columns, set message.key.columns in the connector.",
        ),
        (
            one.is_key_in_value and not one.key_fields,
            "key-from=value requires key-fields",
            "Name the fields that form the key.",
        ),
        (
            one.key_fields and holder == RAW,
            "key-fields requires a format",
            "Set key-format or value-format, for the part of the record that has these fields.",
        ),
    ):
        if is_wrong:
            raise usage_error(f"{place}: {problem}", remedy)


def registry_properties(values: Values, topics: tuple[TopicSettings, ...]) -> dict[str, str]:
    """Return the properties of the registry's client, or {} without a registry."""
    urls, place = values["kafka.registry-url"], values.place("kafka.registry-url")
    for url in urls:
        if "@" in url:  # the URL is logged and shown
            remedy = "Use --kafka.registry-property=basic.auth.user.info=USER:PASSWORD."
            raise usage_error(f"{place} must not contain a user or a password", remedy)
        if not is_http_url(url):
            remedy = "Use a URL such as http://localhost:8081."
            raise usage_error(f"{place}: {quoted(url)} is not an HTTP or HTTPS URL", remedy)
    properties: dict[str, str] = dict(values["kafka.registry-property"])
    if "url" in properties:
        problem = f'{values.place("kafka.registry-property")}: "url" cannot be set'
        raise usage_error(problem, "Use --kafka.registry-url.")
    for topic in topics:
        if (needy := topic.formats & {AVRO, PROTOBUF}) and not urls:
            problem = (
                f"topic {quoted(topic.topic)}: the format {min(needy)} needs a Schema Registry"
            )
            raise usage_error(f"{values.place(FLAG)}: {problem}", "Set --kafka.registry-url.")
    return {**properties, "url": ",".join(urls)} if urls else {}


def is_http_url(text: str) -> bool:
    """Return whether *text* has the scheme http or https, a host, and no invalid port."""
    try:
        url = urlsplit(text)
        return text.startswith(("http://", "https://")) and bool(url.hostname) and url.port != 0
    except ValueError:
        return False
