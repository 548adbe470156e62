from collections.abc import Iterable
from typing import Self, final

RIGHTS: dict[str, int]
"""The rights in the access-control file, with their bits."""

def end_of(prefix: bytes) -> bytes:
    """Return the first key behind all keys with a *prefix*, or b"" if there is none."""

@final
class Rights:
    """The rights of a subject: the sum of its grants.

    A range is allowed if all keys that it can select are allowed. An empty range counts as *key*.
    """

    def __new__(cls, subject: str, grants: Iterable[tuple[int, bytes, bool, bytes]]) -> Self:
        """A grant has its rights added up, a table, whether that is a prefix, and a key prefix."""
    @property
    def subject(self) -> str:
        """The subject's name."""
    def allows(self, right: int, table: bytes, key: bytes, range_end: bytes = b"") -> bool:
        """Return whether the subject has a right on all keys that a request selects."""
    def allows_txn(self, table: bytes, message: bytes) -> bool:
        """Return whether all comparisons and operations of an encoded TxnRequest are allowed."""
    def without_unreadable_counts(self, table: bytes, message: bytes) -> bytes:
        """Clear `count` in a TxnRequest's deletes of ranges that the subject may not read.

        Returns *message* itself if it has no such delete.
        """
    def allows_any_table(self, right: int) -> bool:
        """Return whether the subject has a right on all keys of at least one table."""
    def allows_all(self, right: int) -> bool:
        """Return whether the subject has a right on all keys of all tables."""
    def concerns(self, table: bytes) -> bool:
        """Return whether the subject has any right on a table, or on some of its keys."""

@final
class Access:
    """The rights of all subjects, initially empty."""

    def replace(self, names: dict[bytes, Rights], tokens: dict[bytes, Rights]) -> None:
        """Replace all rights; they are by certificate name, and by the SHA-256 of a token."""
    def find(self, name: bytes, authorization: bytes) -> Rights | None:
        """Return the rights of a header's token, else of a certificate's *name*, else None."""
