"""Builds the comparisons with which a transaction detects writes since the keys were compared."""

from collections.abc import Iterable, Iterator
from typing import NamedTuple, final

from regatta.base import limits
from regatta.cli.syncing.planning import SyncPlan
from regatta_client import Condition, Key, pb
from regatta_client.values import ZERO, behind

# A node counts a range as 1 ms of work, and rejects the writes of a table that has 2 s waiting.
ranges_max = 200


class TxnGuard(NamedTuple):
    """The conditions of a transaction."""

    conditions: list[Condition]
    is_complete: bool  # they detect every change of a selected key


@final
class NoNewerKey(Condition):
    """The condition that no key of a range was written after a revision. It misses deletes."""

    end, revision = b"", 0

    def to_message(self) -> pb.Compare:
        """Return the protobuf message."""
        return pb.Compare(
            result=self.how,
            key=self.key,
            range_end=self.end,
            target="MOD_REVISION",
            mod_revision=self.revision + 1,
        )


def no_newer_key(start: bytes, end: bytes, revision: int) -> Condition:
    """Return the condition for the keys from *start* up to *end*."""
    condition = NoNewerKey(start, "LESS", None)
    condition.end, condition.revision = end, revision
    return condition


def guards_of(plan: SyncPlan) -> Iterator[TxnGuard]:
    """Yield the guards that a plan can have, the strictest first. The later ones are smaller."""
    if (revisions := plan.revisions) is not None:
        others = [key for key, revision in revisions.items() if revision is None]
        if not plan.scope.deletes:
            keys = (plan.scope.prefix + path for path in plan.directory.paths)
            conditions = [Key(key).mod_revision == (revisions.get(key) or 0) for key in keys]
            yield TxnGuard(conditions, is_complete=True)
        # Without --delete, other clients may create keys between those of the files all the time.
        if len(others) < (ranges_max if plan.scope.deletes else 1):
            gaps = ranges_without(plan.start, plan.end, others)
            ranges = [no_newer_key(start, end, plan.revision) for start, end in gaps]
            # Not only their existence: a restore can give keys older revisions.
            unchanged = [Key(key).mod_revision == one for key, one in revisions.items() if one]
            if plan.scope.deletes and 2 * len(unchanged) <= limits.txn_compare_pairs_max:
                yield TxnGuard([*ranges, *unchanged], is_complete=True)
            yield TxnGuard(ranges, is_complete=not unchanged)
    conditions = [
        Key(one.key).mod_revision == (one.before.mod_revision if one.before else 0)
        for one in plan.differences()
    ]
    yield TxnGuard(conditions, is_complete=False)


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
