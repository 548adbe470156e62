"""Computes the writes of a rollback from this node's history."""

import asyncio
from collections.abc import AsyncIterator, Hashable
from dataclasses import dataclass
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import Aborted, Reason
from regatta.pb.mvcc_pb2 import Command, Compare, StoredKeyValue
from regatta.pb.regatta_pb2 import RollbackResponse
from regatta.storage import ReadSnapshot
from regatta.storage._diff import DiffScan
from regatta.storage.leases import lease_key
from regatta.tables.engine import Engine
from regatta.tables.engine.client_changes import newest_change
from regatta.tables.history.change_pages import KeySelection
from regatta.tables.history.timeline import Moment, Timeline

DIFFERENCES_FIELD = RollbackResponse.DESCRIPTOR.fields_by_name["differences"].number
KEEP_TTL = -1  # as the expiry time of a put


class Writes(NamedTuple):
    """Some writes of a rollback, as the encoded field `batch` of two commands."""

    puts: bytes
    deletes: bytes  # they come first: a key may be deleted and created again
    summary: RollbackResponse  # their counts, and the differences that were listed


@dataclass(frozen=True, slots=True)
class RollbackPlan:
    """Leads the selected keys from their state at one revision to that at an earlier one."""

    engine: Engine
    client: Hashable  # whose share of the read snapshots is used
    name: bytes
    keys: KeySelection
    revision: int
    to_revision: int
    now_ms: int
    step_keys: int  # compared or written at once

    async def writes(self, listed_max: int = 0) -> AsyncIterator[Writes]:
        """Yield all writes in key order. Up to *listed_max* are also listed as differences."""
        key: bytes | None = self.keys.key
        while key is not None:
            writes, key = await self._page(key, listed_max)
            listed_max -= len(writes.summary.differences)
            yield writes
            if key is not None:
                await asyncio.sleep(limits.rollback_pause_s)

    async def _page(self, key: bytes, listed_max: int) -> tuple[Writes, bytes | None]:
        def start(snapshot: ReadSnapshot) -> tuple[None, DiffScan]:
            timeline = Timeline(snapshot, self.name)
            now, earlier = (timeline.view(Moment(one)) for one in (self.revision, self.to_revision))
            return None, DiffScan(
                *(snapshot, now[1:], earlier[1:], key, self.keys.range_end),
                number=DIFFERENCES_FIELD,
                listed_max=listed_max,
                changes_max=self.step_keys,
                now_ms=self.now_ms,
            )

        async with self.engine.reading(self.client) as reading:
            _, scan = await reading.begin(start)
            listed, puts, deletes, rest = scan.take()
        summary = RollbackResponse.FromString(listed)
        for one in summary.differences:
            if 0 < one.after.deadline_ms <= self.now_ms:
                one.after.deadline_ms = one.before.deadline_ms
        summary.created, summary.changed = scan.created, scan.changed
        summary.deleted, summary.expired = scan.deleted, scan.expired
        return Writes(puts, deletes, summary), rest

    async def check_unchanged(self, since: int) -> None:
        """Raise Aborted if a selected key has changed after the revision *since*."""
        if changed := await newest_change(self.engine, self.client, self.name, self.keys, since):
            raise keys_changed(f"in revision {changed}, after {since}")


def keys_changed(when: str = "during the rollback") -> Aborted:
    """Return the error for a rollback that other writes have overtaken."""
    return Aborted(
        f"the selected keys have changed {when}, and nothing was rolled back: review the rollback "
        "again, or stop the writers first",
        reason=Reason.CONFLICT,
    )


def transaction(name: bytes, all_writes: list[Writes], now_ms: int) -> Command:
    """Return the command that makes all writes, unless one of their keys has changed."""
    command = Command(table=name, type=Command.TXN, time_ms=now_ms)
    txn, leases = command.txn, set()
    for writes in all_writes:
        puts, deletes = (Command.FromString(one).batch for one in (writes.puts, writes.deletes))
        for pair in (*puts, *deletes):
            txn.compare.add(
                key=pair.key, target=Compare.MOD_REVISION, mod_revision=pair.mod_revision
            )
        for pair in deletes:
            txn.success.add().request_delete_range.key = pair.key
        for pair in puts:
            put = txn.success.add().request_put
            put.key, put.value, put.keep_ttl = pair.key, pair.value, pair.deadline_ms == KEEP_TTL
            put.ttl_ms = max(pair.deadline_ms - now_ms, 0)
            if lease := StoredKeyValue.FromString(pair.SerializeToString()).lease:
                put.MergeFromString(StoredKeyValue(lease=lease).SerializeToString())  # same number
                leases.add(lease)
    command.has_leases = bool(leases)
    for lease in sorted(leases):
        txn.compare.add(key=lease_key(lease))  # it still exists
    return command
