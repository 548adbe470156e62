"""Compares a migrated table with what was read from etcd."""

import hashlib
import struct
from collections.abc import Callable

from regatta_client import Table

HEAD = struct.Struct("<2I2Q")


class ContentHash:
    """A hash of keys with their values and revisions, in key order."""

    def __init__(self) -> None:
        self._hash = hashlib.sha256()
        self.key_count = self.byte_count = 0

    def add(self, key: bytes, value: bytes, create_revision: int, mod_revision: int) -> None:
        """Add the next key."""
        self._hash.update(HEAD.pack(len(key), len(value), create_revision, mod_revision) + key)
        self._hash.update(value)
        self.key_count += 1
        self.byte_count += len(key) + len(value)

    def equals(self, other: "ContentHash") -> bool:
        """Return whether two hashes have the same keys."""
        return self._hash.digest() == other._hash.digest()


def stored_content(table: Table, revision: int, progress: Callable[[int], None]) -> ContentHash:
    """Read a table at a revision, and report the number of keys so far. Raises RegattaError."""
    content = ContentHash()
    for pair in table.scan(at=revision):
        content.add(pair.key, pair.value, pair.create_revision, pair.mod_revision)
        if not content.key_count % 1000:
            progress(content.key_count)
    return content
