"""Encodes the position at which a backup ends, and from which the next one continues.

A backup has an index and an opaque incarnation, which all clients store and send back. The latter
consists of the table's incarnation and a fingerprint. Versions before 0.9 wrote no fingerprint, so
their backups cannot be continued.
"""

import asyncio
import struct
from operator import xor

from regatta.base import limits
from regatta.base.errors import OutOfRange, Reason, Unavailable
from regatta.pb.maintenance_pb2 import BackupRequest
from regatta.storage import TableState
from regatta.tables.engine import Engine, Replica
from regatta.tables.history.continuation import IndexPosition
from regatta.tables.history.lineage import Fingerprint, fingerprint_of
from regatta.tables.history.log_reader import log_wait_s

IDENTITY = struct.Struct(">16s2I")


class Unverifiable(OutOfRange):
    """A backup has no fingerprint."""


async def end_of(engine: Engine, replica: Replica, table: TableState) -> tuple[int, bytes]:
    """Return the index and the incarnation of a backup that ends with the state *table*."""
    await wait_until_logged(replica, table.applied_index)
    fingerprint = fingerprint_of(replica, table, table.applied_index)
    incarnation = await own_incarnation(engine, table, table.incarnation)
    return table.local_revision, IDENTITY.pack(incarnation, *fingerprint)


async def position_in(
    engine: Engine, replica: Replica, table: TableState, request: BackupRequest
) -> IndexPosition:
    """Return the position after which an incremental backup begins. Raises OutOfRange."""
    if len(request.incarnation) != IDENTITY.size:
        raise Unverifiable("a version before 0.9 took the backup, so it cannot be verified")
    incarnation, *fingerprint = IDENTITY.unpack(request.incarnation)
    # If the offset has changed since, this is another index, which has another fingerprint.
    index = request.since_index - table.meta.revision_offset
    if index <= 0:
        raise OutOfRange("the table's revision was raised")
    await wait_until_logged(replica, min(index, table.applied_index))
    incarnation = await own_incarnation(engine, table, incarnation)
    return IndexPosition(incarnation, index, Fingerprint(*fingerprint))


async def own_incarnation(engine: Engine, table: TableState, incarnation: bytes) -> bytes:
    """Convert a table's incarnation to the incarnation of its backups, or back.

    A followed table has the same incarnation as in the leader cluster, but different log indexes.
    """
    if table.meta.upstream is None:
        return incarnation
    return bytes(map(xor, incarnation, await engine.cluster_id()))


async def wait_until_logged(replica: Replica, index: int) -> None:
    """Wait until the event loop's view of the log has an applied entry. Raises Unavailable."""
    try:
        async with asyncio.timeout(limits.backup_timeout_s):
            while replica.log.last_index() < index:
                await asyncio.sleep(log_wait_s)
    except TimeoutError:
        raise Unavailable(
            "this node's log is behind its table: retry", reason=Reason.STALE_NODE
        ) from None
