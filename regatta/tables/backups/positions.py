"""Encodes the position at which a backup ends, and from which the next one continues.

A backup has an index and an opaque incarnation, which all clients store and send back. The latter
consists of the table's incarnation and a fingerprint. Versions before 0.9 wrote no fingerprint, so
their backups cannot be continued.
"""

import struct
from operator import xor

from regatta.base import limits
from regatta.base.errors import DataLoss, OutOfRange, Reason, Unavailable
from regatta.base.waiting import poll_until
from regatta.pb.maintenance_pb2 import BackupRequest
from regatta.pb.regatta_pb2 import HistoryChange
from regatta.storage import ReadSnapshot, TableState
from regatta.storage._history_reads import change_before, era_from
from regatta.tables.engine import Engine, Replica
from regatta.tables.history.continuation import IndexPosition
from regatta.tables.history.lineage import Fingerprint, fingerprint_of
from regatta.tables.history.log_reader import log_wait_s
from regatta.tables.history.revisions import is_logged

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


def undo_revision(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, request: BackupRequest
) -> int:
    """Return the revision before a swap, if an earlier backup has the table as it was then.

    Returns 0 if a key has changed between that backup and the swap, or the history cannot tell.
    """
    revision = request.earlier_revision
    if not revision or len(request.incarnation) != IDENTITY.size:
        return 0
    ended = era_from(snapshot, request.table, revision, or_detached=True)
    if ended is None:
        return 0
    era = ended.era
    if ended.cause == HistoryChange.TABLE_COPIED:  # `changed` is then the era's last revision
        try:
            changed, changed_ms = change_before(snapshot, ended.table_id, ended.last + 1)
        except DataLoss:
            return 0
        changed, changed_ms = max((changed, changed_ms), (era.floor, 0))
        era = era._replace(changed=changed, changed_ms=changed_ms)
    # The backup may be from another cluster, or from before a node went back to a copy.
    saved = Fingerprint(*IDENTITY.unpack(request.incarnation)[1:])
    own = fingerprint_of(replica, table._replace(era=era), 0)
    return ended.last if era.changed <= revision and own.change == saved.change else 0


async def own_incarnation(engine: Engine, table: TableState, incarnation: bytes) -> bytes:
    """Convert a table's incarnation to the incarnation of its backups, or back.

    A followed table has the same incarnation as in the leader cluster, but different log indexes.
    """
    if table.meta.upstream is None:
        return incarnation
    return bytes(map(xor, incarnation, await engine.cluster_id()))


async def wait_until_logged(replica: Replica, index: int) -> None:
    """Wait until an applied entry can be read, which a snapshot may delay. Raises Unavailable."""
    if not await poll_until(lambda: is_logged(replica, index), log_wait_s, limits.backup_timeout_s):
        raise Unavailable("this node's log is behind its table: retry", reason=Reason.STALE_NODE)
