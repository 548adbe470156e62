"""Makes text from clients and peers safe to print, by escaping control characters."""

import re
from collections.abc import Iterable

# Control characters (C0, DEL, C1), and characters that are invisible or change the direction of
# text: Unicode's categories Cc, Cf, Zl, Zp and Cs.
UNSAFE = re.compile(
    "[\x00-\x1f\x7f-\x9f\xad\u0600-\u0605\u061c\u06dd\u070f\u0890\u0891\u08e2\u180e\u200b-\u200f"
    "\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb\ud800-\udfff\U000110bd\U000110cd"
    "\U00013430-\U0001343f\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U000e007f]"
)
# The same without tab and newline.
UNSAFE_IN_LINES = re.compile(UNSAFE.pattern.replace("\x00-\x1f", "\x00-\x08\x0b-\x1f"))


def printable(text: str, *, lines: bool = False) -> str:
    """Return *text* with all UNSAFE characters replaced by \\u escapes, as in JSON.

    With *lines*, tabs and newlines are kept.
    """
    return (UNSAFE_IN_LINES if lines else UNSAFE).sub(escape, text)


def client_name(peer: str) -> str:
    """Return the name of a client for the log, given its address, which is "" on a Unix socket."""
    return peer or "a local client"


def table_name(name: bytes) -> str:
    """Return a printable form of a table name, which may contain any bytes."""
    return printable(name.decode("utf-8", "backslashreplace"))


def listed(numbers: Iterable[int]) -> str:
    """Return numbers, such as node ids, separated by commas, or "none"."""
    return ", ".join(map(str, numbers)) or "none"


def escape(match: re.Match[str]) -> str:
    """Return the UTF-16 escapes of one character: one, or two for those above U+FFFF."""
    units = match[0].encode("utf-16-be", "surrogatepass").hex()
    return "".join(f"\\u{units[index : index + 4]}" for index in range(0, len(units), 4))
