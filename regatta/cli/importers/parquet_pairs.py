"""Reads key-value pairs from a Parquet file, or from a directory of them."""

import os
from collections import deque
from collections.abc import Callable, Iterator
from itertools import repeat
from typing import Any, BinaryIO, TypeVar

import pyarrow as pa

from regatta.base import limits
from regatta.cli.formats._puts import Puts
from regatta.cli.formats.json_lines import to_json
from regatta.cli.importers.file_types import ENCRYPTED, PARQUET
from regatta.cli.importers.load_warnings import Notes
from regatta.cli.importers.parquet_directory import Part, PartDirectory
from regatta.cli.importers.parquet_part import ParquetPart
from regatta.cli.importers.parquet_values import Array, Meaning, bytes_of, json_of
from regatta.cli.importers.table_layout import POSITION, plain
from regatta.cli.importers.validation import (
    KEY,
    TTL,
    VALUE,
    ImportOptions,
    Refused,
    Written,
    check,
    time_left,
)
from regatta.cli.importers.whole_rows import labels_of
from regatta.cli.output.text import counted

Found = TypeVar("Found")

NULLS = "Null values, which are stored as empty values"
LOST_INDEX = "pandas has not stored the index {:.100} for these rows: export it with reset_index()."


class ParquetPairs:
    """Yields the key-value pairs in Parquet files. Raises ValueError with the row number."""

    def __init__(
        self, source: BinaryIO | PartDirectory, wanted: ImportOptions, notes: Notes
    ) -> None:
        self._source, self._wanted, self._notes = source, wanted, notes
        self._chosen = wanted.columns or (KEY, VALUE)
        self._ignored: dict[str, None] = {}
        self.line = 1  # the number of the first row of the most recent batch, within its file
        notes.unit = "row"

    def __iter__(self) -> Iterator[Puts]:
        if isinstance(source := self._source, PartDirectory):
            for part in source:
                yield from self._of_part(part, source)
            what, warnings = counted(len(source.parts), "Parquet file"), source.warnings
        else:
            yield from explained(self._of_file(source))
            what, warnings = "a Parquet file", []
        ignored = ", ".join(map(to_json, self._ignored))
        self._notes.say(f"Reading {what}{f'; ignored: {ignored:.200}' if ignored else ''}.")
        for warning in warnings:
            self._notes.say(warning)

    def _of_part(self, part: Part, directory: PartDirectory) -> Iterator[Puts]:
        def read(file: BinaryIO) -> Iterator[Puts]:
            if (found := ParquetPart(file)).row_count:  # an empty part may lack the columns
                found.add_partition(part.partition, directory.text_columns)
                yield from self._read(found)

        self._notes.file = part.name
        try:
            with part.path.open("rb") as file:
                check_signature(file)
                yield from explained(read(file))
        except OSError as error:
            raise ValueError(f"cannot read {part.name}: {error.strerror}") from None
        except ValueError as error:
            raise Refused(f"{part.name}: {error}", getattr(error, "remedy", "")) from None

    def _of_file(self, file: BinaryIO) -> Iterator[Puts]:
        yield from self._read(ParquetPart(file))

    def _read(self, part: ParquetPart) -> Iterator[Puts]:
        names = [column.name for column in part.columns]
        # Numbers refer to the first part, since others may have their columns in another order.
        key, value = self._chosen = tuple(column_of(name, part) for name in self._chosen)
        left = column_of(TTL, part) if TTL in map(plain, names) else None
        left = None if left in (key, value) else left
        labels = labels_of(names) if self._wanted.is_whole_row else []
        used = [
            column
            for column in part.columns
            if column.name in (key, value, left) or (labels and column.name)
        ]
        meanings = {column.name: column.meaning() for column in used}
        self._ignored.update(dict.fromkeys(name for name in names if name not in meanings))
        if labels and part.lost_index:
            self._notes.say(LOST_INDEX.format(to_json(part.lost_index)))
        form = "".join(f"{label.replace('%', '%%')}%s" for label in labels if label) + "}"
        self.line = 1
        for arrays in part.batches(used):
            keys = converted(bytes_of, key, arrays, meanings)
            values: list[Any]
            if labels:
                columns = [converted(json_of, name, arrays, meanings) for name in meanings]
                values = [(form % row).encode() for row in zip(*columns, strict=True)]
            else:
                values = converted(bytes_of, value, arrays, meanings)
            lefts = converted(ttl_texts, left, arrays, meanings) if left else None
            yield self._puts(keys, values, lefts)
            self.line += len(keys)

    def _puts(self, keys: list[Any], values: list[Any], lefts: list[str | None] | None) -> Puts:
        puts = Puts()
        if None in values:
            self._notes.count(NULLS, self, values.count(None), values.index(None))
        elif not lefts and fits(keys, values):
            deque(map(puts.add, keys, values), maxlen=0)
            return puts
        for key, value, left in zip(keys, values, lefts or repeat(None), strict=False):
            try:
                if key is None:
                    raise ValueError("the key is null")
                pair = key, value or b"", time_left(left) if left else 0
                check(pair)
            except ValueError as error:
                raise ValueError(f"row {self.line + len(puts)}: {error}") from None
            puts.add(*pair)
        return puts


def fits(keys: list[bytes], values: list[bytes]) -> bool:
    """Return whether check() would accept every pair."""
    return (
        all(keys)
        and max(map(len, keys), default=0) <= limits.key_bytes_max
        and max(map(len, values), default=0) <= limits.value_bytes_max
    )


def explained(records: Iterator[Puts]) -> Iterator[Puts]:
    """Pass records through, converting pyarrow's errors to Refused."""
    try:
        yield from records
    except (pa.ArrowNotImplementedError, pa.ArrowCapacityError, MemoryError) as error:
        raise Refused(
            f"pyarrow cannot read this Parquet file: {str(error).strip():.200}",
            "Export it with other settings, or with smaller values.",
        ) from None
    except (pa.ArrowException, OSError, OverflowError, UnicodeError) as error:
        raise Refused(
            f"the Parquet file is truncated or damaged: {str(error).strip():.200}",
            "Copy or export it again.",
        ) from None


def check_signature(file: BinaryIO) -> None:
    """Raise Refused unless a file of a directory is Parquet."""
    signature = os.pread(file.fileno(), 4, 0)
    if signature == b"PARE":
        raise Refused(f"the file is {ENCRYPTED[0]}", ENCRYPTED[1])
    if signature != PARQUET:
        raise Refused(
            "a directory must consist of Parquet files, but this is not one",
            "Move it, or begin its name with _. To store each file as a key, use "
            "`regatta sync TABLE DIRECTORY`.",
        )


def column_of(wanted: str, part: ParquetPart) -> str:
    """Return the name of the column that *wanted* names or numbers. Raises Refused."""
    names = [column.name for column in part.columns]
    found = [name for name in names if name == wanted]
    found = found or [name for name in names if plain(name) == plain(wanted)]
    if not found and POSITION.fullmatch(wanted) and int(wanted) <= len(names):
        found = [name for name in names if name == names[int(wanted) - 1]]
    if len(found) > 1:
        raise Refused(f"two columns are named {to_json(found[0]):.100}", "Rename one of them.")
    if found:
        return found[0]
    remedy = (
        "Name the key and value columns, as in --columns=id,name, or store whole rows, as in "
        "--columns=id --whole-row."
    )
    if part.lost_index and plain(part.lost_index) == plain(wanted):
        remedy = LOST_INDEX.format(to_json(part.lost_index))
    shown = ", ".join(map(to_json, names))
    raise Refused(f"the Parquet file has no column {to_json(wanted)}; found {shown:.200}", remedy)


def converted(
    convert: Callable[[Array, Meaning], Found],
    name: str,
    arrays: dict[str, Array],
    meanings: dict[str, Meaning],
) -> Found:
    """Convert a column of a batch. Raises Refused."""
    try:
        return convert(arrays[name], meanings[name])
    except (ValueError, pa.ArrowException) as error:
        problem = f"cannot read the column {to_json(name):.100}: {error!s:.200}"
        raise Refused(problem, "Export the column as another type, or omit it.") from None


def ttl_texts(array: Array, meaning: Meaning) -> list[str | None]:
    """Return each TTL as the text or the number that time_left() accepts."""
    kind = Written if pa.types.is_decimal(array.type) else str
    return [kind(data, "latin-1") if data else None for data in bytes_of(array, meaning)]
