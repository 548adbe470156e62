"""Makes the transaction of a rollback fail if any selected key is written just before it.

The transaction itself compares only the keys that it writes, and the history has only the writes
that this node has applied. Each guard covers the rest, but may also fail without a conflict.
"""

from collections.abc import AsyncIterator

from regatta.base import limits
from regatta.pb.members_pb2 import REPLACEMENTS
from regatta.pb.mvcc_pb2 import Command, Compare
from regatta.pb.regatta_pb2 import RollbackResponse
from regatta.storage import ReadSnapshot
from regatta.storage._diff import DiffScan
from regatta.tables.engine import readable
from regatta.tables.history.timeline import Moment, Timeline
from regatta.tables.rollback.planning import (
    DIFFERENCES_FIELD,
    NO_TABLE,
    RollbackPlan,
    key_overhead_bytes,
)


async def guarded(plan: RollbackPlan, command: bytes) -> AsyncIterator[bytes]:
    """Yield a transaction with each guard that is possible now, the strictest first.

    The last one has none: expiry and locks must not keep a rollback from succeeding.
    """
    for _ in range(limits.rollback_guard_attempts_max):
        if fields := no_entry_between(plan):
            yield command + fields
        if compared := await with_all_keys_compared(plan, command):
            yield compared
    yield command


def no_entry_between(plan: RollbackPlan) -> bytes:
    """Return the fields with which a command must directly follow the table's newest entry."""
    with plan.engine.snapshot() as snapshot:
        table = readable(snapshot.find(plan.name))
        # Such a command would discard a staged table.
        if snapshot.restoring(table.group) or not plan.engine.peers.all_have(REPLACEMENTS):
            return b""
    return Command(is_replacement=True, previous_revision=table.local_revision).SerializeToString()


async def with_all_keys_compared(plan: RollbackPlan, encoded: bytes) -> bytes:
    """Return a transaction that also compares all selected keys, or b"" if they do not fit."""
    command, revision = Command.FromString(encoded), plan.engine.revision_of(plan.name)[0]
    comparisons = command.txn.compare
    comparisons.add(
        key=plan.keys.key,
        range_end=plan.keys.range_end,
        target=Compare.MOD_REVISION,
        result=Compare.LESS,
        mod_revision=revision + 1,
    )
    # The range misses deletes, so each key is read a second time.
    keys_left = (limits.txn_compare_pairs_max - len(comparisons)) // 2
    bytes_left = limits.request_bytes_max - command.ByteSize()
    async for key, modified in key_revisions(plan, revision):
        keys_left, bytes_left = keys_left - 1, bytes_left - len(key) - key_overhead_bytes
        if min(keys_left, bytes_left) < 0:
            break
        comparisons.add(key=key, target=Compare.MOD_REVISION, mod_revision=modified)
    return command.SerializeToString() if min(keys_left, bytes_left) >= 0 else b""


async def key_revisions(plan: RollbackPlan, revision: int) -> AsyncIterator[tuple[bytes, int]]:
    """Yield the selected keys at a revision, each with its mod_revision."""
    key: bytes | None = plan.keys.key

    def start(snapshot: ReadSnapshot) -> tuple[None, DiffScan]:
        view = Timeline(snapshot, plan.name).view(Moment(revision))
        return None, DiffScan(
            *(snapshot, NO_TABLE, view[1:], key or b"", plan.keys.range_end),
            number=DIFFERENCES_FIELD,
            listed_max=limits.slice_pairs_max,
            changes_max=limits.slice_pairs_max,
            keys_only=True,
        )

    while key is not None:
        async with plan.engine.reading(plan.client) as reading:
            _, scan = await reading.begin(start)
            listed, _, _, key = scan.take()
        for one in RollbackResponse.FromString(listed).differences:
            yield one.key, one.after.mod_revision
