"""The results of calls about a table's history."""

from typing import Any, Literal, NamedTuple

from regatta_client.values import Pair, to_pair

Kind = Literal[
    "put",
    "delete",
    "expire",
    "ttl-added",
    "table-emptied",
    "table-restored",
    "table-rolled-back",
    "table-deleted",
    "table-copied",
    "table-replaced",
    "unknown",
]
# Indexed by HistoryChange.Kind. A later version may have more kinds.
KINDS: tuple[Kind, ...] = (
    *("put", "delete", "expire", "table-emptied", "table-restored", "table-rolled-back"),
    *("table-deleted", "table-copied", "ttl-added", "table-replaced"),
)


class HistoryChange(NamedTuple):
    """The net change of a key in one revision, or an event that affected the whole table.

    An event has `key`, `before` and `after` only in the history of a single key.
    """

    revision: int
    time_ms: int  # in Unix milliseconds
    author: str  # empty if unknown
    kind: Kind
    key: bytes
    before: Pair | None  # None if the key did not exist
    after: Pair | None


class Difference(NamedTuple):
    """A key that differs between two revisions. A side is None if the key does not exist there."""

    key: bytes
    before: Pair | None
    after: Pair | None


class _RollbackFields(NamedTuple):
    to_revision: int  # to which the keys return
    revision: int  # with which that was compared; pass it as `unchanged_since`
    written_revision: int  # 0 if nothing was written
    created: int  # keys that come back
    changed: int  # keys that get an earlier value
    deleted: int
    expired: int  # keys that do not come back, because their expiry time has passed
    differences: tuple[Difference, ...]  # up to 100; `before` is the current key
    is_staged: bool  # too large for a transaction, so the table is replaced as in a restore
    drops_history: bool  # no undo is guaranteed, and the table's history may start over


class Rollback(_RollbackFields):
    """What a rollback has changed, or what it would change."""

    # Keys of etcd's locks that it leaves as they are. Not a field, since programs unpack the tuple.
    locks: int = 0


class TableHistory(NamedTuple):
    """The retention, extent and size of a table's history on one node."""

    name: str
    retention_s: float  # 0 if the history is off
    is_default: bool  # the retention is the node's default
    oldest_revision: int
    oldest_time_ms: int
    revision: int
    used_bytes: int  # 0 unless the caller may read or administer the whole table
    deleted_time_ms: int  # 0 if the table exists


class HistoryStatus(NamedTuple):
    """The history on one node. The sizes are 0 unless the caller may read all tables."""

    tables: list[TableHistory]  # sorted by name, including deleted tables
    used_bytes: int
    max_bytes: int


class Undeleted(NamedTuple):
    """The revision at which a deleted table's keys came back, and their number."""

    revision: int
    key_count: int


def to_history_change(message: Any) -> HistoryChange:
    """Convert a HistoryChange message."""
    kind: Kind = KINDS[message.kind] if 0 <= message.kind < len(KINDS) else "unknown"
    return HistoryChange(
        message.revision, message.time_ms, message.author, kind, *to_difference(message)
    )


def to_difference(message: Any) -> Difference:
    """Convert a message with a key and its two versions."""
    before = to_pair(message.before) if message.HasField("before") else None
    after = to_pair(message.after) if message.HasField("after") else None
    return Difference(message.key, before, after)


def to_rollback(message: Any) -> Rollback:
    """Convert a RollbackResponse message."""
    rollback = Rollback(
        to_revision=message.to_revision,
        revision=message.revision,
        written_revision=message.header.revision,
        created=message.created,
        changed=message.changed,
        deleted=message.deleted,
        expired=message.expired,
        differences=tuple(map(to_difference, message.differences)),
        is_staged=message.is_staged,
        drops_history=message.drops_history,
    )
    rollback.locks = message.locks
    return rollback


def to_history_status(message: Any) -> HistoryStatus:
    """Convert a HistoryStatusResponse message."""
    tables = [
        TableHistory(
            name=table.name,
            retention_s=table.retention_ms / 1000,
            is_default=table.is_default,
            oldest_revision=table.oldest_revision,
            oldest_time_ms=table.oldest_time_ms,
            revision=table.revision,
            used_bytes=table.bytes,
            deleted_time_ms=table.deleted_time_ms,
        )
        for table in message.tables
    ]
    return HistoryStatus(tables, message.bytes, message.bytes_max)
