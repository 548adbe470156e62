"""The settings of one Kafka topic, which say how its records become keys and values."""

import hashlib
import json
from typing import NamedTuple

RAW, JSON, AVRO, PROTOBUF = FORMATS = ("raw", "json", "avro", "protobuf")
CONFLUENT, APICURIO = SERIALIZERS = ("confluent", "apicurio")
PLACEHOLDER = b"__debezium_unavailable_value"


class TopicSettings(NamedTuple):
    """What --kafka.topic-setting sets for a topic."""

    topic: str
    table: str
    key_format: str = RAW
    value_format: str = RAW
    key_fields: tuple[str, ...] = ()  # none for all fields of the record's key
    is_key_in_value: bool = False  # *key_fields* are fields of the record's value
    is_debezium: bool = False
    skips_errors: bool = False
    skips_truncates: bool = False
    truncates_all: bool = False  # even if the topic has the rows of several database tables
    keeps_deleted: bool = False  # stores the rows that are marked __deleted
    placeholder: bytes = PLACEHOLDER  # stands for an unchanged column; empty if nothing does
    serializer: str = ""  # one of SERIALIZERS; "" for the one of the registry's maker

    @property
    def formats(self) -> set[str]:
        """The formats that need decoding; empty if records are stored as they are."""
        return {self.key_format, self.value_format} - {RAW}

    @property
    def has_placeholders(self) -> bool:
        """Whether Debezium's placeholders are replaced."""
        return self.value_format != RAW and bool(self.placeholder)

    @property
    def fingerprint(self) -> int:
        """A hash of the settings that determine the table's contents; 0 for the defaults.

        Tables store it, so it must never change for the same settings.
        """
        if self.table == self.topic and not self.formats:
            return 0
        parts = (self.topic, self.key_format, self.value_format, self.key_fields)
        text = json.dumps([*parts, self.is_key_in_value, self.is_debezium])
        return int.from_bytes(hashlib.sha256(text.encode()).digest()[:8]) or 1
