"""Reads what pyarrow does not tell about a Parquet file from its footer, a Thrift structure.

That includes the column chunks: pyarrow aborts the process if it is asked about one that is
encrypted or damaged.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, BinaryIO, NamedTuple

# The types of Thrift's compact protocol.
STOP, TRUE, FALSE, BYTE, I16, I32, I64, DOUBLE, BINARY, LIST, SET, MAP, STRUCT = range(13)
# Field numbers in parquet.thrift.
SCHEMA, ROW_GROUPS = 2, 4  # of FileMetaData
TYPE, TYPE_LENGTH, NAME, CHILD_COUNT, LOGICAL_TYPE = 1, 2, 4, 5, 10  # of SchemaElement
VARIANT = 16  # of LogicalType
OF_BYTES = {1, 4, 12, 13, 14, 15, 17, 18}  # the logical types that only bytes can have, like UUID
COLUMNS = 1  # of RowGroup
META_DATA, CRYPTO_METADATA = 3, 8  # of ColumnChunk
SIZE, DATA_OFFSET, DICTIONARY_OFFSET = 7, 9, 11  # of ColumnMetaData
INT96, BYTE_ARRAY, FIXED_LEN_BYTE_ARRAY = 3, 6, 7
# Fields that give a SchemaElement the type of twelve bytes. They override the earlier ones.
AS_BYTES = bytes([I32, 2 * TYPE, 2 * FIXED_LEN_BYTE_ARRAY, I32, 2 * TYPE_LENGTH, 2 * 12])


class Footer(NamedTuple):
    """Facts about the leaves of a schema, which are numbered from 0."""

    int96: set[int]
    variants: set[int]  # the leaf "metadata" of each
    misannotated: set[int]  # numbers with a logical type of bytes, which readers are to ignore
    encrypted: set[int]
    # The footer with twelve bytes in place of INT96, whose range or digits pyarrow would cut.
    patched: bytes


class ThriftReader:
    """Reads values in Thrift's compact protocol. Raises IndexError or ValueError."""

    def __init__(self, data: bytes) -> None:
        self._data, self.at = data, 0

    def field(self, previous: int) -> tuple[int, int]:
        """Return the number and the type of the field that follows the field *previous*."""
        step, kind = divmod(self._byte(), 16)
        return previous + step if step or kind == STOP else self.value(I16), kind

    def find(self, wanted: int, wanted_kind: int, after: int = 0) -> bool:
        """Advance to the value of a field of the current struct; return whether it has one."""
        number, kind = self.field(after)
        while kind != STOP and (number, kind) != (wanted, wanted_kind):
            self.value(kind)
            number, kind = self.field(number)
        return kind != STOP

    def list_header(self) -> tuple[int, int]:
        """Return the length of a list, and the type of its elements."""
        count, kind = divmod(self._byte(), 16)
        return self._varint() if count == 15 else count, BYTE if kind in (TRUE, FALSE) else kind

    def value(self, kind: int) -> Any:
        """Return a value. A struct becomes a dictionary by field number."""
        if I16 <= kind <= I64:
            number = self._varint()
            return (number >> 1) ^ -(number & 1)
        if kind == STRUCT:
            fields = {}
            number, kind = self.field(0)
            while kind != STOP:
                fields[number] = self.value(kind)
                number, kind = self.field(number)
            return fields
        if kind in (LIST, SET):
            count, kind = self.list_header()
            return [self.value(kind) for _ in range(count)]
        if kind in (TRUE, FALSE):
            return kind == TRUE
        if kind not in (BYTE, DOUBLE, BINARY):
            raise ValueError(f"its footer has a value of the unknown type {kind}")
        size = self._varint() if kind == BINARY else 8 if kind == DOUBLE else 1
        self.at += size
        return self._data[self.at - size : self.at]

    def _byte(self) -> int:
        self.at += 1
        return self._data[self.at - 1]

    def _varint(self) -> int:
        number = shift = 0
        while (byte := self._byte()) & 0x80:
            number, shift = number | (byte & 0x7F) << shift, shift + 7
        return number | byte << shift


def footer_bytes(file: BinaryIO) -> bytes:
    """Return the footer of a file whose end pyarrow has accepted."""
    end = os.fstat(file.fileno()).st_size - 8
    size = int.from_bytes(os.pread(file.fileno(), 4, end), "little")
    return os.pread(file.fileno(), size, end - size)


def parsed(data: bytes) -> Footer:
    """Parse a footer up to its first row group, which is typical of all. Raises OSError."""
    reader, found = ThriftReader(data), Footer(set(), set(), set(), set(), data)
    with errors_explained():
        if reader.find(SCHEMA, LIST):
            found = with_schema(reader, data)
        if reader.find(ROW_GROUPS, LIST, after=SCHEMA) and reader.list_header()[0]:
            chunks = enumerate(reader.value(STRUCT)[COLUMNS])
            found.encrypted.update(leaf for leaf, chunk in chunks if CRYPTO_METADATA in chunk)
    return found


def data_ends(data: bytes) -> Iterator[int]:
    """Yield the position at which each row group ends, according to a footer. Raises OSError."""
    reader = ThriftReader(data)
    with errors_explained():
        for _ in range(reader.list_header()[0] if reader.find(ROW_GROUPS, LIST) else 0):
            chunks = (
                column[META_DATA] for column in reader.value(STRUCT)[COLUMNS] if META_DATA in column
            )
            ends = (
                (chunk.get(DICTIONARY_OFFSET) or chunk[DATA_OFFSET]) + chunk[SIZE]
                for chunk in chunks
            )
            yield max(ends, default=0)


@contextmanager
def errors_explained() -> Iterator[None]:
    """Raise OSError if a footer is invalid."""
    try:
        yield
    except (LookupError, TypeError, ValueError, RecursionError):
        raise OSError("its footer is invalid") from None


def with_schema(reader: ThriftReader, data: bytes) -> Footer:
    """Read the list of schema elements, which are in depth-first order."""
    int96, variants, misannotated, leaf = set(), set(), set(), 0
    parents: list[bool] = []  # for each element to come: whether its parent is a variant
    cuts = [0]
    for _ in range(reader.list_header()[0]):
        element = reader.value(STRUCT)
        is_in_variant = parents.pop() if parents else False
        if element.get(CHILD_COUNT) or TYPE not in element:
            parents += [VARIANT in element.get(LOGICAL_TYPE, ())] * element.get(CHILD_COUNT, 0)
            continue
        if is_in_variant and element[NAME] == b"metadata":
            variants.add(leaf)
        is_number = element[TYPE] not in (BYTE_ARRAY, FIXED_LEN_BYTE_ARRAY)
        if is_number and not OF_BYTES.isdisjoint(element.get(LOGICAL_TYPE, ())):
            misannotated.add(leaf)
        if element[TYPE] == INT96:
            int96.add(leaf)
            cuts.append(reader.at - 1)
        leaf += 1
    parts = (data[start:end] for start, end in zip(cuts, [*cuts[1:], None], strict=True))
    return Footer(int96, variants, misannotated, set(), AS_BYTES.join(parts))
