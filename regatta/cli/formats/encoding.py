r"""Encodes and decodes arbitrary bytes for the command line and for terminals.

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
# Typographic quotes, which editors and chat programs substitute for straight ones.
DOUBLE_QUOTES = "\u201c\u201d\u201e\u201f\xab\xbb\uff02"
SINGLE_QUOTES = "\u2018\u2019\u201a\u201b\u2039\u203a\uff07"
# Stray characters that the shell does not strip from an argument.
LEFTOVERS = {
    ".*\r": "a carriage return (a Windows line ending)",
    "\ufeff.*": "a byte-order mark",
    f"[{DOUBLE_QUOTES}].*[{DOUBLE_QUOTES}]": "typographic quotes",
    f"[{SINGLE_QUOTES}].*[{SINGLE_QUOTES}]": "typographic quotes",
}
UNESCAPED = {b"\\": b"\\", b"n": b"\n", b"r": b"\r", b"t": b"\t", b'"': b'"'}


def escape(data: bytes) -> str:
    """Return bytes in the escaped form, which is safe to show on any terminal."""
    text = data.decode("utf-8", "surrogateescape").replace("\\", "\\\\")
    return UNSAFE.sub(escape_one, text)


def escape_one(match: re.Match[str]) -> str:
    """Return the escape sequence for one character."""
    data = match[0].encode("utf-8", "surrogateescape")
    return SHORT.get(match[0]) or "".join(f"\\x{byte:02x}" for byte in data)


def unescape(text: str) -> bytes:
    """Decode the escaped form. Raises ValueError for an unknown escape sequence."""
    return ESCAPE.sub(unescape_one, text.encode("utf-8", "surrogateescape"))


def unescape_one(match: re.Match[bytes]) -> bytes:
    """Decode one escape sequence."""
    if match[1]:
        return bytes([int(match[1], 16)])
    if match[2] not in UNESCAPED:
        raise ValueError(r"a backslash must be followed by xNN, n, r, t or another backslash")
    return UNESCAPED[match[2]]


def readable(data: bytes, *, lines: bool = False) -> str:
    """Format bytes for a terminal, escaping them unless they are text. *lines* allows newlines."""
    try:
        text = data.decode()
    except UnicodeDecodeError:
        return escape(data)
    return escape(data) if (UNSAFE_IN_LINES if lines else UNSAFE).search(text) else text


def from_hex(text: str) -> bytes:
    """Decode hexadecimal digits. Raises ValueError."""
    try:
        return bytes.fromhex(text)
    except ValueError:
        raise ValueError("invalid hex: use two digits per byte, such as 00ff") from None


def from_base64(text: str) -> bytes:
    """Decode base64. Raises ValueError."""
    try:
        return base64.b64decode(text, validate=True)
    except binascii.Error:
        raise ValueError("invalid base64") from None


def from_text(text: str) -> bytes:
    """Return the original bytes of *text*, even if they are not valid UTF-8."""
    return text.encode("utf-8", "surrogateescape")


def as_utf8(argument: str) -> str:
    """Reinterpret the bytes of a command-line argument as UTF-8, regardless of the locale."""
    return os.fsencode(argument).decode("utf-8", "surrogateescape")


def leftover_in(data: bytes) -> str:
    """Describe stray characters at the ends of an argument; return "" if there are none."""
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
    """Add --in, which selects the encoding of keys and values."""
    parser.add_argument(
        "--in",
        dest="encoding",
        choices=list(DECODERS),
        default="text",
        help=r"input encoding of keys and values; escaped accepts \x00 and \n (default text)",
    )


def decoder(options: argparse.Namespace) -> Decode:
    """Return a function that decodes an argument to bytes, or raises StartError."""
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
