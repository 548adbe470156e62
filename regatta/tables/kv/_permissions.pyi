from collections.abc import Iterable
from typing import Self, final

PERMISSIONS: dict[str, int]
"""The permission names of the ACL file, with their bits."""

def end_of(prefix: bytes) -> bytes:
    """Return the first key after all keys with *prefix*, or b"" if there is none."""

@final
class Permissions:
    """The permissions of a subject: the union of its grants.

    A range is allowed if all keys that it can select are allowed. An empty range counts as *key*.
    """

    def __new__(cls, subject: str, grants: Iterable[tuple[int, bytes, bool, bytes]]) -> Self:
        """Each grant is (permission bits, table name, whether the name is a prefix, key prefix)."""
    @property
    def subject(self) -> str:
        """The subject's name."""
    def allows(self, permission: int, table: bytes, key: bytes, range_end: bytes = b"") -> bool:
        """Return whether the subject has a permission on all keys that a request selects."""
    def allows_txn(self, table: bytes, message: bytes) -> bool:
        """Return whether all comparisons and operations of an encoded TxnRequest are allowed."""
    def without_unreadable_counts(self, table: bytes, message: bytes) -> bytes:
        """Clear `count` in a TxnRequest's deletes of ranges that the subject may not read.

        Returns *message* itself if it has no such delete.
        """
    def allows_any_table(self, permission: int) -> bool:
        """Return whether the subject has a permission on all keys of at least one table."""
    def allows_all(self, permission: int) -> bool:
        """Return whether the subject has a permission on all keys of all tables."""
    def key_prefixes(self, permission: int, table: bytes) -> list[bytes]:
        """Return the sorted key prefixes on which the subject has a permission, none in another."""
    def writes_any(self, table: bytes) -> bool:
        """Return whether the subject may write any key of a table."""
    def concerns(self, table: bytes) -> bool:
        """Return whether the subject has any permission on a table or on some of its keys."""

@final
class Access:
    """The permissions of all subjects, initially empty."""

    def replace(self, names: dict[bytes, Permissions], tokens: dict[bytes, Permissions]) -> None:
        """Replace all permissions, which are keyed by certificate name and by token SHA-256."""
    def find(self, name: bytes, authorization: bytes) -> Permissions | None:
        """Return the permissions of the header's token, else of the certificate *name*, or None."""
