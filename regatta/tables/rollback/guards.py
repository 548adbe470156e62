"""Makes the transaction of a rollback fail if any selected key is written just before it.

The transaction itself compares only the keys that it writes, and the history has only the writes
that this node has applied. Each guard covers the rest, but may also fail without a conflict.
"""

from collections.abc import AsyncIterator

from regatta.base import key_guards, limits
from regatta.pb.members_pb2 import REPLACEMENTS
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.regatta_pb2 import RollbackResponse
from regatta.storage import ReadSnapshot
from regatta.storage._diff import DiffScan
from regatta.tables.engine import readable
from regatta.tables.history.timeline import Moment, Timeline
from regatta.tables.rollback.planning import DIFFERENCES_FIELD, NO_TABLE, RollbackPlan


async def guarded(plan: RollbackPlan, command: bytes) -> AsyncIterator[bytes]:
    """Yield a transaction with each guard that is possible now, the strictest first.

    The last one has none: expiry, locks and writes to other keys must not keep a rollback from
    succeeding. A write that it misses is concurrent with the rollback, and stays in effect.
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
        # Such a command would discard a staged table. A later one begins with an entry.
        if snapshot.restoring(table.group) or not plan.engine.peers.all_have(REPLACEMENTS):
            return b""
    return Command(is_replacement=True, previous_revision=table.local_revision).SerializeToString()


async def with_all_keys_compared(plan: RollbackPlan, encoded: bytes) -> bytes:
    """Return a transaction that also compares all selected keys, or b"" if they do not fit."""
    if not plan.keys.range_end:  # the transaction compares the only key
        return encoded
    command, revisions = Command.FromString(encoded), await key_revisions(plan)
    ranges = [(plan.keys.key, plan.keys.range_end)]
    checks = key_guards.complete_guard(ranges, revisions, len(command.txn.compare) + 1)
    if checks is None:
        return b""
    for check in checks:
        command.txn.compare.add(**check.fields())
    return command.SerializeToString() if command.ByteSize() <= limits.request_bytes_max else b""


async def key_revisions(plan: RollbackPlan) -> dict[bytes, int]:
    """Return the mod_revision of each selected key, or of more keys than a guard can have."""
    revision, revisions = plan.engine.revision_of(plan.name)[0], dict[bytes, int]()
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

    while key is not None and len(revisions) <= key_guards.keys_max:
        async with plan.engine.reading(plan.client) as reading:
            _, scan = await reading.begin(start)
            listed, _, _, key = scan.take()
        for difference in RollbackResponse.FromString(listed).differences:
            revisions[difference.key] = difference.after.mod_revision
    return revisions
