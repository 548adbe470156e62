"""Decodes text files as editors, shells and spreadsheets on all systems save them.

They are in UTF-8 with or without a byte-order mark (BOM), or in UTF-16 or UTF-32 with one. Lines
end in LF, CR LF or CR. Files joined with `copy a+b` also have BOMs on later lines, and a Ctrl-Z at
the end.
"""

import codecs
import io
from collections.abc import Callable, Iterator
from typing import Protocol

BYTE_ORDER_MARKS = {
    codecs.BOM_UTF8: "utf-8-sig",
    codecs.BOM_UTF32_LE: "utf-32",  # before UTF-16, whose BOM is a prefix of this one
    codecs.BOM_UTF32_BE: "utf-32",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
}
mark_bytes_max = max(map(len, BYTE_ORDER_MARKS))
chunk_bytes_max = 1 << 20
UNMARKED = "it has zero bytes, like UTF-16 without a byte-order mark: save it as UTF-8"


class NotText(ValueError):
    """The bytes are not text in one of these encodings; str() says why, and what to do."""


class UnmarkedText(NotText):
    """The bytes look like UTF-16 without a byte-order mark."""


class Readable(Protocol):
    """A binary file, or a decompressing reader."""

    def read1(self, size: int = ..., /) -> bytes:
        """Wait for at least one byte, and return available ones; b"" at the end of the file."""
        raise NotImplementedError


def encoding_of(head: bytes) -> str:
    """Return the encoding of a file that begins with *head*."""
    return next((name for mark, name in BYTE_ORDER_MARKS.items() if head.startswith(mark)), "utf-8")


def decode(data: bytes) -> str:
    """Return the text of a file, with LF line endings. Raises NotText."""
    text = "".join(chunks_of(io.BytesIO(data)))
    return text.replace("\n\ufeff", "\n").removeprefix("\ufeff").removesuffix("\x1a")


def chunks_of(
    file: Readable,
    errors: str = "strict",
    *,
    encoding: str = "",
    keep_line_ends: bool = False,
    count: Callable[[str], int] | None = None,
) -> Iterator[str]:
    """Yield the text of a file in chunks, with LF line endings. Raises NotText.

    Only the first byte-order mark is removed. *errors* is as in bytes.decode(). If the caller names
    the *encoding*, the text may contain U+0000. With *keep_line_ends*, CR and CR LF stay as they
    are, and no chunk ends between a CR and its LF. *count* replaces count_line_ends().
    """
    data = b""
    while len(data) < mark_bytes_max and (more := file.read1(chunk_bytes_max)):
        data += more
    codec, line_count = encoding or encoding_of(data), 0
    decoder = codecs.getincrementaldecoder(codec)(errors)
    normalizer = io.IncrementalNewlineDecoder(decoder, translate=not keep_line_ends)
    mark = "\ufeff" if encoding and encoding not in BYTE_ORDER_MARKS.values() else ""
    while True:
        try:
            chunk = normalizer.decode(data, final=not data)
        except UnicodeDecodeError as error:
            if b"\0" in error.object and not encoding and codec == "utf-8":
                raise UnmarkedText(UNMARKED) from None
            valid = error.object[: error.start].decode(codec, "ignore")
            line = line_count + count_line_ends(valid) + 1
            raise NotText(
                f"it is not {encoding or 'UTF-8'} (line {line}): save it as UTF-8"
            ) from None
        except UnicodeError as error:  # the caller named UTF-16 or UTF-32, and the BOM is missing
            raise NotText(f"it is not {encoding} (line {line_count + 1}): {error}") from None
        if "\0" in chunk and not encoding:
            raise UnmarkedText(UNMARKED)
        if mark and chunk:
            chunk, mark = chunk.removeprefix(mark), ""
        yield chunk
        if not data:
            return
        line_count += (count or count_line_ends)(chunk)
        data = file.read1(chunk_bytes_max)


def count_line_ends(text: str, end: int | None = None) -> int:
    """Return how many lines end in *text* before the position *end*, in LF, CR LF or CR."""
    returns = text.count("\r", 0, end)
    return text.count("\n", 0, end) + (returns and returns - text.count("\r\n", 0, end))
