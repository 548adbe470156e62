from collections.abc import Iterable

from regatta_client.values import Pair, Write

def encode_get(table: bytes, key: bytes, linearizable: bool) -> bytes:
    """Return a RangeRequest for one key."""

def encode_gets(table: bytes, keys: Iterable[bytes], linearizable: bool) -> bytes:
    """Return a TxnRequest that reads keys."""

def encode_writes(table: bytes, writes: Iterable[Write]) -> bytes:
    """Return a TxnRequest that puts and deletes keys."""

def decode_pair(response: bytes) -> Pair | None:
    """Return the first pair of a RangeResponse. Raises Internal."""

def decode_revision(response: bytes) -> int:
    """Return the revision that a RangeResponse or TxnResponse has read, or 0. Raises Internal."""

def decode_pairs(response: bytes) -> list[Pair | None]:
    """Return the first pair of each read of a TxnResponse. Raises Internal."""
