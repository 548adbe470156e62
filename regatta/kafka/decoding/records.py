"""Converts the records of a topic to the keys and values of its table."""

import traceback
from collections.abc import Container, Sequence
from contextlib import suppress
from typing import Any

from regatta.base import limits
from regatta.config.topic_settings import TopicSettings
from regatta.kafka.decoding import corrections, protocol
from regatta.kafka.decoding.debezium import row_of, table_of, unwrapped_row_of
from regatta.kafka.decoding.errors import (
    NoChange,
    OtherSerializer,
    SchemaUnavailable,
    Truncate,
    Undecodable,
    Unreadable,
)
from regatta.kafka.decoding.framing import Reader
from regatta.kafka.decoding.keys import key_of, to_json
from regatta.kafka.decoding.placeholders import REMEDY, NoPreviousValue, Placeholders
from regatta.kafka.decoding.protocol import Decoded, Rows, merged_tables

problem_length_max = 400
NULL_KEY = "its key is null: give the records a key, or set key-fields and key-from=value"
NULL_EVENT_KEY = (
    "its key is null: give the database table a primary key, or set message.key.columns in the "
    "connector"
)


class IncompleteRow(Exception):
    """A row has placeholders in some *columns*."""

    def __init__(self, key: bytes, row: Any, columns: list[str | None]) -> None:
        self.key, self.row, self.columns = key, row, columns


class RecordDecoder:
    """Decodes the records of one topic."""

    def __init__(
        self,
        settings: TopicSettings,
        read_key: Reader | None,
        read_value: Reader | None,
        *,
        is_inspecting: bool,
    ) -> None:
        """A raw part has no reader. If it *is_inspecting* records, placeholders remain."""
        self._settings, self._read_key, self._read_value = settings, read_key, read_value
        self._is_inspecting, self._is_debezium = is_inspecting, settings.is_debezium
        self._key_fields, self._is_key_in_value = settings.key_fields, settings.is_key_in_value
        self._key_bytes_max, self._keeps_deleted = limits.key_bytes_max, settings.keeps_deleted
        self._placeholders = Placeholders(settings.placeholder) if settings.placeholder else None
        self._has_placeholder = self._placeholders.is_in if self._placeholders else None
        self._source: Any = None  # of the previous event of the request
        self._source_table, self._uses_earlier_records = 0, False
        self._faults: set[str] = set()  # whose stack traces were printed

    def decode(
        self,
        keys: Sequence[bytes | None],
        values: Sequence[bytes | None],
        rows: Rows,
        obsolete: Container[int] = (),
    ) -> Decoded:
        """Decode records until the response is full, or one of them needs the node's attention.

        *rows* has the values that some keys have before the first record. The records at the
        indexes in *obsolete* delete their keys if their placeholders cannot be replaced.
        """
        self._source, self._source_table, self._uses_earlier_records = None, 0, False
        found = Decoded([], [], {})
        try:
            found = self._decode(found, keys, values, rows, obsolete)
        except SchemaUnavailable as error:
            found = found._replace(cause=protocol.REGISTRY, problem=str(error))
        except OtherSerializer:
            found = found._replace(cause=protocol.SERIALIZER)
        except MemoryError:
            raise  # the node starts a new process
        except Exception as fault:
            problem = one_line(f"{type(fault).__name__}: {fault}")
            if type(fault).__name__ not in self._faults:
                self._faults.add(type(fault).__name__)
                traceback.print_exc()
            found = found._replace(cause=protocol.DECODER, problem=problem)
        found = found._replace(
            source_table=self._source_table, uses_earlier_records=self._uses_earlier_records
        )
        return found._replace(corrections=corrections.take())

    def _decode(
        self,
        found: Decoded,
        keys: Sequence[bytes | None],
        values: Sequence[bytes | None],
        given: Rows,
        obsolete: Container[int],
    ) -> Decoded:
        rows: dict[Any, bytes | None] = dict(given)
        size, merged_count, has_rows = 0, 0, bool(rows)  # with rows come the obsolete records
        value_bytes_max, response_bytes = limits.value_bytes_max, protocol.response_bytes
        new_keys: list[bytes | None] = found.keys
        new_values: list[bytes | None] = found.values
        for old_key, old_value in zip(keys, values, strict=True):
            try:
                try:
                    key, value = self._pair(old_key, old_value)
                except IncompleteRow as gap:
                    key, count = gap.key, len(new_keys)
                    rows.update(
                        zip(new_keys[merged_count:], new_values[merged_count:], strict=True)
                    )
                    merged_count = count
                    if key not in rows or (rows[key] is None and not has_rows):
                        wanted = self._wanted(keys[count:], values[count:])
                        return found._replace(cause=protocol.PREVIOUS_ROWS, wanted=wanted)
                    self._uses_earlier_records |= rows[key] is not given.get(key)
                    value = self._completed(gap, rows[key], old_value or b"", count in obsolete)
                if value is not None and len(value) > value_bytes_max:
                    raise Undecodable(f"its value has {len(value):,} bytes")
            except Truncate as truncate:
                if not self._settings.skips_truncates:
                    self._source_table = merged_tables(self._source_table, truncate.source_table)
                    return found._replace(cause=protocol.TRUNCATE)
                skip(found, "it is a truncate")
            except NoChange as error:
                skip(found, str(error))
            except Undecodable as error:
                if not (self._settings.skips_errors or self._is_inspecting):
                    wanted = {0: key} if isinstance(error, NoPreviousValue) else {}
                    return found._replace(cause=protocol.RECORD, problem=str(error), wanted=wanted)
                skip(found, str(error))
            else:
                new_keys.append(key)
                new_values.append(value)
                size += len(key) + len(value or b"")
                if size >= response_bytes:
                    break
        return found

    def _wanted(
        self, keys: Sequence[bytes | None], values: Sequence[bytes | None]
    ) -> dict[int, bytes]:
        """Return the keys of the records with placeholders, by index."""
        wanted: dict[int, bytes] = {}
        source_table = self._source_table
        with suppress(Exception):  # any other problem is reported when its record is reached
            for index, (key, value) in enumerate(zip(keys, values, strict=True)):
                try:
                    self._pair(key, value)
                except IncompleteRow as gap:
                    wanted[index] = gap.key
                except (Undecodable, NoChange):
                    continue
        self._source_table = source_table
        return wanted

    def _completed(
        self, gap: IncompleteRow, stored: bytes | None, data: bytes, is_obsolete: bool
    ) -> bytes | None:
        assert self._placeholders is not None
        before = None
        if self._is_debezium and self._read_value:
            with suppress(Unreadable, RecursionError):
                before = self._read_value(data, False).get("before")
        try:
            return self._placeholders.completed(gap.row, gap.columns, stored, before)
        except NoPreviousValue:
            if not is_obsolete:
                raise
        return None

    def _pair(self, key: bytes | None, value: bytes | None) -> tuple[bytes, bytes | None]:
        content, row, part = None, None, "value"
        try:
            if value is not None and self._read_value:
                content = self._read_value(value, self._is_debezium)
                row = self._row_of(content)
                value = None if row is None else to_json(row)
            part = "key"
            if self._is_key_in_value:
                if content is None:
                    raise Undecodable("it is a tombstone, which has no value to take the key from")
                key = key_of(content, self._key_fields)
            elif key is None:
                raise Undecodable(NULL_EVENT_KEY if self._is_debezium else NULL_KEY)
            elif self._read_key:
                key = key_of(self._read_key(key, False), self._key_fields)
        except Unreadable as error:
            raise self._undecodable(part, str(error), key) from None
        except RecursionError:
            raise self._undecodable(part, "it is nested too deeply", key) from None
        except MemoryError:
            content = row = None
        else:
            if not 1 <= len(key) <= self._key_bytes_max:
                raise Undecodable(f"its key has {len(key):,} bytes")
            if row is not None and self._has_placeholder and self._has_placeholder(row):
                self._check_placeholders(key, row)
            return key, value
        bytes(limits.decoder_bytes_max // 2)  # raises again unless the record took the memory
        raise self._undecodable(part, "it needs too much memory", key)

    def _row_of(self, content: Any) -> Any:
        if content is None or not self._is_debezium:
            return content if self._keeps_deleted else unwrapped_row_of(content)
        row = row_of(content)
        if row is not None and (source := content.get("source")) != self._source:
            self._source = source
            self._source_table = merged_tables(self._source_table, table_of(source))
        return row

    def _check_placeholders(self, key: bytes, row: Any) -> None:
        """Raise IncompleteRow, unless records are only inspected."""
        assert self._placeholders is not None
        columns = self._placeholders.columns(row)
        if not (self._settings.is_debezium and self._placeholders.was_recognized(row, columns)):
            corrections.note("Debezium's placeholders for unchanged values")
        if self._placeholders.is_in_key(key):
            raise Undecodable(
                f"its key has Debezium's placeholder for an unchanged value: {REMEDY}"
            )
        if not self._is_inspecting:
            raise IncompleteRow(key, row, columns)

    def _undecodable(self, part: str, problem: str, key: bytes | None) -> Undecodable:
        form = self._settings.value_format if part == "value" else self._settings.key_format
        problem = one_line(problem)
        if part == "key" and key and key.isascii() and key.decode().isprintable():
            problem += " (keys that are plain text need key-format=raw)"
        return Undecodable(f"its {part} cannot be read as {form}: {problem}")


def one_line(text: str) -> str:
    """Return the start of a library's message, for the log."""
    return " ".join(text.split())[:problem_length_max]


def skip(found: Decoded, reason: str) -> None:
    """Add a skipped record to a response."""
    found.skips[len(found.keys)] = reason
    found.keys.append(None)
    found.values.append(None)
