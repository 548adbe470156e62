"""Converts the records of a topic to the keys and values of its table."""

from collections.abc import Mapping, Sequence

from regatta.base import limits
from regatta.config.topic_settings import TopicSettings
from regatta.kafka.decoding import debezium, protocol
from regatta.kafka.decoding.errors import NoChange, SchemaUnavailable, Truncate, Undecodable
from regatta.kafka.decoding.framing import Reader
from regatta.kafka.decoding.keys import key_of, to_json
from regatta.kafka.decoding.protocol import Decoded

problem_length_max = 400
NULL_KEY = "its key is null: give the records a key, or set key-fields and key-from=value"


class RecordDecoder:
    """Decodes the records of one topic."""

    def __init__(self, settings: TopicSettings, readers: Mapping[str, Reader]) -> None:
        """*readers* has a function for each of the topic's formats, except raw."""
        self._settings = settings
        self._read_key = readers.get(settings.key_format)
        self._read_value = readers.get(settings.value_format)

    def decode(self, keys: Sequence[bytes | None], values: Sequence[bytes | None]) -> Decoded:
        """Decode records until the response is full, or one of them needs the node's attention."""
        found, size = Decoded([], [], {}), 0
        for old_key, old_value in zip(keys, values, strict=True):
            try:
                key, value = self._pair(old_key, old_value)
            except SchemaUnavailable as error:
                return found._replace(cause=protocol.REGISTRY, problem=str(error))
            except Truncate:
                if not self._settings.skips_truncates:
                    return found._replace(cause=protocol.TRUNCATE)
                skip(found, "it is a truncate")
            except NoChange as error:
                skip(found, str(error))
            except Undecodable as error:
                if not self._settings.skips_errors:
                    return found._replace(cause=protocol.RECORD, problem=str(error))
                skip(found, str(error))
            else:
                found.keys.append(key)
                found.values.append(value)
                size += len(key) + len(value or b"")
                if size >= protocol.response_bytes:
                    break
        return found

    def _pair(self, key: bytes | None, value: bytes | None) -> tuple[bytes, bytes | None]:
        settings, content, part = self._settings, None, "value"
        try:
            if value is not None and self._read_value:
                content = self._read_value(value, settings.is_debezium)
                if content is None:
                    value = None
                else:
                    value = debezium.row_of(content) if settings.is_debezium else to_json(content)
            part = "key"
            if settings.is_key_in_value:
                if content is None:
                    raise Undecodable("it is a tombstone, which has no value to take the key from")
                key = key_of(content, settings.key_fields)
            elif key is None:
                raise Undecodable(NULL_KEY)
            elif self._read_key:
                key = key_of(self._read_key(key, False), settings.key_fields)
        except (Undecodable, SchemaUnavailable, Truncate, NoChange):
            raise
        except Exception as error:  # the parsers raise all kinds of errors
            form = settings.value_format if part == "value" else settings.key_format
            problem = " ".join((str(error) or type(error).__name__).split())[:problem_length_max]
            if part == "key" and key and key.isascii() and key.decode().isprintable():
                problem += " (keys that are plain text need key-format=raw)"
            raise Undecodable(f"its {part} cannot be read as {form}: {problem}") from None
        if not 1 <= len(key) <= limits.key_bytes_max:
            raise Undecodable(f"its key has {len(key):,} bytes")
        if value is not None and len(value) > limits.value_bytes_max:
            raise Undecodable(f"its value has {len(value):,} bytes")
        return key, value


def skip(found: Decoded, reason: str) -> None:
    """Add a skipped record to a response."""
    found.skips[len(found.keys)] = reason
    found.keys.append(None)
    found.values.append(None)
