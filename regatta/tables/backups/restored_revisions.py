"""Keeps the revisions of a restored table above all revisions issued by the backup's cluster.

The floor is derived from a clock (`regatta.storage.revision_floors`). Each file of a backup begins
with a record that states the highest revision, which selects that clock. A backup without one may
have been restored by version 0.8 before, and so needs the long clock.
"""

from regatta.base.waiting import poll_until
from regatta.pb.maintenance_pb2 import RestoreInfo
from regatta.pb.members_pb2 import REVISION_FLOORS, SHORT_REVISIONS
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import TableState
from regatta.storage.revision_floors import (
    LONG_CLOCK,
    SHORT_CLOCK,
    MigrationFloor,
    RestoreFloor,
    is_short,
    now_ms,
)
from regatta.tables.backups.retries import change_with_retries
from regatta.tables.engine import Engine, newest_revision

versions_wait_s = 10.0  # time allowed for the members of a new cluster to record their versions
poll_s = 0.05


def highest_revision(engine: Engine, table: TableState) -> int:
    """Return the highest revision of a table, even if it is deleted and created again.

    Returns 0 if an older member may give the table long revisions, unless it has them already.
    """
    with engine.snapshot() as snapshot:
        revision = max(newest_revision(table), snapshot.counters()[1], 1)
    return revision if engine.peers.all_have(SHORT_REVISIONS) or not is_short(revision) else 0


def revision_record(revision: int) -> bytes:
    """Return the record that states the highest revision at this moment.

    Unless that is ahead of its clock, backups of the same state have the same record.
    """
    reached_ms = (SHORT_CLOCK if is_short(revision) else LONG_CLOCK).time_of(revision)
    record = Command(type=Command.DUMMY, revision_floor=revision, time_ms=min(reached_ms, now_ms()))
    return record.ByteSize().to_bytes(8, "little") + record.SerializeToString()


def floor_for(info: RestoreInfo) -> RestoreFloor:
    """Return the floor of a restore, as far as its first message determines it."""
    if info.source_revision:
        return MigrationFloor(info.source_revision)
    floor = RestoreFloor(info.taken_ms, info.revision_lead)
    if info.highest_revision:
        floor.note(info.highest_revision, info.highest_ms)
    return floor


async def raise_new_tables(engine: Engine, floor: int) -> None:
    """Make the revisions of all tables created from now on start above *floor*.

    All members must support revision floors. Raises Unavailable if the catalogue has no leader
    within `restore_timeout_s`.
    """
    command = Command(type=Command.RAISE_REVISION, revision_floor=floor)
    await change_with_retries(engine, engine.tables.catalogue, command)


async def supports_floors(engine: Engine) -> bool:
    """Return whether all members can raise revisions in a restore."""
    peers = engine.peers

    def is_decided() -> bool:
        if peers.reconciler is None or peers.all_have(REVISION_FLOORS):
            return True
        known = [member.features for member in peers.reconciler.members if member.features]
        return not all(features & REVISION_FLOORS for features in known)

    await poll_until(is_decided, poll_s, versions_wait_s)
    return peers.all_have(REVISION_FLOORS)
