"""Computes the writes of a rollback from this node's history."""

from collections.abc import AsyncIterator, Hashable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import Aborted, Reason
from regatta.pb.mvcc_pb2 import Command, Compare, StoredKeyValue
from regatta.pb.regatta_pb2 import RollbackResponse
from regatta.storage import ReadSnapshot
from regatta.storage._diff import DiffScan
from regatta.storage._history_reads import change_before, era_from, version_at
from regatta.storage.leases import lease_key
from regatta.tables.engine import Engine, readable
from regatta.tables.engine.client_changes import newest_change
from regatta.tables.history.change_pages import KeySelection
from regatta.tables.history.timeline import Moment, Timeline

DIFFERENCES_FIELD = RollbackResponse.DESCRIPTOR.fields_by_name["differences"].number
NO_TABLE = 0, 0  # no key has this table id
KEEP_TTL = -1  # as the expiry time of a put
# Upper bounds for the encoding of a transaction, and of the comparison and write of each key.
txn_overhead_bytes, key_overhead_bytes = limits.KIB, 32


class Writes(NamedTuple):
    """Some writes of a rollback, as the encoded field `batch` of two commands."""

    puts: bytes
    deletes: bytes  # they come first: a key may be deleted and created again
    summary: RollbackResponse  # their counts, and the differences that were listed
    changed: tuple[bytes, bytes] | None  # the first and the last key
    added_bytes: int

    @property
    def key_count(self) -> int:
        """The number of keys."""
        return change_count(self.summary)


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

    async def writes(self, listed_max: int = 0) -> AsyncIterator[Writes]:
        """Yield all writes in key order. Up to *listed_max* are also listed as differences."""
        key: bytes | None = self.keys.key
        while key is not None:
            writes, key = await self._page(key, listed_max)
            listed_max -= len(writes.summary.differences)
            yield writes

    def _scan(self, snapshot: ReadSnapshot, key: bytes, listed_max: int) -> DiffScan:
        timeline = Timeline(snapshot, self.name)
        now, earlier = (
            timeline.view(Moment(revision)) for revision in (self.revision, self.to_revision)
        )
        ended = era_from(snapshot, self.name, earlier.revision, or_detached=True)
        era = (ended or readable(timeline.table)).era
        _, changed_ms = change_before(snapshot, earlier.table_id, earlier.revision + 1)
        return DiffScan(
            *(snapshot, now[1:], earlier[1:], key, self.keys.range_end),
            number=DIFFERENCES_FIELD,
            listed_max=listed_max,
            changes_max=limits.staging_step_keys,
            now_ms=self.now_ms,
            after_ms=max(changed_ms, era.floor_ms),
        )

    async def _page(self, key: bytes, listed_max: int) -> tuple[Writes, bytes | None]:
        async with self.engine.reading(self.client) as reading:
            _, scan = await reading.begin(lambda view: (None, self._scan(view, key, listed_max)))
            listed, puts, deletes, rest = scan.take()
            changed = scan.changed_range()
        summary = RollbackResponse.FromString(listed)
        for difference in summary.differences:
            if 0 < difference.after.deadline_ms <= self.now_ms:
                difference.after.deadline_ms = difference.before.deadline_ms
        summary.created, summary.changed = scan.created, scan.changed
        summary.deleted, summary.expired, summary.locks = scan.deleted, scan.expired, scan.locks
        return Writes(puts, deletes, summary, changed, scan.added_bytes), rest

    async def check_unchanged(self, since: int) -> None:
        """Raise Aborted if a client has changed a selected key after the revision *since*."""
        if changed := await newest_change(self.engine, self.client, self.name, self.keys, since):
            raise keys_changed(f"in revision {changed}, after {since}")


def change_count(response: RollbackResponse) -> int:
    """Return the number of keys that a rollback writes or deletes."""
    return response.created + response.changed + response.deleted


def keys_changed(when: str = "during the rollback") -> Aborted:
    """Return the error for a rollback that other writes have overtaken."""
    return Aborted(
        f"the selected keys have changed {when}, and nothing was rolled back: review the rollback "
        "again, or stop the writers first",
        reason=Reason.CONFLICT,
    )


def fits_transaction(engine: Engine, name: bytes, keys: Sequence[bytes]) -> bool:
    """Return whether one transaction can return *keys* to their present state. Thread-safe."""
    size = txn_overhead_bytes
    with engine.snapshot() as snapshot:
        view = Timeline(snapshot, name).view()
        for key in keys:
            if 0 < len(key) <= limits.key_bytes_max:
                pair, _ = version_at(snapshot, view.table_id, key, view.revision, False)
                size += key_overhead_bytes + len(key) + len(pair or key)
            if size > limits.request_bytes_max:
                return False
    return len(keys) <= engine.txn_operations_max


def transaction(plan: RollbackPlan, all_writes: list[Writes], *, force: bool) -> Command:
    """Return the command that makes all writes, unless one of their keys has changed.

    Expiry, and with *force* any change, only fails it if a key could lose its TTL or its lease.
    """
    command = Command(table=plan.name, type=Command.TXN, time_ms=plan.now_ms)
    txn, leases = command.txn, set()
    for writes in all_writes:
        puts, deletes = (
            Command.FromString(encoded).batch for encoded in (writes.puts, writes.deletes)
        )
        for pair in (*puts, *deletes):
            if force and pair.deadline_ms != KEEP_TTL:
                continue
            txn.compare.add(
                key=pair.key,
                target=Compare.MOD_REVISION,
                result=Compare.EQUAL if pair.mod_revision else Compare.LESS,
                mod_revision=pair.mod_revision or plan.revision + 1,
            )
        for pair in deletes:
            txn.success.add().request_delete_range.key = pair.key
        for pair in puts:
            put = txn.success.add().request_put
            put.key, put.value, put.keep_ttl = pair.key, pair.value, pair.deadline_ms == KEEP_TTL
            put.ttl_ms = max(pair.deadline_ms - plan.now_ms, 0)
            if lease := StoredKeyValue.FromString(pair.SerializeToString()).lease:
                put.MergeFromString(StoredKeyValue(lease=lease).SerializeToString())  # same number
                leases.add(lease)
    command.has_leases = bool(leases)
    for lease in sorted(leases):
        txn.compare.add(key=lease_key(lease))  # it still exists
    return command
