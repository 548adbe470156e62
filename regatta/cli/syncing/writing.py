"""Writes the difference of a sync in one step: as a transaction, or else through a staged copy."""

from collections.abc import Iterable
from typing import NamedTuple

from regatta.base import limits
from regatta.cli.syncing.guards import Guard, guards_of
from regatta.cli.syncing.planning import Plan
from regatta_client import (
    Aborted,
    Condition,
    Delete,
    Difference,
    InvalidArgument,
    Put,
    RegattaError,
    ResourceExhausted,
    Table,
)

# The rest is for the table's name, and for the fields that a follower cluster adds.
txn_bytes_max = limits.request_bytes_max - 4 * limits.KIB
field_bytes_max = 5  # the tag and the length of a comparison or an operation


class Step(NamedTuple):
    """A difference that has been written."""

    revision: int
    previous_revision: int  # to which a rollback returns
    is_staged: bool = False
    drops_history: bool = False
    is_isolated: bool = True  # it would have failed after any other write to the selected keys


def write(table: Table, plan: Plan) -> Step:
    """Write a plan. Raises Aborted, and writes nothing, if the keys have changed meanwhile."""
    return transact(table, plan) or stage(table, plan)


def operation(difference: Difference) -> Put | Delete:
    """Return the write that removes a difference."""
    key, _, after = difference
    return Delete(key) if after is None else Put(key, after.value)


def transact(table: Table, plan: Plan) -> Step | None:
    """Write a plan with the strictest guard that fits. Return None if it is too large for any."""
    if plan.write_count >= limits.txn_operations_max or plan.written_bytes > txn_bytes_max:
        return None
    operations = [operation(one) for one in plan.differences()]
    for guard in guards_of(plan):
        if not fits(guard, operations):
            continue
        try:
            done = table.txn(when=guard.conditions, then=operations)
        except (InvalidArgument, ResourceExhausted) as error:
            if is_too_large(error):
                continue
            raise
        if not done.succeeded:
            raise Aborted("the keys have changed")
        return Step(done.revision, done.revision - 1, is_isolated=guard.is_complete)
    return None


def fits(guard: Guard, operations: list[Put | Delete]) -> bool:
    """Return whether a transaction is within the default limits. A node's may be lower."""
    return (
        len(guard.conditions) + len(operations) <= limits.txn_operations_max
        and encoded_size(guard.conditions) + encoded_size(operations) <= txn_bytes_max
    )


def encoded_size(parts: Iterable[Condition | Put | Delete]) -> int:
    """Return an upper bound for the bytes that these parts take in a request."""
    return sum(one.to_message().ByteSize() + field_bytes_max for one in parts)


def is_too_large(error: RegattaError) -> bool:
    """Return whether a node has rejected a transaction because of its size."""
    signs = "--txn.max-operations", "comparisons read more than", "transaction visits more than"
    return any(sign in error.text for sign in signs)


def stage(table: Table, plan: Plan) -> Step:
    """Write a plan to a hidden copy of the table, and switch to that."""
    raise RegattaError("the difference is too large for one transaction")


def may_be_mixed(table: Table, plan: Plan, step: Step) -> bool:
    """Return whether another client may have changed a selected key just before the step."""
    if step.is_isolated or step.previous_revision == plan.revision:
        return False
    if not plan.revision:
        return True
    try:
        others = table.diff(
            plan.revision, step.previous_revision, prefix=plan.scope.prefix, keys_only=True
        )
        return any(plan.selects(one.key) for one in others)
    except RegattaError:  # the history may be off
        return True
