"""Comparisons with which a transaction fails if selected keys have changed since they were read.

A rollback and a sync both read some keys, and then write the difference to a wanted state.
"""

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from regatta.base import limits

keys_max = limits.txn_compare_pairs_max // 2  # a complete guard reads each key twice


class RevisionCheck(NamedTuple):
    """A key has this mod_revision, which is 0 if it is missing; or a range has no later one."""

    key: bytes
    revision: int
    range_end: bytes = b""

    def fields(self) -> dict[str, Any]:
        """Return the fields of a mvcc.v1.Compare."""
        fields = {"key": self.key, "target": "MOD_REVISION", "mod_revision": self.revision}
        if self.range_end:
            fields.update(range_end=self.range_end, result="LESS", mod_revision=self.revision + 1)
        return fields


def no_later_write(
    ranges: Iterable[tuple[bytes, bytes]], revisions: Mapping[bytes, int]
) -> list[RevisionCheck]:
    """Return checks of the *ranges* whose keys had these *revisions*. They miss deletes."""
    newest = max(revisions.values(), default=0)  # a migration can bring keys with old revisions
    return [RevisionCheck(start, newest, end) for start, end in ranges]


def same_revisions(revisions: Mapping[bytes, int]) -> list[RevisionCheck]:
    """Return checks that detect every change of these keys."""
    return [RevisionCheck(*item) for item in revisions.items()]


def complete_guard(
    ranges: Iterable[tuple[bytes, bytes]], revisions: Mapping[bytes, int], other_count: int = 0
) -> list[RevisionCheck] | None:
    """Return checks that also detect deletes in the *ranges*, or None for too many keys.

    The transaction has *other_count* further comparisons of one key each.
    """
    if other_count + 2 * len(revisions) > limits.txn_compare_pairs_max:
        return None
    return no_later_write(ranges, revisions) + same_revisions(revisions)
