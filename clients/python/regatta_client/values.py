"""Key-value pairs, and the key ranges of requests."""

from collections.abc import ItemsView, Iterable, Mapping
from typing import Any, NamedTuple, Protocol

from regatta_client.arguments import Text, to_bytes
from regatta_client.errors import EmptyArgument


class TextMapping(Protocol):
    """A mapping with any kind of text as keys. Mapping itself needs the exact type of its keys."""

    def items(self) -> ItemsView[Text, Text]:
        """Return the keys and values."""
        ...


Pairs = TextMapping | Iterable[tuple[Text, Text]]
Write = tuple[bytes, bytes | None]  # a key with its new value, or with None to delete it
Range = tuple[bytes, bytes]  # `key` and `range_end` of a request
key_bytes_max = 1024
ZERO = b"\0"  # the smallest key; as the end of a range, it means unbounded


class Fields(NamedTuple):
    """The tuple fields of a Pair."""

    key: bytes
    value: bytes
    create_revision: int
    mod_revision: int


class Pair(Fields):
    """A key and its value, with the revisions that created the key and that last wrote it."""

    deadline_ms = 0  # the expiry time in Unix milliseconds; 0 if the key has no TTL


class Written(NamedTuple):
    """The result of a write. *previous* is the overwritten pair, if it was requested."""

    revision: int
    previous: Pair | None


def each_of(pairs: Any) -> Iterable[tuple[Text, Text]]:
    """Return the (key, value) tuples of a mapping or an iterable."""
    return pairs.items() if isinstance(pairs, Mapping) else pairs


def to_pair(message: Any) -> Pair:
    """Convert a KeyValue message."""
    pair = Pair(message.key, message.value, message.create_revision, message.mod_revision)
    if message.deadline_ms:
        pair.deadline_ms = message.deadline_ms
    return pair


def previous_of(message: Any) -> Pair | None:
    """Return the previous pair in the response to a put, or None."""
    return to_pair(message.prev_kv) if message.HasField("prev_kv") else None


def key_range(
    prefix: Text | None = None, start: Text | None = None, end: Text | None = None
) -> tuple[bytes, bytes]:
    """Return `key` and `range_end` for keys that begin with *prefix*, or from *start* to *end*.

    *end* is exclusive. The default is all keys. Raises ValueError for an invalid range.
    """
    if prefix is None:
        last = ZERO if end is None else to_bytes(end, "end")
        if end is not None and last in (b"", ZERO):
            raise ValueError("end: must be greater than the smallest possible key")
        return (start is not None and to_bytes(start, "start")) or ZERO, last
    if start is not None or end is not None:
        raise ValueError("specify either a prefix, or start and end")
    first = to_bytes(prefix, "prefix")
    return first or ZERO, behind_prefix(first)


def watched_range(
    key: Text | None, prefix: Text | None, start: Text | None, end: Text | None
) -> tuple[bytes, bytes]:
    """Like key_range(), but for a watch, which may also select a single key."""
    if key is None:
        return key_range(prefix, start, end)
    if not (prefix is start is end is None):
        raise ValueError("specify either a key, or a prefix, or start and end")
    if not key:
        raise EmptyArgument("key: must not be empty")
    return to_bytes(key, "key"), b""


def includes(chosen: Range, key: bytes) -> bool:
    """Return whether a key is in a range."""
    first, range_end = chosen
    if not range_end:
        return key == first
    return first <= key and (range_end == ZERO or key < range_end)


def overlap(one: Range, other: Range) -> bool:
    """Return whether two ranges may have a key in common."""
    return includes(one, other[0]) or includes(other, one[0])


def behind_prefix(prefix: bytes) -> bytes:
    """Return the smallest key after all keys with *prefix*, or ZERO if there is none."""
    stem = prefix.rstrip(b"\xff")  # increment the last byte that is below 0xff
    return stem[:-1] + bytes([stem[-1] + 1]) if stem else ZERO


def behind(key: bytes) -> bytes:
    """Return the smallest key after *key*, or ZERO if there is none."""
    return key + ZERO if len(key) < key_bytes_max else behind_prefix(key)


def chosen_range(
    prefix: Text | None, start: Text | None, end: Text | None, *, everything: bool
) -> tuple[bytes, bytes]:
    """Like key_range(), but for a deletion, which selects all keys only with *everything*."""
    named = {"prefix": prefix, "start": start, "end": end}
    bounds = {name: to_bytes(key, name) for name, key in named.items() if key is not None}
    if everything == any(bounds.values()):
        raise ValueError("specify a prefix, or start and end, or everything=True")
    return key_range(**{name: key for name, key in bounds.items() if key})
