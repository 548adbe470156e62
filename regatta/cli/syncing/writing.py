"""Writes the difference of a sync in one step: as a transaction, or else through a staged copy."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import Reason
from regatta.cli.client.undo_guard import UndoGuard
from regatta.cli.exits import DENIED, CommandError
from regatta.cli.syncing.guards import TxnGuard, guards_of
from regatta.cli.syncing.planning import SyncPlan, catch_up
from regatta_client import (
    Aborted,
    Condition,
    Delete,
    Difference,
    InvalidArgument,
    NotFound,
    PermissionDenied,
    Put,
    RegattaError,
    ResourceExhausted,
    Table,
    pb,
)

# The rest is for the table's name, and for the fields that a follower cluster adds.
txn_bytes_max = limits.request_bytes_max - 4 * limits.KIB
field_bytes_max = 5  # the tag and the length of a comparison or an operation
CONFLICT = "another client has changed the keys"
# The reasons with which a node, or its leader cluster, rejects a method that it lacks.
UNSUPPORTED = Reason.UNKNOWN_METHOD, Reason.UPGRADE_REQUIRED, Reason.UNSUPPORTED_BY_LEADER


class SyncStep(NamedTuple):
    """A difference that has been written."""

    revision: int
    previous_revision: int  # to which a rollback returns
    is_staged: bool = False
    is_isolated: bool = True  # it would have failed after any other write to the selected keys
    is_split: bool = False  # it took several transactions


def write(table: Table, plan: SyncPlan, undo: UndoGuard) -> SyncStep:
    """Write a plan. Raises Aborted, and writes nothing, if the keys have changed meanwhile."""
    return transact(table, plan, undo) or stage(table, plan, undo)


def repair(table: Table, plan: SyncPlan, undo: UndoGuard) -> SyncStep:
    """Write a plan that continues a change. A staged copy would be a change of its own."""
    if step := transact(table, plan, undo):
        return step
    with denial_explained():  # the rollback of this many keys is staged
        check_writable(table)
    undo.protect(
        prefix=plan.scope.prefix, keys=[difference.key for difference in plan.differences()]
    )
    revisions = [revision for batch in batches(plan) for revision in write_batch(table, batch)]
    return SyncStep(revisions[-1], revisions[0] - 1, is_isolated=False, is_split=True)


def batches(plan: SyncPlan) -> Iterator[list[Put | Delete]]:
    """Split a plan into transactions. The deletes come first, to make room within a quota."""
    batch: list[Put | Delete] = []
    batch_bytes = 0
    for kind in Delete, Put:
        for step in map(operation, plan.differences()):
            if not isinstance(step, kind):
                continue
            size = encoded_size([step])
            if batch_bytes + size > txn_bytes_max or len(batch) == limits.txn_operations_max:
                yield batch
                batch, batch_bytes = [], 0
            batch.append(step)
            batch_bytes += size
    yield batch


def write_batch(table: Table, batch: list[Put | Delete]) -> list[int]:
    """Write a batch, in parts if the node's limits are lower, and return their revisions."""
    try:
        return [table.txn(then=batch).revision]
    except (InvalidArgument, ResourceExhausted) as error:
        if error.reason != Reason.TXN_TOO_LARGE or len(batch) == 1:
            raise
    half = len(batch) // 2
    return write_batch(table, batch[:half]) + write_batch(table, batch[half:])


def check_writable(table: Table, keys: Sequence[bytes] = ()) -> None:
    """Raise the error that a write of *keys*, or else a staged one, would get.

    Nodes of earlier versions check nothing.
    """
    request = pb.StagingCheckRequest(table=table.name, keys=keys)
    try:
        table._nodes.call(
            "/regatta.v1.Staging/Check", request, pb.StagingCheckResponse, is_read=True
        )
    except RegattaError as error:
        if error.reason not in UNSUPPORTED:
            raise


def operation(difference: Difference) -> Put | Delete:
    """Return the write that removes a difference."""
    key, _, after = difference
    return Delete(key) if after is None else Put(key, after.value)


def transact(table: Table, plan: SyncPlan, undo: UndoGuard) -> SyncStep | None:
    """Write a plan with the strictest guard that fits. Return None if it is too large for any."""
    if is_too_large(plan):
        return None
    operations = [operation(difference) for difference in plan.differences()]
    for guard in guards_of(plan):
        if not fits(guard, operations):
            continue
        undo.protect(
            prefix=plan.scope.prefix, keys=[difference.key for difference in plan.differences()]
        )
        try:
            done = table.txn(when=guard.conditions, then=operations)
        except (InvalidArgument, ResourceExhausted) as error:
            if error.reason == Reason.TXN_TOO_LARGE:
                continue
            raise
        if not done.succeeded:
            raise Aborted(CONFLICT)
        return SyncStep(done.revision, done.revision - 1, is_isolated=guard.is_complete)
    return None


def is_too_large(plan: SyncPlan) -> bool:
    """Return whether the writes of a plan exceed a transaction even without a guard."""
    return plan.write_count >= limits.txn_operations_max or plan.written_bytes > txn_bytes_max


def fits_transaction(plan: SyncPlan) -> bool:
    """Return whether a node with the default limits accepts a plan as one transaction."""
    if is_too_large(plan):
        return False
    operations = [operation(difference) for difference in plan.differences()]
    return any(fits(guard, operations) for guard in guards_of(plan))


def fits(guard: TxnGuard, operations: list[Put | Delete]) -> bool:
    """Return whether a transaction is within the default limits. A node's may be lower."""
    return (
        len(guard.conditions) + len(operations) <= limits.txn_operations_max
        and encoded_size(guard.conditions) + encoded_size(operations) <= txn_bytes_max
    )


def encoded_size(parts: Iterable[Condition | Put | Delete]) -> int:
    """Return an upper bound for the bytes that these parts take in a request."""
    return sum(part.to_message().ByteSize() + field_bytes_max for part in parts)


def stage(table: Table, plan: SyncPlan, undo: UndoGuard) -> SyncStep:
    """Write a plan to a staged copy of the table, and switch to that."""
    prefix = plan.scope.prefix
    try:
        with (
            denial_explained(),
            table.stage(copy=True, prefix=prefix, unchanged_since=plan.revision) as staging,
        ):
            staging.write(map(operation, plan.differences()))
            if not plan.revision:  # nothing was checked, and only later writes discard the copy
                check_is_still_empty(table, plan)
            done = undo.write(lambda required: staging.commit(force=True, require_undo=required))
    except Aborted:
        raise Aborted(f"{CONFLICT}, or is replacing the table") from None
    return SyncStep(done.revision, done.previous_revision, is_staged=True)


@contextmanager
def denial_explained() -> Iterator[None]:
    """Raise CommandError if the caller lacks the permissions for a large difference."""
    try:
        yield
    except PermissionDenied as error:
        raise CommandError(
            f"the difference is too large for one transaction, so it must be staged: {error.text}",
            "Sync fewer files at a time, or ask for read and write permission on the whole table.",
            exit_code=DENIED,
        ) from None


def check_is_still_empty(table: Table, plan: SyncPlan) -> None:
    """Raise Aborted if a table that was missing has a selected key by now."""
    with suppress(NotFound):  # the table is hidden until the commit, or until someone writes to it
        catch_up(table, plan.start)
        found = table.scan(prefix=plan.scope.prefix, keys_only=True, linearizable=True)
        if any(plan.selects(pair.key) for pair in found):
            raise Aborted(CONFLICT)


def may_be_mixed(table: Table, plan: SyncPlan, step: SyncStep) -> bool:
    """Return whether another client may have changed a selected key before or during the step."""
    if step.is_split:
        return True
    if step.is_isolated or step.previous_revision == plan.revision:
        return False
    if not plan.revision:
        return True
    try:
        others = table.diff(
            plan.revision, step.previous_revision, prefix=plan.scope.prefix, keys_only=True
        )
        return any(plan.selects(other.key) for other in others)
    except RegattaError:  # the history may be off
        return True
