"""What tables hold, and which keys a request is for."""

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from regatta_client.arguments import Text, to_bytes

Pairs = Mapping[str, Text] | Mapping[bytes, Text] | Iterable[tuple[Text, Text]]
Write = tuple[bytes, bytes | None]  # a key with its new value, or with None to delete it
Range = tuple[bytes, bytes]  # `key` and `range_end`, as requests have them
key_bytes_max = 1024
ZERO = b"\0"  # the least key, and as the end of a range: no end


class Fields(NamedTuple):
    """What a Pair unpacks to."""

    key: bytes
    value: bytes
    create_revision: int
    mod_revision: int


class Pair(Fields):
    """A key and its value, with the revisions that made the key and that last wrote it."""

    deadline_ms = 0  # when it is deleted unless it is renewed, in Unix time; 0 for never


class Written(NamedTuple):
    """What came of a write; *previous* is the pair as it was, if that was asked for."""

    revision: int
    previous: Pair | None


def each_of(pairs: Any) -> Iterable[tuple[Text, Text]]:
    """Return keys with their values, as they were given as Pairs."""
    return pairs.items() if isinstance(pairs, Mapping) else pairs


def to_pair(message: Any) -> Pair:
    """Return the pair that a message of type KeyValue has."""
    pair = Pair(message.key, message.value, message.create_revision, message.mod_revision)
    if message.deadline_ms:
        pair.deadline_ms = message.deadline_ms
    return pair


def previous_of(message: Any) -> Pair | None:
    """Return the pair as it was before the put that *message* answers, if it has that."""
    return to_pair(message.prev_kv) if message.HasField("prev_kv") else None


def key_range(
    prefix: Text | None = None, start: Text | None = None, end: Text | None = None
) -> tuple[bytes, bytes]:
    """Return `key` and `range_end` for keys that begin with *prefix*, or from *start* to *end*.

    *end* is left out. Without any of them it is all keys. Raises ValueError for what can't be.
    """
    if prefix is None:
        last = ZERO if end is None else to_bytes(end, "end")
        if end is not None and last in (b"", ZERO):
            raise ValueError("end: no key is less than that")
        return (start is not None and to_bytes(start, "start")) or ZERO, last
    if start is not None or end is not None:
        raise ValueError("give either a prefix, or start and end")
    first = to_bytes(prefix, "prefix")
    return first or ZERO, behind_prefix(first)


def watched_range(
    key: Text | None, prefix: Text | None, start: Text | None, end: Text | None
) -> tuple[bytes, bytes]:
    """Return the same for a watch, which may also be of one key."""
    if key is None:
        return key_range(prefix, start, end)
    if not (prefix is start is end is None):
        raise ValueError("give either a key, or a prefix, or start and end")
    if not key:
        raise ValueError("key: no key is empty")
    return to_bytes(key, "key"), b""


def includes(chosen: Range, key: bytes) -> bool:
    """Tell whether a key is in a range."""
    first, range_end = chosen
    if not range_end:
        return key == first
    return first <= key and (range_end == ZERO or key < range_end)


def overlap(one: Range, other: Range) -> bool:
    """Tell whether two ranges may have a key in common."""
    return includes(one, other[0]) or includes(other, one[0])


def behind_prefix(prefix: bytes) -> bytes:
    """Return the least key that comes after all that begin with *prefix*, or ZERO if none can."""
    stem = prefix.rstrip(b"\xff")  # the last byte that can grow, grown
    return stem[:-1] + bytes([stem[-1] + 1]) if stem else ZERO


def behind(key: bytes) -> bytes:
    """Return the least key that comes after *key*, or ZERO if none can."""
    return key + ZERO if len(key) < key_bytes_max else behind_prefix(key)


def chosen_range(
    prefix: Text | None, start: Text | None, end: Text | None, *, everything: bool
) -> tuple[bytes, bytes]:
    """Return the same for a deletion, which never takes all keys unless *everything* says so."""
    named = {"prefix": prefix, "start": start, "end": end}
    bounds = {name: to_bytes(key, name) for name, key in named.items() if key is not None}
    if everything == any(bounds.values()):
        raise ValueError("give a prefix, or start and end, or everything=True")
    return key_range(**{name: key for name, key in bounds.items() if key})
