r"""Bytes on the command line and on terminals.

Text is shown unchanged. In the escaped form a byte is \xff; \\, \n, \r and \t are as in C. So any
bytes can be copied from a terminal, and passed back with `--in escaped`.
"""

import argparse
import base64
import binascii
import os
import re
from collections.abc import Callable

from regatta.base.printable import UNSAFE, UNSAFE_IN_LINES

SHORT = {"\n": "\\n", "\r": "\\r", "\t": "\\t"}
ESCAPE = re.compile(rb"\\(?:x([0-9a-fA-F]{2})|(.?))", re.DOTALL)
# Typographic quotes, which editors and chats make of others.
DOUBLE_QUOTES = "\u201c\u201d\u201e\u201f\xab\xbb\uff02"
SINGLE_QUOTES = "\u2018\u2019\u201a\u201b\u2039\u203a\uff07"
# What no shell takes away from a word.
LEFTOVERS = {
    ".*\r": "a carriage return, as lines of Windows end",
    "\ufeff.*": "a byte-order mark",
    f"[{DOUBLE_QUOTES}].*[{DOUBLE_QUOTES}]": "typographic quotes",
    f"[{SINGLE_QUOTES}].*[{SINGLE_QUOTES}]": "typographic quotes",
}
UNESCAPED = {b"\\": b"\\", b"n": b"\n", b"r": b"\r", b"t": b"\t", b'"': b'"'}


def escape(data: bytes) -> str:
    """Return bytes in the escaped form, which any terminal can show."""
    text = data.decode("utf-8", "surrogateescape").replace("\\", "\\\\")
    return UNSAFE.sub(escape_one, text)


def escape_one(match: re.Match[str]) -> str:
    """Return the escape of one character."""
    data = match[0].encode("utf-8", "surrogateescape")
    return SHORT.get(match[0]) or "".join(f"\\x{byte:02x}" for byte in data)


def unescape(text: str) -> bytes:
    """Return the bytes that the escaped form means. Raises ValueError for an unknown escape."""
    return ESCAPE.sub(unescape_one, text.encode("utf-8", "surrogateescape"))


def unescape_one(match: re.Match[bytes]) -> bytes:
    """Return the byte of one escape."""
    if match[1]:
        return bytes([int(match[1], 16)])
    if match[2] not in UNESCAPED:
        raise ValueError(r"a backslash is followed by xNN, n, r, t or another one")
    return UNESCAPED[match[2]]


def readable(data: bytes, *, lines: bool = False) -> str:
    """Return bytes for a terminal: text as it is, also with several *lines*; all else escaped."""
    try:
        text = data.decode()
    except UnicodeDecodeError:
        return escape(data)
    return escape(data) if (UNSAFE_IN_LINES if lines else UNSAFE).search(text) else text


def from_hex(text: str) -> bytes:
    """Return the bytes of hexadecimal digits. Raises ValueError."""
    try:
        return bytes.fromhex(text)
    except ValueError:
        raise ValueError("hex has two digits a byte, such as 00ff") from None


def from_base64(text: str) -> bytes:
    """Return the bytes of base64. Raises ValueError."""
    try:
        return base64.b64decode(text, validate=True)
    except binascii.Error:
        raise ValueError("this is no base64") from None


def from_text(text: str) -> bytes:
    """Return text as it came in, whatever bytes that were."""
    return text.encode("utf-8", "surrogateescape")


def as_utf8(argument: str) -> str:
    """Return a word of the command line as if the locale were one of UTF-8: its bytes count."""
    return os.fsencode(argument).decode("utf-8", "surrogateescape")


def leftover_in(data: bytes) -> str:
    """Return what a file or an editor has left at the ends of a word, empty if it is clean."""
    text = data.decode("utf-8", "surrogateescape")
    return next(
        (what for like, what in LEFTOVERS.items() if re.fullmatch(like, text, re.DOTALL)), ""
    )


Decode = Callable[[str], bytes]
DECODERS: dict[str, Decode] = {
    "text": from_text,
    "escaped": unescape,
    "hex": from_hex,
    "base64": from_base64,
}


def add_flag(parser: argparse.ArgumentParser) -> None:
    """Add the flag that names the encoding of keys and values."""
    parser.add_argument(
        "--in",
        dest="encoding",
        choices=list(DECODERS),
        default="text",
        help=r"how keys and values are written here; escaped is like \x00\n (default text)",
    )


def decoder(options: argparse.Namespace) -> Decode:
    """Return what turns a word of the command line into bytes; it raises StartError."""
    decode = DECODERS[options.encoding]

    def checked(argument: str) -> bytes:
        text = as_utf8(argument)
        try:
            return decode(text)
        except ValueError as error:
            from regatta.base.errors import StartError

            problem = f"--in {options.encoding}: {readable(from_text(text))}: {error}"
            raise StartError(problem, usage=True) from None

    return checked
