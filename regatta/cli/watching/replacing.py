"""Emits deletes when a watch resends the full state, for readers that only apply changes."""

from collections.abc import AsyncIterator

from regatta_client import Change, Position, Update


async def with_deletes(
    updates: AsyncIterator[Update], key: bytes, range_end: bytes, *, is_resumed: bool
) -> AsyncIterator[Update]:
    """Yield the updates of a watch, adding a delete when a new state replaces the reader's state.

    A range is deleted as a whole before its new state. A single key is deleted only if the new
    state lacks it. If *is_resumed*, the reader already has a state when the watch starts.
    """
    is_known = is_resumed
    is_stale = False  # the reader may hold the single key, which the new state has not yet included
    async for update in updates:
        if update.kind == "state-end" and is_stale:
            yield deleted(key, None, update.position.revision)
        yield update
        if update.kind == "state-begin":
            if is_known and range_end:
                yield deleted(key, range_end, 0)
            is_stale, is_known = is_known and not range_end, True
        elif update.changes:
            is_stale = False


def deleted(key: bytes, range_end: bytes | None, revision: int) -> Update:
    """Return a synthetic delete. It is part of a state, so it has no position to resume from."""
    nowhere = Position(0)
    return Update("state", nowhere, (Change(key, None, revision, None, range_end, nowhere),))
