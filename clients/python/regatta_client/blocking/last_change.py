# Generated from aio/last_change.py by `make python-client`. Do not edit.
"""Finds the last change at a node of an earlier version, which does not group revisions."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Protocol

from regatta_client.blocking.change_list import ChangeList
from regatta_client.errors import FailedPrecondition, PermissionDenied
from regatta_client.history import HistoryChange
from regatta_client.reasons import Outcome, Reason

step_keys_min = 1000  # in each revision of a load or a range write, but for the last
# The longest time between two such revisions.
PAUSES_MS = {"put": 1000, "delete": 10_000, "ttl-added": 10_000}


class Listable(Protocol):
    """The part of a table that this module uses."""

    def history(self, *arguments: Any, **named: Any) -> ChangeList:
        """Iterate over changes, newest first."""
        ...


def before_last_change(table: Listable, keys: dict[str, Any]) -> int:
    """Return the revision before the last write to the keys, which select as in history().

    Raises FailedPrecondition if there is none, or if it may be the end of a longer change.
    """
    last = first = last_write(table, keys, None)
    if last is None or first is None:
        raise FailedPrecondition(
            "the history has no change to undo",
            reason=Reason.NO_CHANGE_TO_UNDO,
            outcome=Outcome.NOT_APPLIED,
        )
    while earlier := last_write(table, keys, first.revision - 1):
        if not may_continue(table, keys, earlier, first):
            break
        first = earlier
    if first is last:
        return last.revision - 1
    raise FailedPrecondition(
        f"this version of the server does not record whether revisions {first.revision} to "
        f"{last.revision} are one change. Nothing was rolled back: use --to={first.revision - 1} "
        f"to undo all of them, or --to={last.revision - 1} to undo the last",
        reason=Reason.CHANGE_NOT_UNDOABLE,
        outcome=Outcome.NOT_APPLIED,
        metadata={"to_revision": str(first.revision - 1)},
    )


def last_write(table: Listable, keys: dict[str, Any], until: int | None) -> HistoryChange | None:
    """Return the last change up to a revision, other than an expiry."""
    for change in table.history(**keys, until=until, keys_only=True):
        if change.kind != "expire":
            return change
    return None


def may_continue(
    table: Listable, keys: dict[str, Any], earlier: HistoryChange, later: HistoryChange
) -> bool:
    """Return whether two revisions look like steps of one load or range write."""
    if (earlier.kind, earlier.author) != (later.kind, later.author) or earlier.key == later.key:
        return False
    if later.time_ms - earlier.time_ms > PAUSES_MS.get(later.kind, -1):
        return False
    count = key_count(table, keys, earlier.revision)
    if later.kind == "put":  # the transactions of a load commit in any order
        fewer, more = sorted((count, key_count(table, keys, later.revision)))
        return fewer > 1 and more == step_keys_min
    return count == step_keys_min and earlier.key < later.key


def key_count(table: Listable, keys: dict[str, Any], revision: int) -> int:
    """Count up to `step_keys_min` changes of a revision, in the whole table if that is allowed."""
    bounds = {"since": revision - 1, "until": revision, "limit": step_keys_min, "keys_only": True}
    with suppress(PermissionDenied):
        return len([change for change in table.history(**bounds)])
    return len([change for change in table.history(**keys, **bounds)])
