"""The result of replacing a table."""

from typing import Any, NamedTuple


class Replacement(NamedTuple):
    """What a replacement has changed, or what it would change."""

    revision: int  # 0 if nothing was written
    previous_revision: int  # a rollback to it brings the previous contents back
    created: int
    changed: int
    deleted: int
    unchanged: int
    is_swapped: bool  # so much has changed that watchers and follower clusters read all keys again
    drops_history: bool  # no rollback is guaranteed


def to_replacement(message: Any) -> Replacement:
    """Convert a StagingCommitResponse message."""
    return Replacement(
        message.header.revision, *(getattr(message, name) for name in Replacement._fields[1:])
    )


def checked_share(max_deleted: float) -> float:
    """Return a share of keys. Raises ValueError unless it is between 0 and 1."""
    if not 0 <= max_deleted <= 1:
        raise ValueError("max_deleted: must be between 0 and 1, such as 0.5 for half of the keys")
    return max_deleted
