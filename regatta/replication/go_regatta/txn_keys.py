"""Handles the keys that Go Regatta accepts in transactions, but that cannot be stored here.

These are the empty key and keys above the size limit.
"""

import logging

from regatta.base import limits
from regatta.base.printable import table_name
from regatta.pb.mvcc_pb2 import Compare

log = logging.getLogger("regatta.following")

FIRST_KEY = NO_END = b"\0"


def is_storable(key: bytes) -> bool:
    """Return whether a table can have this key."""
    return 0 < len(key) <= limits.key_bytes_max


def storable_range(key: bytes, range_end: bytes) -> tuple[bytes, bytes] | None:
    """Return valid bounds that select the same storable keys, or None if there are no such keys."""
    if not range_end:
        return (key, b"") if is_storable(key) else None
    first = next_storable(key)
    end = None if range_end == NO_END else next_storable(range_end)
    if first is None or (end is not None and end <= first):
        return None
    return first, end or NO_END


def next_storable(key: bytes) -> bytes | None:
    """Return the least storable key that is not less than *key*, or None if there is none."""
    if len(key) <= limits.key_bytes_max:
        return key or FIRST_KEY
    stem = key[: limits.key_bytes_max].rstrip(b"\xff")
    return stem[:-1] + bytes([stem[-1] + 1]) if stem else None


class SkippedKeys:
    """The unstorable keys that a table of the leader may have.

    The set is kept in memory, so it is complete only from a full copy until a restart. Deleted keys
    stay in it: an extra key only causes an unnecessary copy.
    """

    def __init__(self, name: bytes) -> None:
        self._name = name
        self._keys: set[bytes] = set()  # truncated, see _stem
        self._has_overflowed = False
        self._revisions = range(0)  # at which the leader's table had no other unstorable key

    def add(self, key: bytes) -> None:
        """Record a key that the leader may have."""
        if len(self._keys) < limits.go_regatta_skipped_keys_max:
            self._keys.add(self._stem(key))
        elif self._stem(key) not in self._keys:
            self._has_overflowed = True

    def skip(self, key: bytes) -> None:
        """Record a key of the leader that is not stored, and log a warning."""
        text = "table %s: skipped a write to a key of %d bytes; keys must have 1 to %d bytes"
        log.warning(text, table_name(self._name), len(key), limits.key_bytes_max)
        self.add(key)

    def complete_at(self, revision: int) -> None:
        """Declare that all keys of a snapshot with this revision were added."""
        self._revisions = range(revision, revision + 1)

    def advance(self, revision: int) -> None:
        """Declare that the keys of this log entry were added."""
        if self._revisions and revision == self._revisions.stop:
            self._revisions = range(self._revisions.start, revision + 1)

    def may_affect(self, compare: Compare, revision: int) -> bool:
        """Return whether a comparison may select such a key in the table as of *revision*."""
        is_known = revision in self._revisions
        first, end = self._stem(compare.key), self._stem(compare.range_end)
        if not end:
            is_suspect = not is_known or self._has_overflowed or first in self._keys
            return is_suspect and not is_storable(first)
        # Any range could contain a long key. Assuming so would copy the table after each restart.
        if self._has_overflowed or not (first or is_known):
            return True
        return any(first <= key and (end == NO_END or key <= end) for key in self._keys)

    @staticmethod
    def _stem(key: bytes) -> bytes:
        """Return as much of a key as determines its place among the storable keys."""
        return key[: limits.key_bytes_max + 1]
