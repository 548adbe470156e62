"""The true contents of the table, computed from what the test writes.

All keys have one size, and so have all values. A reader that has missed a change therefore has the
right number of keys and bytes, and no check of a count can stand in for the check of its position.
"""

import hashlib
from collections.abc import Mapping

from regatta_client import Pair, Table

TABLE = "table"
KEY_COUNT, VALUE_BYTES = 250, 4096
TABLE_BYTES = KEY_COUNT * VALUE_BYTES
LABEL_BYTES = 16
KEYS = [b"%03d" % number for number in range(KEY_COUNT)]

Pairs = dict[bytes, bytes]


def pairs_of(keys: list[bytes], label: str) -> Pairs:
    """Return values for *keys* that begin with *label*, and cannot be compressed."""
    head = label.encode().ljust(LABEL_BYTES)
    size = VALUE_BYTES - len(head)
    return {key: head + hashlib.shake_128(head + key).digest(size) for key in keys}


def differences(found: Pairs, true_pairs: Pairs) -> list[str]:
    """Describe each key that is wrong, missing or left over."""

    def label(value: bytes | None) -> str:
        return "nothing" if value is None else repr(value[:LABEL_BYTES].strip())

    return [
        f"key {key!r} has {label(found.get(key))} instead of {label(true_pairs.get(key))}"
        for key in sorted(found.keys() | true_pairs.keys())
        if found.get(key) != true_pairs.get(key)
    ]


class Contents:
    """Chooses the writes, and knows their result."""

    def __init__(self) -> None:
        self.pairs = pairs_of(KEYS, "initial")
        self._last = KEYS[-1], self.pairs[KEYS[-1]]
        self._used_count = 0

    def change(self, count: int = 2) -> Pairs:
        """Change *count* keys, and return their new values.

        No key changes twice, so no write repairs a reader that has missed an earlier one. A reader
        that pauses in the middle of the table has read half of the changed keys.
        """
        first, self._used_count = self._used_count, self._used_count + count // 2
        assert self._used_count < KEY_COUNT // 4
        numbers = range(first, self._used_count)
        keys = [KEYS[number] for number in numbers] + [KEYS[-1 - number] for number in numbers]
        changed = pairs_of(keys, f"change {first}")
        self.pairs = self.pairs | changed  # callers may keep the old dict
        self._last = keys[-1], changed[keys[-1]]
        return changed

    def renew(self) -> Pairs:
        """Replace all values, and one key by another; return the new contents."""
        keys = [b"new" if key == KEYS[KEY_COUNT // 4] else key for key in KEYS]
        self.pairs = pairs_of(keys, "renewed")
        return self.pairs

    def has_last_change(self, pairs: Mapping[bytes, bytes] | Table) -> bool:
        """Return whether *pairs* include the last change, whatever else they have."""
        key, value = self._last
        found = pairs.get(key)
        return (found.value if isinstance(found, Pair) else found) == value
