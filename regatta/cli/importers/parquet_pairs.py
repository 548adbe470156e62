"""Reads key-value pairs from Parquet, a few thousand rows at a time."""

import mmap
from collections.abc import Callable, Iterator
from itertools import repeat
from typing import Any, BinaryIO, TypeVar

import pyarrow as pa
from pyarrow import parquet

from regatta.cli.formats._puts import Puts
from regatta.cli.formats.json_lines import to_json
from regatta.cli.importers.file_types import PARQUET
from regatta.cli.importers.load_warnings import Notes
from regatta.cli.importers.parquet_values import Array, bytes_of, json_of
from regatta.cli.importers.table_layout import POSITION, plain
from regatta.cli.importers.validation import (
    KEY,
    TTL,
    VALUE,
    ImportOptions,
    Refused,
    check,
    time_left,
)
from regatta.cli.importers.whole_rows import labels_of

Found = TypeVar("Found")

batch_rows_max, batch_bytes = 4096, 1 << 20
first_batch_rows = 16
NULLS = "Null values, which are stored as empty values"


class ParquetPairs:
    """Yields the key-value pairs in a Parquet file. Raises ValueError with the row number."""

    def __init__(self, file: BinaryIO, wanted: ImportOptions, notes: Notes) -> None:
        self._file, self._wanted, self._notes = file, wanted, notes
        self.line = 1  # the number of the first row of the most recent batch
        notes.unit = "row"

    def __iter__(self) -> Iterator[Puts]:
        try:
            yield from self._read()
        except (pa.ArrowException, OSError) as error:
            raise Refused(
                f"the Parquet file is truncated or damaged: {str(error).strip():.200}",
                "Copy or export it again.",
            ) from None

    def _read(self) -> Iterator[Puts]:
        # Without a buffer size, a whole row group is read at once. In nanoseconds, Spark's
        # timestamps would overflow after the year 2262.
        file = parquet.ParquetFile(
            self._file,
            buffer_size=1 << 16,
            pre_buffer=False,
            coerce_int96_timestamp_unit="us",
            page_checksum_verification=True,
            arrow_extensions_enabled=True,
        )
        check_is_single(self._file, file.metadata)
        names: list[str] = file.schema_arrow.names
        key, value = (self._column(name, names) for name in self._wanted.columns or (KEY, VALUE))
        left = self._column(TTL, names) if TTL in map(plain, names) else None
        left = None if left in (key, value) else left
        labels = labels_of(names) if self._wanted.is_whole_row else []
        used = [name for name in names if name in (key, value, left) or (labels and name)]
        ignored = ", ".join(to_json(name) for name in names if name not in used)
        self._notes.say(f"Reading a Parquet file{f'; ignored: {ignored:.200}' if ignored else ''}.")
        for batch in batches_of(file, used):
            keys = converted(bytes_of, batch, key)
            if labels:
                values = whole_rows(batch, names, labels)
            else:
                values = converted(bytes_of, batch, value)
            yield self._puts(keys, values, converted(bytes_of, batch, left) if left else None)
            self.line += len(batch)
        if self.line - 1 != file.metadata.num_rows:
            raise OSError(f"it has {self.line - 1:,} of {file.metadata.num_rows:,} rows")

    def _column(self, wanted: str, names: list[str]) -> str:
        """Return the name of the column that *wanted* names or numbers. Raises Refused."""
        found = [name for name in names if name == wanted]
        found = found or [name for name in names if plain(name) == plain(wanted)]
        if not found and POSITION.fullmatch(wanted) and int(wanted) <= len(names):
            found = [name for name in names if name == names[int(wanted) - 1]]
        if len(found) > 1:
            raise Refused(f"two columns are named {to_json(found[0]):.100}", "Rename one of them.")
        if not found:
            shown = ", ".join(map(to_json, names))
            raise Refused(
                f"the Parquet file has no column {to_json(wanted)}; found {shown:.200}",
                "Name the key and value columns, as in --columns=id,name, or store whole rows, as "
                "in --columns=id --whole-row.",
            )
        return found[0]

    def _puts(
        self, keys: list[bytes | None], values: list[Any], lefts: list[bytes | None] | None
    ) -> Puts:
        puts = Puts()
        if None in values:
            self._notes.count(NULLS, self, values.count(None), values.index(None))
        for key, value, left in zip(keys, values, lefts or repeat(None), strict=False):
            try:
                if key is None:
                    raise ValueError("the key is null")
                pair = key, value or b"", time_left(left.decode("latin-1")) if left else 0
                check(pair)
            except ValueError as error:
                raise ValueError(f"row {self.line + len(puts)}: {error}") from None
            puts.add(*pair)
        return puts


def batches_of(file: Any, columns: list[str]) -> Iterator[Any]:
    """Yield the rows in batches of about batch_bytes.

    The file's metadata does not tell how large rows are, since it may store equal values once.
    """
    for batch in file.iter_batches(first_batch_rows, columns=columns, use_threads=False):
        rows = batch_bytes * len(batch) // max(batch.nbytes, 1)
        file.reader.set_batch_size(max(1, min(rows, 2 * len(batch), batch_rows_max)))
        yield batch


def converted(convert: Callable[[Array], Found], batch: Any, name: str) -> Found:
    """Convert a column of a batch. Raises Refused."""
    try:
        return convert(batch.column(name))
    except (ValueError, pa.ArrowException) as error:
        problem = f"cannot read the column {to_json(name):.100}: {error!s:.200}"
        raise Refused(problem, "Export the column as another type, or omit it.") from None


def whole_rows(batch: Any, names: list[str], labels: list[str]) -> list[Any]:
    """Return each row of a batch as a JSON object in UTF-8."""
    form = "".join(f"{label.replace('%', '%%')}%s" for label in labels if label) + "}"
    columns = [converted(json_of, batch, name) for name in names if name]
    return [(form % row).encode() for row in zip(*columns, strict=True)]


def check_is_single(file: BinaryIO, metadata: Any) -> None:
    """Raise Refused if another Parquet file begins between the data and the footer.

    The last footer of concatenated files would describe the first one, and hide all others.
    """
    data_end = 0
    if metadata.num_row_groups:
        group = metadata.row_group(metadata.num_row_groups - 1)
        for column in map(group.column, range(group.num_columns)):
            start = column.dictionary_page_offset or column.data_page_offset
            data_end = max(data_end, start + column.total_compressed_size)
    with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
        footer = len(content) - metadata.serialized_size
        if content.find(PARQUET[:4] + PARQUET, data_end, footer) >= 0:
            raise Refused(
                "the input consists of several Parquet files",
                "Merge them into one with a Parquet tool; `cat` cannot.",
            )
