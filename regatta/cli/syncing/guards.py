"""Chooses the comparisons with which the transaction of a sync detects other writes."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple, final

from regatta.base.key_guards import RevisionCheck, complete_guard, no_later_write, same_revisions
from regatta.cli.syncing.planning import SyncPlan
from regatta_client import Condition, pb
from regatta_client.values import ZERO, behind

# A node counts a range as 1 ms of work, and rejects the writes of a table that has 2 s waiting.
ranges_max = 200


@final
class CheckCondition(Condition):
    """A check in the form that the client accepts."""

    check: RevisionCheck

    def to_message(self) -> pb.Compare:
        """Return the protobuf message."""
        return pb.Compare(**self.check.fields())


def condition_of(check: RevisionCheck) -> Condition:
    """Return the condition for a check."""
    condition = CheckCondition(check.key, "", None)
    condition.check = check
    return condition


class TxnGuard(NamedTuple):
    """The conditions of a transaction."""

    conditions: list[Condition]
    is_complete: bool  # they detect every change of a selected key


def guards_of(plan: SyncPlan) -> Iterator[TxnGuard]:
    """Yield the guards that a plan can have, the strictest first. The later ones are smaller."""
    for checks, is_complete in checks_of(plan):
        yield TxnGuard(list(map(condition_of, checks)), is_complete)


def checks_of(plan: SyncPlan) -> Iterator[tuple[list[RevisionCheck], bool]]:
    """Yield the checks of each guard, and whether they are complete."""
    if plan.revisions is not None:
        selected = {key: revision for key, revision in plan.revisions.items() if revision}
        others = [key for key in plan.revisions if key not in selected]
        if not plan.scope.deletes:
            keys = (plan.scope.prefix + path for path in plan.directory.paths)
            yield same_revisions({key: selected.get(key, 0) for key in keys}), True
        # Without --delete, other clients may create keys between those of the files all the time.
        if len(others) < (ranges_max if plan.scope.deletes else 1):
            ranges = list(ranges_without(plan.start, plan.end, others))
            if plan.scope.deletes and (checks := complete_guard(ranges, selected)) is not None:
                yield checks, True
            yield no_later_write(ranges, selected), not selected
    written = {
        difference.key: difference.before.mod_revision if difference.before else 0
        for difference in plan.differences()
    }
    yield same_revisions(written), False


def ranges_without(
    start: bytes, end: bytes, keys: Iterable[bytes]
) -> Iterator[tuple[bytes, bytes]]:
    """Yield the parts of a range that remain without some of its keys, which must be sorted."""
    for key in keys:
        if start < key:
            yield start, key
        if (start := behind(key)) in (end, ZERO):
            return
    yield start, end
