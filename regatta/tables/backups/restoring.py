"""Restores a table from a backup through the table's log, so that every replica restores it.

The restored keys are staged next to the table, which stays readable and writable. The last entry
swaps them in, at the same index on all nodes. Each command names the position that it follows, so
it can safely be proposed twice, by several nodes, or after an interruption.

Keys are staged with the expiry times of the backup; `shifting` moves these just before the swap.
The swap also raises the table's revision; see `restored_revisions`.
"""

import asyncio
import hashlib
import logging
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable

from regatta.base import clock, limits
from regatta.base.errors import (
    Aborted,
    FailedPrecondition,
    InvalidArgument,
    Reason,
    RegattaError,
    ResourceExhausted,
    Unavailable,
)
from regatta.base.printable import client_name, table_name
from regatta.pb.maintenance_pb2 import RestoreInfo, RestoreMessage, RestoreResponse
from regatta.pb.members_pb2 import ADDED_TTLS, KEY_SPACES
from regatta.pb.mvcc_pb2 import Command
from regatta.storage._read_snapshot import RestoreState
from regatta.tables.backups.backup_stream import RecordReader, RestoreStep, Support
from regatta.tables.backups.restored_options import restore_options
from regatta.tables.backups.restored_revisions import raise_new_tables, supports_floors
from regatta.tables.backups.shifting import SUPERSEDED, ExpiryShift, is_shift_position
from regatta.tables.engine import Engine, Replica

log = logging.getLogger("regatta.backups")

id_bytes = 16
retry_s = 0.1


async def restore(
    engine: Engine, info: RestoreInfo, chunks: AsyncIterator[RestoreMessage], client: str
) -> RestoreResponse:
    """Replace a table with the backup in *chunks*. *client* is used for logging.

    Creates the table if it does not exist. Raises InvalidArgument for an invalid backup.
    """
    check(info)
    if (info.asks or info.gives_up) and not engine.tables.has(info.table):
        return RestoreResponse()
    group = await engine.tables.for_restore(info.table, client)
    table_restore = TableRestore(engine, group, with_stored_id(info))
    if info.gives_up:
        await table_restore.cancel()
        return RestoreResponse()
    stored = (await table_restore.state()).position
    # An interrupted shift cannot resume: only its RPC knew which keys it moved, and how far.
    starts_over = is_shift_position(stored)
    position = 0 if starts_over else stored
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
    records = RecordReader(
        table_restore.id, info.position, position, support, info.taken_ms, info.revision_lead
    )
    supports_options = await restore_options(engine, group, info)
    if starts_over:
        await table_restore.cancel()
    async for message in chunks:
        if message.WhichOneof("data") != "chunk":
            raise InvalidArgument("chunk expected")
        records.add(message.chunk.data)
        while parts := await asyncio.to_thread(records.take):
            await table_restore.add(parts)
    records.check_end(info.end if info.HasField("end") else None)
    answer = await table_restore.finish(records.position, records.revision_floor())
    answer.supports_options = supports_options
    log.info("restored table %s for %s", table_name(info.table), client_name(client))
    if not has_floors:
        log.warning(
            "the revisions of table %s may be lower than before its backup, since some members run "
            "an older version or have never started: upgrade or start them, and restore it again",
            table_name(info.table),
        )
    return answer


def with_stored_id(info: RestoreInfo) -> RestoreInfo:
    """Return *info* with the id under which the restore is stored.

    Older versions store the client's id, and stage expiry times that are already shifted. A
    different id keeps either version from resuming a restore that the other has started.
    """
    stored = RestoreInfo()
    stored.CopyFrom(info)
    if info.id:
        stored.id = hashlib.sha256(b"unshifted expiry times" + info.id).digest()[:id_bytes]
    return stored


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


class TableRestore:
    """Proposes the commands of one table restore."""

    def __init__(self, engine: Engine, group: Replica, info: RestoreInfo) -> None:
        self.id = info.id or secrets.token_bytes(id_bytes)
        self._engine = engine
        self._group = group
        self._info = info

    async def state(self) -> RestoreState:
        """Return the progress of the restore. Raises Unavailable if the table has no leader."""
        try:
            async with asyncio.timeout(limits.restore_timeout_s):
                await self._engine.catch_up(self._info.table)
        except TimeoutError:
            raise Unavailable("the table has no leader", reason=Reason.NO_LEADER) from None
        with self._engine.snapshot() as snapshot:
            found = snapshot.restoring(self._group.id)
        return found if found and found.id == self.id else RestoreState(self.id, 0, 0)

    async def add(self, parts: list[RestoreStep]) -> None:
        """Apply *parts* on every replica."""
        await self._propose_until_applied(parts, self._find_unapplied)

    async def _find_unapplied(self, parts: list[RestoreStep]) -> list[RestoreStep]:
        position = (await self.state()).position
        if position < parts[0].previous:
            raise FailedPrecondition(SUPERSEDED, reason=Reason.STAGING_DISCARDED)
        return [part for part in parts if part.next > position]

    async def _add_shift(self, parts: list[RestoreStep]) -> None:
        await self._propose_until_applied(parts, self._find_unapplied_shift)

    async def _find_unapplied_shift(self, parts: list[RestoreStep]) -> list[RestoreStep]:
        # Unlike records, steps from another RPC are not interchangeable: its shift is different.
        positions = [parts[0].previous, *(part.next for part in parts)]
        position = (await self.state()).position
        if position not in positions:
            raise FailedPrecondition(SUPERSEDED, reason=Reason.STAGING_DISCARDED)
        return parts[positions.index(position) :]

    async def finish(self, position: int, floor: int) -> RestoreResponse:
        """Check the key count, and replace the table with the restored keys.

        The table's revisions continue above *floor*. So do those of tables created later, because
        the backup's cluster may have had tables that are not in the backup.
        """
        key_count, expected = (await self.state()).key_count, self._info.key_count
        if self._info.HasField("key_count") and key_count != expected:
            await self.cancel()
            raise InvalidArgument(
                f"the backup should have {expected} keys, but has {key_count}: "
                "the table was not changed"
            )
        if floor:
            await raise_new_tables(self._engine, floor)
        incarnation = secrets.token_bytes(id_bytes)
        staged = RestoreState(self.id, position, key_count)
        shift = ExpiryShift(self._engine, self._group, staged, self._info.taken_ms, self._add_shift)

        async def prepare_swap() -> list[RestoreStep]:
            end = await shift.run()
            replacement = Command.Restore(
                id=self.id, previous=end, next=end, incarnation=incarnation
            )
            last = Command(type=Command.FINISH_RESTORE, restore=replacement, revision_floor=floor)
            return [RestoreStep(end, end, self._engine.encode(last))]

        async def is_swapped() -> bool:
            await self.state()
            with self._engine.snapshot() as snapshot:
                table = snapshot.find(self._info.table)
            return table is not None and table.incarnation == incarnation

        async def unapplied(_: list[RestoreStep]) -> list[RestoreStep]:
            try:  # the failed attempt may have used up the allowance
                return [] if await is_swapped() else await prepare_swap()
            except FailedPrecondition:
                if await is_swapped():  # that attempt was applied after all
                    return []
                raise

        await self._propose_until_applied(await prepare_swap(), unapplied)
        with self._engine.snapshot() as snapshot:
            table = snapshot.find(self._info.table)
        revision = table.local_revision if table else 0
        return RestoreResponse(position=position, index=revision, key_count=key_count)

    async def cancel(self) -> None:
        """Cancel any unfinished restore of the table, and delete its staged keys."""
        await self._engine.change(self._group, Command(type=Command.CANCEL_RESTORE))

    async def _propose_until_applied(
        self,
        parts: list[RestoreStep],
        find_left: Callable[[list[RestoreStep]], Awaitable[list[RestoreStep]]],
    ) -> None:
        """Propose *parts*, and retry those that *find_left* reports as not applied yet.

        Raises the last error after `restore_timeout_s` without progress.
        """
        progress_s = clock.monotonic()
        while (error := await self._propose(parts)) is not None:
            if isinstance(error, ResourceExhausted):  # free the disk space of the staged keys
                await self.cancel()
            if not isinstance(error, Unavailable | Aborted):
                raise error
            await asyncio.sleep(retry_s)
            left = await find_left(parts)
            if not left:
                return
            if left != parts:
                progress_s = clock.monotonic()
            elif clock.monotonic() - progress_s > limits.restore_timeout_s:
                raise error
            parts = left

    async def _propose(self, parts: list[RestoreStep]) -> RegattaError | None:
        """Propose *parts*, wait for their results, and return the first error."""
        waiting, refused = [], None
        try:
            for part in parts:
                applied = self._engine.propose(self._group, part.command, adds_data=True)
                waiting.append(applied)
        except RegattaError as error:
            refused = error
        try:
            async with asyncio.timeout(limits.restore_timeout_s):
                outcomes = await asyncio.gather(*waiting, return_exceptions=True)
        except TimeoutError:
            return Unavailable("the table has no leader", reason=Reason.NO_LEADER)
        errors = [outcome for outcome in outcomes if isinstance(outcome, RegattaError)]
        return errors[0] if errors else refused
