"""Builds the comparisons with which a transaction detects writes since the keys were compared."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from regatta.cli.syncing.planning import Plan
from regatta_client import Condition, Key, pb
from regatta_client.values import ZERO, behind


class Guard(NamedTuple):
    """The conditions of a transaction."""

    conditions: list[Condition]
    is_complete: bool  # they detect every change of a selected key


class RangeCondition(Condition):
    """A comparison of the mod_revision of all keys in a range. That of an empty range is 0."""

    end, revision = b"", 0

    def to_message(self) -> pb.Compare:
        """Return the protobuf message."""
        return pb.Compare(
            result=self.how,
            key=self.key,
            range_end=self.end,
            target="MOD_REVISION",
            mod_revision=self.revision,
        )


def range_condition(start: bytes, end: bytes, how: str, revision: int) -> Condition:
    """Return a condition on the keys from *start* up to *end*."""
    condition = RangeCondition(start, how, None)
    condition.end, condition.revision = end, revision
    return condition


def guards_of(plan: Plan) -> Iterator[Guard]:
    """Yield the guards that a plan can have, the strictest first. The later ones are smaller."""
    if (revisions := plan.revisions) is not None:
        if plan.scope.deletes:
            yield Guard(list(whole_range(plan.start, plan.end, revisions)), is_complete=True)
        else:
            keys = (plan.scope.prefix + path for path in plan.directory.paths)
            conditions = [Key(key).mod_revision == (revisions.get(key) or 0) for key in keys]
            yield Guard(conditions, is_complete=True)
        if None not in revisions.values():  # other keys may be written all the time
            no_newer_key = range_condition(plan.start, plan.end, "LESS", plan.revision + 1)
            yield Guard([no_newer_key], is_complete=not revisions)  # it cannot see a delete
    conditions = [
        Key(one.key).mod_revision == (one.before.mod_revision if one.before else 0)
        for one in plan.differences()
    ]
    yield Guard(conditions, is_complete=False)


def whole_range(
    start: bytes, end: bytes, revisions: Mapping[bytes, int | None]
) -> Iterator[Condition]:
    """Yield conditions that a range is unchanged, except for its keys whose revision is None.

    Each condition covers at most one key, together with the gaps around it. It fails if that key
    is changed or deleted, or if another is created.
    """
    pending = None  # the revision of the key that the range from *start* has so far
    for key, revision in revisions.items():
        if (pending is not None or revision is None) and start < key:
            yield range_condition(start, key, "EQUAL", pending or 0)
            start = key
        pending = revision
        if revision is None and (start := behind(key)) in (end, ZERO):
            return
    yield range_condition(start, end, "EQUAL", pending or 0)
