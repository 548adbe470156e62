def measure(body: bytes) -> tuple[int, int, int, int]:
    """Estimate the cost of parsing a JSON text. All functions in this module release the GIL.

    Returns the number of values, the nesting depth, the number of escapes and non-ASCII bytes, and
    the length of the longest number or literal. The text need not be valid.
    """

def base64_decode(text: str) -> tuple[bytes, int] | tuple[None, int]:
    """Return the decoded bytes and 0, or None and the number of characters before the error.

    Base64 may be standard or URL-safe, with or without padding and line breaks.
    """

def is_text(data: bytes) -> bool:
    """Return whether *data* is UTF-8 without control characters other than tabs and line breaks.

    Such text at most doubles in size as JSON. Other control characters would take six bytes each.
    """

def has_field(message: bytes, number: int) -> bool:
    """Return whether an encoded message has a field with this number."""

def without_field(message: bytes, number: int) -> bytes:
    """Return an encoded message without the fields with this number."""

def pairs_encode(
    head: bytes,
    message: bytes,
    number: int,
    tail: bytes,
    as_text: bool = False,
    defaults: bool = False,
) -> bytes:
    """Return *head*, the JSON of the KeyValues in a message's field *number*, and *tail*.

    json_codec.Form describes *as_text* and *defaults*.
    """

def changes_encode(
    head: bytes,
    message: bytes,
    number: int,
    tail: bytes,
    as_text: bool = False,
    defaults: bool = False,
) -> bytes:
    """Like pairs_encode, for a field of Change messages."""

def etcd_pairs_encode(head: bytes, message: bytes, number: int, tail: bytes) -> bytes:
    """Like pairs_encode, for the KeyValues of etcd's API, as its gateway prints them."""

def pairs_encode_lines(message: bytes, number: int, as_text: bool, defaults: bool) -> bytes:
    """Return the key-value pairs in the field *number* as JSON Lines; see pairs_encode."""

def fields_in(message: bytes, number: int) -> list[bytes]:
    """Return the encoded messages in the field *number*."""

def last_field(message: bytes, number: int) -> bytes:
    """Return the last of the messages that fields_in returns, or b""."""
