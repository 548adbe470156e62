"""Omits from a full copy the values that the follower already has, and restores them there.

Both ends run in threads.
"""

import zlib
from collections.abc import Iterator

from regatta.base import limits
from regatta.pb.following_pb2 import CopyResponse
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import RangeRequest
from regatta.storage import ReadSnapshot, TableState
from regatta.tables.history import pairs_from

PAIRS_FIELD = Command.DESCRIPTOR.fields_by_name["batch"].number


def leave_out(chunk: CopyResponse, revision: int) -> None:
    """Remove the values written up to *revision* from the records of a chunk."""
    pairs, checksum = Command.FromString(chunk.pairs), 0
    for pair in pairs.batch:
        if pair.mod_revision <= revision:
            checksum = zlib.crc32(pair.value, checksum)
            pair.value = b""
    chunk.pairs, chunk.known_revision = pairs.SerializeToString(), revision
    chunk.known_checksum = checksum


def put_back(chunk: CopyResponse, snapshot: ReadSnapshot, table: TableState) -> bool:
    """Restore the values omitted from a chunk; return False if *table* has different ones."""
    pairs, checksum = Command.FromString(chunk.pairs), 0
    lacking = {pair.key: pair for pair in pairs.batch if pair.mod_revision <= chunk.known_revision}
    if not lacking:
        return True
    for own in pairs_between(snapshot, table, min(lacking), max(lacking) + b"\0"):
        pair = lacking.get(own.key)
        if pair is not None and pair.mod_revision == own.mod_revision:
            pair.value = value = own.value
            checksum = zlib.crc32(value, checksum)
            del lacking[own.key]
    chunk.pairs = pairs.SerializeToString()
    return not lacking and checksum == chunk.known_checksum


def pairs_between(
    snapshot: ReadSnapshot, table: TableState, key: bytes, range_end: bytes
) -> Iterator[KeyValue]:
    """Yield the records of a range."""
    query = RangeRequest(key=key, range_end=range_end, limit=limits.slice_pairs_max)
    has_more = True
    while has_more:
        encoded, has_more = pairs_from(snapshot, table, query, PAIRS_FIELD)
        pairs = Command.FromString(encoded).batch
        yield from pairs
        if has_more:
            query.key = pairs[-1].key + b"\0"
