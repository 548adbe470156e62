"""Detects file types: decompresses compressed files, and names unsupported formats in errors."""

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

from regatta.base.saved_text import Readable, chunk_bytes_max, encoding_of
from regatta.cli.importers.validation import ImportOptions, Refused

head_bytes = 512
PARQUET = b"PAR1"
# The signature, and the first byte of a page header or the footer, or an encrypted header's length.
PARQUET_START = re.compile(PARQUET + rb"(\x15|..\0\0)", re.DOTALL)

# Maps a file signature to the name of the compression and a function that opens the content.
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
WORDS = re.compile(rb"(\xef\xbb\xbf)?[\s!-~]*")  # a signature that could also be plain text
AS_CSV = "Save the spreadsheet as CSV UTF-8, with columns named key and value."
SQL = "Export the data as CSV with columns named key and value"
AS_PARQUET = "Convert it to Parquet, for example with pandas or Polars."
ENCRYPTED = "an encrypted Parquet file", "Export it without encryption."
# Maps a file signature to the name of the format and advice on exporting its data.
KINDS = {
    rb"PK\x03\x04.*(\[Content_Types\]|xl/|docProps/)": (
        "an Office file, such as an Excel workbook (xlsx)",
        AS_CSV,
    ),
    rb"PK\x03\x04.*opendocument": ("a LibreOffice document (ods)", AS_CSV),
    rb"PK\x03\x04": ("a zip archive", "Extract it: `unzip -p FILE | regatta load TABLE`"),
    rb"\xd0\xcf\x11\xe0": ("an old Excel workbook (xls)", AS_CSV),
    rb"SQLite format 3\0": (
        "a SQLite database",
        f"{SQL}: `sqlite3 -csv -header FILE 'select key, value from NAME' | regatta load TABLE`",
    ),
    rb"REDIS\d{4}[\xf0-\xff]|\*\d+\r\n\$\d+\r\n": (
        "a Redis RDB or AOF file",
        "Start Redis with this file and export the keys, as described in docs/importing.md.",
    ),
    rb".{16}\xed\xda\x0c\xed": (
        "an etcd snapshot",
        "Export from a running etcd: `etcdctl get '' --prefix -w json | regatta load TABLE`",
    ),
    rb"regatta snapshot 1\n": ("a snapshot of the etcd port", "Use `regatta restore FILE`."),
    rb"meta\.json\0.*ustar": (
        "a Consul snapshot",
        "Export from a running Consul: `consul kv export | regatta load TABLE`",
    ),
    rb".{148}[0-7 ]{6}[0-7 \0][ \0].{101}ustar( {2})?\0": (
        "a tar archive",
        "Extract it: `tar xOf FILE | regatta load TABLE`",
    ),
    rb"%PDF-\d\.\d(\s|$)": ("a PDF", "Export the table as CSV from the program that created it."),
    rb"(\xef\xbb\xbf)?\s*<(?i:!doctype\s+html|html|head|body|table)[\s>]": (
        "an HTML page",
        "If you downloaded it, open it in a browser: it may be an error page or a login form.",
    ),
    rb"(\xef\xbb\xbf)?\s*<\?xml\s": ("XML", "Convert it to CSV or JSON Lines."),
    rb"Obj\x01": ("an Avro file", "Convert it to JSON Lines: avro-tools tojson FILE"),
    rb"PARE(\x15[\0\4\6]|.{0,3}\0)": ENCRYPTED,
    rb"ARROW1\0\0|FEA1\0": ("a Feather or Arrow IPC file", AS_PARQUET),
    rb"\xff{4}..\0\0.\0\0\0": ("an Arrow IPC stream", AS_PARQUET),
    rb"ORC.{0,64}\0": ("an ORC file", AS_PARQUET),
    rb"\x89HDF\r\n": ("an HDF5 file", AS_PARQUET),
    rb"\x80[\4\5]\x95.{4}\0{4}": ("a Python pickle", AS_PARQUET),
    rb".{8}DUCK..\0{6}": ("a DuckDB database", "Export a table: COPY NAME TO 'NAME.parquet'"),
}


class Rewound(io.RawIOBase):
    """A file whose first bytes are available in *head* without being consumed.

    peek() is not enough, because a pipe may deliver these bytes one at a time.
    """

    def __init__(self, file: Readable) -> None:
        self._file, self._has_ended, self.head = file, False, b""
        while len(self.head) < head_bytes and not self._has_ended:
            if self.head.startswith(b"{") and self.head.endswith(b"}\n"):
                break  # a user may be typing records, and expects errors immediately
            more = file.read1(head_bytes - len(self.head))
            self.head, self._has_ended = self.head + more, not more
        self._unread = self.head

    def read1(self, size: int = chunk_bytes_max, /) -> bytes:
        """Return up to *size* bytes; empty at the end of the file."""
        if self._unread or self._has_ended:
            data, self._unread = self._unread[:size], self._unread[size:]
            return data
        data = self._file.read1(size)
        self._has_ended = not data  # a terminal reports its end only once
        return data

    def readable(self) -> bool:
        """Return True, as io.BufferedReader requires."""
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

    def read1(self, size: int = chunk_bytes_max, /) -> bytes:
        """Return up to *size* bytes; empty at the end. Raises EOFError for a truncated stream."""
        while True:
            data = b""
            if self._current.eof:
                data = self._current.unused_data
                while not (data := data.lstrip(b"\0")):  # padding between streams
                    if not (data := self._file.read1(chunk_bytes_max)):
                        return b""
                self._current = self._new()
            elif self._current.needs_input and not (data := self._file.read1(chunk_bytes_max)):
                raise EOFError
            if content := self._current.decompress(data, size):
                return bytes(content)


class Uncompressed:
    """The content of a compressed file."""

    def __init__(self, file: Readable, name: str) -> None:
        self._file, self._name = file, name

    def read1(self, size: int = chunk_bytes_max, /) -> bytes:
        """Return up to *size* bytes; empty at the end. Raises ValueError for a corrupt file."""
        try:
            return self._file.read1(size)
        except EOFError:
            raise ValueError(f"the {self._name} file is truncated") from None
        except (OSError, zlib.error, lzma.LZMAError) as error:
            raise ValueError(f"the {self._name} file is damaged: {error}") from None


def content_of(file: BinaryIO, wanted: ImportOptions) -> Rewound:
    """Return a reader for the uncompressed file. Raises Refused unless it is text or Parquet."""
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
                other = " If it is a CSV file, add --format=csv." if may_be_table else ""
                raise Refused(f"the input is {kind}", remedy + other)
    return found


def is_parquet(head: bytes, wanted: ImportOptions) -> bool:
    """Return whether a file is to be read as Parquet. Raises Refused if flags contradict that."""
    is_declared = wanted.form not in ("", "parquet") or wanted.is_table
    if not PARQUET_START.match(head):
        if wanted.form == "parquet":
            raise Refused("the input is not a Parquet file", "Omit --format to detect its format.")
        return False
    if is_declared and (wanted.encoding or is_text(head)):
        return False
    if is_declared:
        raise Refused("the input is a Parquet file", "Omit --format and the flags for CSV.")
    return True


def is_text(head: bytes) -> bool:
    """Return whether a file that begins with *head* can be read without --encoding."""
    try:
        return "\0" not in codecs.getincrementaldecoder(encoding_of(head))().decode(head)
    except UnicodeError:
        return False


def compressed(kind: str) -> Refused:
    """Return the error for an unsupported compression format."""
    return Refused(
        f"the input is compressed with {kind}",
        f"Decompress it: `{kind} -dc FILE | regatta load TABLE`",
    )
