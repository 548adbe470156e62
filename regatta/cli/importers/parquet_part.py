"""Opens one Parquet file, and reads its columns a few thousand rows at a time."""

import mmap
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, BinaryIO, NamedTuple

import pyarrow as pa
from pyarrow import parquet

from regatta.cli.formats.json_lines import to_json
from regatta.cli.importers.arrow_schema import simplified
from regatta.cli.importers.file_types import PARQUET
from regatta.cli.importers.parquet_dictionaries import longest_row_bytes
from regatta.cli.importers.parquet_footer import data_ends, footer_bytes, parsed
from regatta.cli.importers.parquet_meanings import (
    Meanings,
    UnknownType,
    leaf_count,
    member,
    spelled,
)
from regatta.cli.importers.parquet_values import PLAIN, Array, Meaning
from regatta.cli.importers.validation import Refused

batch_rows_max, batch_bytes = 4096, 1 << 20
batch_bytes_max = 32 << 20  # if each row unexpectedly has the longest values of the dictionaries
JOINT = PARQUET * 2 + b"\x15"  # between two concatenated files
search_speedup = 256  # bytes of data that can be searched while one byte of a footer is parsed
SCALAR = re.compile(rb"true|false|-?(0|[1-9][0-9]*)(\.[0-9]+)?(e[+-]?[0-9]+)?")


class Column(NamedTuple):
    """A column that is stored in leaves of the schema, or computed for a range of row numbers."""

    name: str
    meaning: Callable[[], Meaning]  # raises Refused
    leaves: range = range(0)
    compute: Callable[[range], Array] | None = None


class ParquetPart:
    """A Parquet file. Raises Refused, OSError or pyarrow's errors."""

    def __init__(self, file: BinaryIO) -> None:
        self._source = file
        self._file: Any = None
        with suppress(pa.ArrowNotImplementedError):  # the patch may remove the cause
            self._file = opened(file)
        data = footer_bytes(file)
        patched, signs = simplified(data)
        self._footer = parsed(patched)
        if self._file is None or self._footer.patched != data:
            self._file = opened(file, metadata_of(self._footer.patched))
        check_is_single(file, data)
        metadata = self._file.metadata
        # Some writers leave the file's own count at 0.
        groups = map(metadata.row_group, range(metadata.num_row_groups))
        self.row_count: int = metadata.num_rows or sum(group.num_rows for group in groups)
        self._meanings = Meanings(metadata, self._footer, signs)
        self.columns: list[Column] = []
        self.lost_index = ""  # the name of an index of pandas that the file lacks
        leaves = range(0)
        for field in self._file.schema_arrow:
            leaves = range(leaves.stop, leaves.stop + leaf_count(field.type))
            self.columns.append(Column(field.name, partial(self._meaning, field, leaves), leaves))
        self._add_index()

    def add_partition(self, values: Mapping[str, bytes | None], texts: Collection[str]) -> None:
        """Add the columns that only the path has. Those not among *texts* look like integers."""
        for name, value in values.items():
            kind = str(member(self._meanings.pandas_columns.get(name), "pandas_type")).lower()
            is_json = name not in texts and kind not in ("unicode", "string", "object", "bytes")
            if kind.startswith("bool") and value in (b"True", b"False"):  # from fastparquet
                value = value.lower()
            if kind.startswith(("bool", "float", "int", "uint", "decimal")):
                is_json = bool(SCALAR.fullmatch(value or b""))
            meaning = spelled(bytes.decode, is_json=is_json)
            self._add(name, meaning, partial(repeated, value))

    def batches(self, columns: Sequence[Column]) -> Iterator[dict[str, Array]]:
        """Yield the arrays of some columns, which must be in the file's order, by name."""
        stored = [column.name for column in columns if not column.compute]
        rows = range(0)
        leaves = [leaf for column in columns for leaf in column.leaves]
        for batch in batches_of(self._file, leaves, self._rows_max(leaves)):
            rows = range(rows.stop, rows.stop + len(batch))
            if rows.stop > self.row_count:
                break
            computed = {column.name: column.compute(rows) for column in columns if column.compute}
            yield dict(zip(stored, batch.columns, strict=True)) | computed
        if rows.stop != self.row_count:
            raise Refused(
                f"pyarrow reads {rows.stop:,} rows instead of {self.row_count:,}: the Parquet file "
                "is damaged, or has a data page without values, at which pyarrow stops",
                "Copy it again, or export it with another program.",
            )

    def _rows_max(self, leaves: list[int]) -> int:
        """Return how many rows a batch may have, although large values may follow small ones."""
        metadata = self._file.metadata
        harmless_bytes = batch_bytes_max // max(1, min(self.row_count, batch_rows_max))
        groups = [
            group
            for group in range(metadata.num_row_groups)
            if metadata.row_group(group).total_byte_size > harmless_bytes
        ]
        column = metadata.schema.column
        leaves = [leaf for leaf in leaves if column(leaf).physical_type == "BYTE_ARRAY"]
        if not (groups and leaves):
            return batch_rows_max
        row_bytes = longest_row_bytes(opened(self._source, metadata, leaves).reader, groups, leaves)
        return min(batch_rows_max, batch_bytes_max // max(row_bytes, 1))

    def _meaning(self, field: Any, leaves: range) -> Meaning:
        column = f"the column {to_json(field.name):.100}"
        if not self._footer.encrypted.isdisjoint(leaves):
            remedy = "Export it without encryption, or load other columns with --columns."
            raise Refused(f"{column} is encrypted", remedy)
        try:
            return self._meanings.of_column(field, leaves.start)
        except UnknownType as error:
            raise Refused(
                f"{column} has the type {error!s:.100}, which cannot be represented",
                "Export it as a string or as JSON, or load other columns with --columns.",
            ) from None

    def _add_index(self) -> None:
        """Add a named index of consecutive numbers, which pandas stores only as a range."""
        match member(self._meanings.pandas, "index_columns"):
            case [{"name": str() | int() as name, "start": int(start), "step": int(step)} as one]:
                stop = one.get("stop")
                numbers = range(start, stop, step) if step and type(stop) is int else range(0)
                if len(numbers[: self.row_count + 1]) == self.row_count:
                    self._add(str(name), PLAIN, partial(sliced, numbers))
                elif all(column.name != name for column in self.columns):
                    self.lost_index = str(name)

    def _add(self, name: str, meaning: Meaning, compute: Callable[[range], Array]) -> None:
        if all(column.name != name for column in self.columns):
            self.columns.append(Column(name, lambda: meaning, compute=compute))


def repeated(value: bytes | None, rows: range) -> Array:
    """Return the same value for each row."""
    return pa.repeat(pa.scalar(value, pa.binary()), len(rows))


def sliced(numbers: range, rows: range) -> Array:
    """Return the number of each row."""
    return pa.array(numbers[rows.start : rows.stop], pa.int64())


def metadata_of(footer: bytes) -> Any:
    """Return pyarrow's form of a footer."""
    content = PARQUET + footer + len(footer).to_bytes(4, "little") + PARQUET
    return parquet.read_metadata(pa.BufferReader(content))


def opened(file: BinaryIO, metadata: Any = None, dictionaries: list[int] | None = None) -> Any:
    """Return pyarrow's reader for a file, optionally with other metadata.

    It reads the leaves in *dictionaries* without expanding their values.
    """
    # Without a buffer size, a whole row group is read at once.
    return parquet.ParquetFile(
        file,
        metadata=metadata,
        read_dictionary=dictionaries,
        buffer_size=1 << 16,
        pre_buffer=False,
        page_checksum_verification=True,
        arrow_extensions_enabled=True,
    )


def batches_of(file: Any, leaves: list[int], rows_max: int = batch_rows_max) -> Iterator[Any]:
    """Yield the rows in batches of about batch_bytes.

    The file's metadata does not tell how large rows are, since it may store equal values once.
    """
    groups = range(file.metadata.num_row_groups)
    for batch in file.reader.iter_batches(1, groups, leaves, use_threads=False):
        rows = batch_bytes * len(batch) // max(batch.nbytes, 1)
        file.reader.set_batch_size(max(1, min(rows, 4 * len(batch), rows_max)))
        yield batch


def check_is_single(file: BinaryIO, footer: bytes) -> None:
    """Raise Refused if another Parquet file begins between the data and the footer.

    The last footer of concatenated files would describe the first one, and hide all others.
    """
    with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
        end = len(content) - len(footer)
        if end < search_speedup * len(footer) and content.find(JOINT, 0, end) < 0:
            return
        if content.find(JOINT, min(max([0, *data_ends(footer)]), end), end) >= 0:
            raise Refused(
                "the input consists of several Parquet files",
                "Put them into a directory, and load that; `cat` cannot merge them.",
            )
