from collections.abc import Iterator
from typing import Self, final

from typing_extensions import disjoint_base

@disjoint_base
class Puts:
    """A list of puts, encoded as the field `success` of a TxnRequest."""

    def add(self, key: bytes, value: bytes, ttl_ms: int = 0) -> None:
        """Append a put, which counts as one line of the input."""

    def lines_before(self, index: int) -> int:
        """Return how many lines of the input end between the first put and the one at *index*."""

    def __len__(self) -> int: ...
    def __iter__(self) -> Iterator[tuple[bytes, bytes, int]]:
        """Yield the key, value and TTL of each put."""

@final
class Batch:
    """The puts of one request. A put replaces an earlier put of the same key."""

    def __new__(cls, keys_max: int, bytes_max: int) -> Self:
        """The batch is full when it has *keys_max* keys, or took *bytes_max* of keys and values."""

    @property
    def has_ttl(self) -> bool:
        """Whether a put with a TTL was taken."""

    @property
    def is_full(self) -> bool:
        """Whether one of the limits has been reached."""

    def take(self, source: Puts, start: int) -> int:
        """Copy puts from the index *start* on until the batch is full; return the next index."""

    def sorted_parts(self, keys_max: int, bytes_max: int) -> list[Batch]:
        """Return the puts in key order, in batches with these limits."""

    def descent_count(self) -> int:
        """Return how many keys are smaller than the key before them."""

    def shares_key(self, other: Batch) -> bool:
        """Return whether both batches write the same key."""

    def encoded(self) -> bytes:
        """Return the puts as the field `success` of a TxnRequest."""

    def __len__(self) -> int: ...
