"""Compares a followed table with the leader cluster's, range by range, while both change.

The leader sends a digest of each record. A local record that was written before the leader's
revision must be among them. A record that is missing locally must be gone from the leader's next
response.
"""

import asyncio
import hashlib
import struct
from collections.abc import Awaitable, Callable

from regatta.base import limits
from regatta.base.errors import Aborted, Reason
from regatta.base.printable import table_name
from regatta.base.threads import in_background
from regatta.pb.following_pb2 import DigestsRequest, DigestsResponse, TablePosition
from regatta.pb.mvcc_pb2 import KeyValue
from regatta.replication.known_values import pairs_between
from regatta.replication.offers import Offers
from regatta.storage import ReadSnapshot, TableState
from regatta.tables.engine import Engine
from regatta.tables.history.continuation import WAS_REPLACED
from regatta.tables.history.key_ranges import NO_END
from regatta.tables.history.revisions import newest_revision

HEAD = struct.Struct("<QQI")  # a record's two revisions, and the size of its key
Ask = Callable[[DigestsRequest], Awaitable[DigestsResponse]]


def digest_of(pair: KeyValue) -> int:
    """Return the digest of a record, without its expiry time: a renewal keeps the revisions."""
    head = HEAD.pack(pair.create_revision, pair.mod_revision, len(pair.key))
    return int.from_bytes(hashlib.blake2b(head + pair.key + pair.value, digest_size=8).digest())


# At the leader.


async def digests(engine: Engine, offers: Offers, request: DigestsRequest) -> DigestsResponse:
    """Return the next digests once this node has the requested revision. Raises RegattaError."""
    position = request.position
    await engine.wait_for_revision(position.table, position.revision)
    snapshot = engine.snapshot()  # not closed here: a thread may outlast a cancellation
    offer = offers.require(snapshot, position.table)
    if offer.table.incarnation != position.incarnation:
        raise Aborted(WAS_REPLACED, reason=Reason.TABLE_REPLACED)
    response = await in_background(digests_after, snapshot, offer.table, request.last_key)
    response.revision = offer.revision
    return response


def digests_after(snapshot: ReadSnapshot, table: TableState, last_key: bytes) -> DigestsResponse:
    """Return the digests of the next records after *last_key*. Runs in a thread."""
    response, size = DigestsResponse(), 0
    pairs = pairs_between(snapshot, table, last_key + b"\0", NO_END)
    for count, pair in enumerate(pairs, 1):
        response.digests.append(digest_of(pair))
        size += len(pair.value)
        if count == limits.slice_pairs_max or size >= limits.follower_chunk_bytes:
            response.last_key = pair.key
            break
    return response


# At the follower.


async def compare(engine: Engine, ask: Ask, name: bytes, incarnation: bytes) -> str:
    """Return how a table differs from the leader's, or an empty string. Raises RegattaError."""
    request = DigestsRequest(position=TablePosition(table=name, incarnation=incarnation))
    while True:
        theirs = await ask(request)
        await engine.wait_for_revision(name, theirs.revision)
        snapshot = engine.snapshot()  # not closed here: a thread may outlast a cancellation
        table = snapshot.find(name)
        if table is None or table.incarnation != incarnation:
            raise Aborted(WAS_REPLACED, reason=Reason.TABLE_REPLACED)
        request.position.revision = newest_revision(table)
        extra, missing = await in_background(differences, snapshot, table, request.last_key, theirs)
        del snapshot
        if extra:
            return f"the key {table_name(extra[:100])} is different or missing at the leader"
        if missing and missing.intersection((await ask(request)).digests):
            return "the leader has keys that are missing here"
        if not theirs.last_key:
            return ""
        request.last_key = theirs.last_key
        await asyncio.sleep(limits.follower_compare_pause_s)


def differences(
    snapshot: ReadSnapshot, table: TableState, after: bytes, theirs: DigestsResponse
) -> tuple[bytes, set[int]]:
    """Return a local key that the leader did not report, and the digests that *table* lacks."""
    missing = set(theirs.digests)
    range_end = theirs.last_key + b"\0" if theirs.last_key else NO_END
    for pair in pairs_between(snapshot, table, after + b"\0", range_end):
        if pair.mod_revision <= theirs.revision:
            if (digest := digest_of(pair)) not in missing:
                return pair.key, missing
            missing.remove(digest)
    return b"", missing
