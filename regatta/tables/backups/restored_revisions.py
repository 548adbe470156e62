"""Keeps the revisions of a restored table above all revisions issued by the backup's cluster.

The floor is derived from the clock (`regatta.storage.revision_floors`), so it normally needs
nothing from the backup. Only if a table's revision is ahead of the clock does its backup begin with
a record that states the revision.
"""

import asyncio
from contextlib import suppress

from regatta.pb.members_pb2 import REVISION_FLOORS
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import TableState
from regatta.storage.revision_floors import clock_revision
from regatta.tables.backups.retries import change_with_retries
from regatta.tables.engine import Engine, newest_revision

versions_wait_s = 10.0  # time allowed for the members of a new cluster to record their versions
poll_s = 0.05


def revision_record(table: TableState) -> bytes:
    """Return the record that states a table's revision, or b"" if the backup needs none."""
    revision, now_ms = newest_revision(table), clock_revision() // 1000
    if revision <= now_ms * 1000 + 1000:
        return b""
    record = Command(type=Command.DUMMY, revision_floor=revision, time_ms=now_ms)
    return record.ByteSize().to_bytes(8, "little") + record.SerializeToString()


def lead_in(record: bytes) -> int:
    """Return how far the revision in a record's command was ahead of the clock."""
    command = Command.FromString(record)
    return max(command.revision_floor - command.time_ms * 1000, 0)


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
    with suppress(TimeoutError):
        async with asyncio.timeout(versions_wait_s):
            while peers.reconciler is not None and not peers.all_have(REVISION_FLOORS):
                known = [one.features for one in peers.reconciler.members if one.features]
                if not all(features & REVISION_FLOORS for features in known):
                    break
                await asyncio.sleep(poll_s)
    return peers.all_have(REVISION_FLOORS)
