"""Restores a table from a backup through the table's log, so that every replica restores it.

The position of its staged table counts the bytes of the records, so that any node can resume it.
Keys are staged with the expiry times of the backup; `shifting` moves these just before the swap.
The swap also raises the table's revision; see `restored_revisions`.
"""

import asyncio
import hashlib
import logging
from collections.abc import AsyncIterator

from regatta.base.errors import (
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    Reason,
    ResourceExhausted,
)
from regatta.base.printable import client_name, table_name
from regatta.base.threads import in_background
from regatta.pb.maintenance_pb2 import RestoreInfo, RestoreMessage, RestoreResponse
from regatta.pb.members_pb2 import ADDED_TTLS, KEY_SPACES
from regatta.pb.mvcc_pb2 import Command
from regatta.storage.revision_floors import is_short
from regatta.storage.table_meta import TableOptions
from regatta.tables.backups.backup_stream import RecordReader, Support
from regatta.tables.backups.lost_locks import held_locks, revoke_lost_locks
from regatta.tables.backups.restored_revisions import floor_for, raise_new_tables, supports_floors
from regatta.tables.backups.shifting import ExpiryShift, is_shift_position
from regatta.tables.engine import Engine, Replica
from regatta.tables.staging.options import drops_history, restore_options
from regatta.tables.staging.policy import Purpose
from regatta.tables.staging.records import id_bytes
from regatta.tables.staging.staged_table import StagedTable, cancel_any, discard_if_hidden

log = logging.getLogger("regatta.backups")


async def restore(
    engine: Engine, info: RestoreInfo, chunks: AsyncIterator[RestoreMessage], client: str
) -> RestoreResponse:
    """Replace a table with the backup in *chunks*. *client* is used for logging.

    Creates the table if it does not exist. Raises InvalidArgument for an invalid backup.
    """
    check(info)
    if info.dry_run:
        return await dry_run(engine, info)
    creates = not (info.asks or info.gives_up)
    try:
        group = await engine.tables.for_staging(
            info.table, creates=creates, is_explicit=True, client=client
        )
    except NotFound:
        if creates:
            raise
        return RestoreResponse()
    try:
        return await restore_into(engine, group, info, chunks, client)
    finally:
        if not info.asks:
            await discard_if_hidden(engine, info.table)


async def dry_run(engine: Engine, info: RestoreInfo) -> RestoreResponse:
    """Raise the error that would prevent the table's creation, or report what a restore drops."""
    name = info.table
    await engine.tables.look_up(name)
    engine.tables.check_creation(name, is_explicit=True)
    return RestoreResponse(drops_history=drops_history(engine, name, options_in(info)))


def options_in(info: RestoreInfo) -> TableOptions:
    """Return the options that the table had in the backup."""
    saved = info.options
    return TableOptions(saved.history_retention_ms, saved.quota_bytes, saved.quota_keys)


async def restore_into(
    engine: Engine,
    group: Replica,
    info: RestoreInfo,
    chunks: AsyncIterator[RestoreMessage],
    client: str,
) -> RestoreResponse:
    """Run a request on the table *group*."""
    if info.gives_up:
        await cancel_any(engine, group)
        return RestoreResponse()
    staged = StagedTable(engine, group, Purpose.RESTORE, stored_id_of(info))
    stored = await staged.stored()
    # An interrupted shift cannot resume: only its RPC knew which keys it moved, and how far.
    starts_over = is_shift_position(stored.position)
    position = 0 if starts_over else stored.position
    if info.asks:
        return RestoreResponse(position=position)
    if info.position > position:
        raise FailedPrecondition(
            f"position: the restore is at {position}: resume from there",
            reason=Reason.WRONG_POSITION,
        )
    has_floors = await supports_floors(engine)
    all_have = engine.peers.all_have
    support = Support(supports_ttl(engine), all_have(ADDED_TTLS), has_floors, all_have(KEY_SPACES))
    floor = floor_for(info)
    if position:  # the stream may lack the first record
        floor.resume(stored.revision_floor)
    records = RecordReader(info.position, position, support, floor)
    supports_options = await restore_options(staged, options_in(info))
    if starts_over:
        await staged.cancel()
    try:
        await stage(staged, records, chunks)
        records.check_end(info.end if info.HasField("end") else None)
        response = await finish(staged, info, records.revision_floor())
    except ResourceExhausted:  # free the disk space, also that of a table it was to displace
        await cancel_any(engine, group)
        raise
    except BaseException:
        if not info.id:  # it cannot resume, and would block other operations
            staged.abandon()
        raise
    response.supports_options = supports_options
    log.info("restored table %s for %s", table_name(info.table), client_name(client))
    if not is_short(response.index):
        log.warning(
            "table %s continues at revision %d, since it may have had such revisions before: "
            'clients in Lua print only 14 digits; see "Long revisions" in docs/upgrading.md',
            *(table_name(info.table), response.index),
        )
    if not has_floors:
        log.warning(
            "the revisions of table %s may be lower than before its backup, since some members run "
            "an older version or have never started: upgrade or start them, and restore it again",
            table_name(info.table),
        )
    return response


async def stage(
    staged: StagedTable, records: RecordReader, chunks: AsyncIterator[RestoreMessage]
) -> None:
    """Stage all records of a backup."""
    staged.position = records.position
    async for message in chunks:
        if message.WhichOneof("data") != "chunk":
            raise InvalidArgument("chunk expected")
        records.add(message.chunk.data)
        while steps := await in_background(records.take):
            await staged.append(steps)


async def finish(staged: StagedTable, info: RestoreInfo, floor: int) -> RestoreResponse:
    """Check the key count, and replace the table with the restored keys.

    The table's revisions continue above *floor*. So do those of tables created later, because the
    backup's cluster may have had tables that are not in the backup.
    """
    position, stored = staged.position, await staged.stored()
    if stored.position < position:
        raise staged.discarded()
    if info.HasField("key_count") and stored.key_count != info.key_count:
        await staged.cancel()
        raise InvalidArgument(
            f"the backup should have {info.key_count} keys, but has {stored.key_count}: "
            "the table was not changed"
        )
    floor = max(floor, stored.revision_floor)  # a request that resumes may lack the first record
    if floor:
        await raise_new_tables(staged.engine, floor)
    locks = await in_background(held_locks, staged)
    # A failed attempt may use up the shift's allowance, so it precedes each one.
    shift = ExpiryShift(staged, stored.key_count, info.taken_ms)
    revision = await staged.finish(Command(revision_floor=floor), shift.run)
    if locks is not None:
        await asyncio.shield(revoke_lost_locks(staged, locks, info.taken_ms))
    return RestoreResponse(position=position, index=revision, key_count=stored.key_count)


def stored_id_of(info: RestoreInfo) -> bytes:
    """Return the id under which a restore is stored; empty if it cannot be resumed.

    Older versions store the client's id, and stage expiry times that are already shifted. A
    different id keeps either version from resuming a restore that the other has started.
    """
    return info.id and hashlib.sha256(b"unshifted expiry times" + info.id).digest()[:id_bytes]


def supports_ttl(engine: Engine) -> bool:
    """Return whether all nodes support TTLs. Raises Unavailable if the time is not known yet."""
    try:
        engine.time_ms()
    except FailedPrecondition:
        return False
    return True


def check(info: RestoreInfo) -> None:
    """Raise InvalidArgument if the request is invalid."""
    if not info.table:
        raise InvalidArgument("table must be set")
    if len(info.id) not in (0, id_bytes):
        raise InvalidArgument(f"id must be {id_bytes} bytes, got {len(info.id)}")
    if info.dry_run and not info.asks:
        raise InvalidArgument("dry_run requires asks")
