"""Files that are no text: compressed ones are read, and the others called by their names."""

import bz2
import codecs
import gzip
import importlib
import io
import lzma
import re
import zlib
from collections.abc import Callable
from typing import Any, BinaryIO, cast

from regatta.base.saved_text import Readable, encoding_of, piece_bytes_max
from regatta.cli.importers.validation import ImportOptions, Refused

head_bytes = 512

# What a file begins with, its compression, and a function that returns its content.
COMPRESSED: dict[bytes, tuple[str, Callable[["Rewound"], Readable]]] = {
    rb"\x1f\x8b": ("gzip", lambda file: gzip.GzipFile(fileobj=io.BufferedReader(file))),
    rb"BZh[1-9](1AY&SY|\x17rE8P\x90)": (
        "bzip2",
        lambda file: ConcatenatedStreams(file, bz2.BZ2Decompressor),
    ),
    rb"\xfd7zXZ\0": ("xz", lambda file: ConcatenatedStreams(file, lzma.LZMADecompressor)),
    rb"\x28\xb5\x2f\xfd": (
        "zstd",
        lambda file: importlib.import_module("compression.zstd").ZstdFile(io.BufferedReader(file)),
    ),
}
OTHERS = {b"\x04\x22\x4d\x18": "lz4", b"\xff\x06\0\0sNaPpY": "snappy", b"7z\xbc\xaf\x27\x1c": "7z"}
WORDS = re.compile(rb"(\xef\xbb\xbf)?[\s!-~]*")  # a signature that any text could begin with
AS_CSV = "In the spreadsheet, save it as CSV UTF-8, with a header that has key and value."
SQL = "Print the pairs as CSV, with a header that has key and value"
# What a file begins with, what it is, and how its pairs are had.
KINDS = {
    rb"PK\x03\x04.*(\[Content_Types\]|xl/|docProps/)": (
        "an Office file, such as an Excel workbook (xlsx)",
        AS_CSV,
    ),
    rb"PK\x03\x04.*opendocument": ("a LibreOffice document (ods)", AS_CSV),
    rb"PK\x03\x04": ("a zip archive", "Pass on what is in it: unzip -p FILE | regatta load TABLE"),
    rb"\xd0\xcf\x11\xe0": ("an old Excel workbook (xls)", AS_CSV),
    rb"SQLite format 3\0": (
        "a SQLite database",
        f"{SQL}: sqlite3 -csv -header FILE 'select key, value from NAME' | regatta load TABLE",
    ),
    rb"PAR1\x15": (
        "a Parquet file",
        f"{SQL}: duckdb -csv -c \"select key, value from 'FILE'\" | regatta load TABLE",
    ),
    rb"REDIS\d{4}[\xf0-\xff]|\*\d+\r\n\$\d+\r\n": (
        "a file of Redis's own (RDB or AOF)",
        "Start Redis with it, and print the pairs: docs/migrate.md shows how.",
    ),
    rb".{16}\xed\xda\x0c\xed": (
        "a snapshot of etcd",
        "Print the pairs of a running etcd: etcdctl get '' --prefix -w json | regatta load TABLE",
    ),
    rb"meta\.json\0.*ustar": (
        "a snapshot of Consul",
        "Print the pairs of a running Consul: consul kv export | regatta load TABLE",
    ),
    rb".{148}[0-7 ]{6}[0-7 \0][ \0].{101}ustar( {2})?\0": (
        "a tar archive",
        "Pass on what is in it: tar xOf FILE | regatta load TABLE",
    ),
    rb"%PDF-\d\.\d(\s|$)": ("a PDF", "Export the table from the program that has made it, as CSV."),
    rb"(\xef\xbb\xbf)?\s*<(?i:!doctype\s+html|html|head|body|table)[\s>]": (
        "a page of HTML",
        "If it was downloaded, look at it in a browser: it may be an error, or ask for a password.",
    ),
    rb"(\xef\xbb\xbf)?\s*<\?xml\s": ("XML", "Write its pairs as CSV, or as lines of JSON."),
    rb"Obj\x01": ("an Avro file", "Write its pairs as lines of JSON: avro-tools tojson FILE"),
}


class Rewound(io.RawIOBase):
    """A file whose first bytes are known, and are still to be read.

    A pipe may deliver them one by one, so peek() would not tell as much as it does for a file.
    """

    def __init__(self, file: Readable) -> None:
        self._file, self._has_ended, self.head = file, False, b""
        while len(self.head) < head_bytes and not self._has_ended:
            if self.head.startswith(b"{") and self.head.endswith(b"}\n"):
                break  # somebody may be typing pairs, and waits to hear of a mistake
            more = file.read1(head_bytes - len(self.head))
            self.head, self._has_ended = self.head + more, not more
        self._unread = self.head

    def read1(self, size: int = piece_bytes_max, /) -> bytes:
        """Return up to *size* bytes; none at the end."""
        if self._unread or self._has_ended:
            data, self._unread = self._unread[:size], self._unread[size:]
            return data
        data = self._file.read1(size)
        self._has_ended = not data  # a terminal reports its end only once
        return data

    def readable(self) -> bool:
        """Tell io.BufferedReader that it may read."""
        return True

    def readinto(self, buffer: Any, /) -> int:
        """Fill the start of *buffer*, and return the number of bytes."""
        data = self.read1(len(buffer))
        buffer[: len(data)] = data
        return len(data)


class ConcatenatedStreams:
    """The content of consecutive bzip2 or xz streams.

    BZ2File and LZMAFile silently drop whatever follows a stream and is not another one.
    """

    def __init__(self, file: Readable, decompressor: Callable[[], Any]) -> None:
        self._file, self._new, self._current = file, decompressor, decompressor()

    def read1(self, size: int = piece_bytes_max, /) -> bytes:
        """Return up to *size* bytes; none at the end. Raises EOFError if a stream is incomplete."""
        while True:
            data = b""
            if self._current.eof:
                data = self._current.unused_data
                while not (data := data.lstrip(b"\0")):  # padding between streams
                    if not (data := self._file.read1(piece_bytes_max)):
                        return b""
                self._current = self._new()
            elif self._current.needs_input and not (data := self._file.read1(piece_bytes_max)):
                raise EOFError
            if content := self._current.decompress(data, size):
                return bytes(content)


class Uncompressed:
    """The content of a compressed file."""

    def __init__(self, file: Readable, name: str) -> None:
        self._file, self._name = file, name

    def read1(self, size: int = piece_bytes_max, /) -> bytes:
        """Return some bytes; none at the end. Raises ValueError if the file is damaged."""
        try:
            return self._file.read1(size)
        except EOFError:
            raise ValueError(f"the {self._name} file is cut off: its end is missing") from None
        except (OSError, zlib.error, lzma.LZMAError) as error:
            raise ValueError(f"the {self._name} file is damaged: {error}") from None


def content_of(file: BinaryIO, wanted: ImportOptions) -> Readable:
    """Return what has the text of a file. Raises Refused if it has none."""
    found = Rewound(cast("Readable", file))
    for pattern, (name, opened) in COMPRESSED.items():
        # The signature of bzip2 consists of letters and digits; what follows it does not.
        if re.match(pattern, found.head) and not is_text(found.head):
            try:
                found = Rewound(Uncompressed(opened(found), name))
            except ModuleNotFoundError:  # Python 3.14 has zstd
                raise compressed(name) from None
            break
    is_declared = bool(wanted.form) or wanted.is_table
    if is_declared and (wanted.encoding or is_text(found.head)):
        return found
    for mark, kind in OTHERS.items():
        if found.head.startswith(mark):
            raise compressed(kind)
    for pattern, (kind, remedy) in KINDS.items():
        if match := re.match(pattern, found.head, re.DOTALL):
            may_be_table = is_text(found.head) or WORDS.fullmatch(match[0])
            if not (may_be_table and is_declared):
                other = " If it is a table, add --format=csv." if may_be_table else ""
                raise Refused(f"this is {kind}", remedy + other)
    return found


def is_text(head: bytes) -> bool:
    """Tell whether a file that begins with *head* can be read without --encoding."""
    try:
        return "\0" not in codecs.getincrementaldecoder(encoding_of(head))().decode(head)
    except UnicodeError:
        return False


def compressed(kind: str) -> Refused:
    """Return what says that a compression can't be read here."""
    return Refused(
        f"this is compressed with {kind}",
        f"Pass on its content: {kind} -dc FILE | regatta load TABLE",
    )
