"""Reads a table incrementally: first the changes since the previous read, then more keys.

Each part is read from a new read snapshot, so no snapshot is held between parts and any node can
continue. Watches, snapshot transfers and backups all read a table in this way.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Generic, NamedTuple, TypeVar

from regatta.base import clock
from regatta.base.errors import OutOfRange, Reason
from regatta.base.wire._json import last_field
from regatta.pb.mvcc_pb2 import KeyValue
from regatta.pb.regatta_pb2 import RangeRequest
from regatta.storage import RaftLog, ReadSnapshot, TableState

log_wait_s = 0.2  # entries reach the log's LMDB environment slightly after its journal

Changes = TypeVar("Changes")


class ReadCursor(NamedTuple):
    """How much of a table a reader has."""

    revision: int  # the reader has all changes up to this revision; 0 before the first keys
    last_key: bytes | None  # the last key read; b"" before the first, None after all keys


@dataclass(frozen=True, slots=True)
class NextPart(Generic[Changes]):
    """The next part of a table for a reader."""

    changes: Changes | None  # changes to the keys that the reader has, or None
    pairs: bytes | None  # the next key-value pairs; None until the reader has all changes
    has_more: bool  # more keys follow
    revision: int  # with this part, the reader has all changes up to this revision


def next_part(
    snapshot: ReadSnapshot,
    log: RaftLog,
    table: TableState,
    cursor: ReadCursor,
    next_changes: Callable[[], tuple[Changes, int]],
    pairs_after: Callable[[bytes], tuple[bytes, bool]],
) -> NextPart[Changes]:
    """Return the part after *cursor*: changes and, once the reader has all of them, more keys.

    *table* is the table's state in *snapshot*. *next_changes* encodes the changes after the
    cursor, and returns the last revision that it read. *pairs_after* returns a page of key-value
    pairs.
    """
    changes, revision = None, cursor.revision
    if 0 < revision < table.applied_index:
        wait_for_log(log, table)
        changes, revision = next_changes()
        if revision < table.applied_index:
            return NextPart(changes, None, cursor.last_key is not None, revision)
    if cursor.last_key is None:
        return NextPart(changes, None, has_more=False, revision=revision)
    return NextPart(changes, *pairs_after(cursor.last_key), table.applied_index)


def wait_for_log(log: RaftLog, table: TableState) -> None:
    """Wait briefly until the log's LMDB environment has all entries applied in *table*."""
    deadline_s = clock.monotonic() + log_wait_s
    while stored_index(log, table.group) < table.applied_index and clock.monotonic() < deadline_s:
        time.sleep(log_wait_s / 20)


def stored_index(log: RaftLog, group: int) -> int:
    """Return the last index that can be read from the log's LMDB environment now, or 0."""
    return 0 if log.has_discarded_entries else log.last_index(group)


def check_known(index: int, begin: int) -> None:
    """Raise OutOfRange if *index* is below *begin*, the index after which changes are retained.

    *begin* comes from `ReadSnapshot.history` and the compacted index of the log.
    """
    if index < begin:
        raise OutOfRange(
            f"since_revision: the changes after {index} are no longer known, the oldest is "
            f"{begin + 1}: read the table again, with state set",
            reason=Reason.CHANGES_UNAVAILABLE,
            metadata={"oldest_revision": str(begin + 1)},
        )


def pairs_from(
    snapshot: ReadSnapshot,
    table: TableState,
    query: RangeRequest,
    field: int,
    *,
    with_leases: bool = True,
    past: int = 0,
) -> tuple[bytes, bool]:
    """Return a page of key-value pairs in a range, encoded as *field*, and whether more follow.

    *past* selects an earlier revision, which the history must have.
    """
    scan = snapshot.scan(table.table_id, query, field, past, with_leases=with_leases)
    scan.finish_page()
    pairs, _, more = scan.take_page()
    return pairs, more


def last_key_in(pairs: bytes, field: int) -> bytes:
    """Return the last key of encoded records, without decoding the others."""
    return KeyValue.FromString(last_field(pairs, field)).key


def chunk_after(
    snapshot: ReadSnapshot,
    table: TableState,
    last_key: bytes,
    field: int,
    target_bytes: int = 0,
    past: int = 0,
) -> tuple[bytes, bool]:
    """Return the encoded records after *last_key*, and whether more follow.

    The chunk has about *target_bytes*, judging by the average record; 0 selects a whole page.
    """
    query = RangeRequest(key=last_key + b"\0", range_end=b"\0")
    if target_bytes:
        average = max(table.byte_count // max(table.key_count, 1), 1)
        query.limit = max(target_bytes // average, 1)
    return pairs_from(snapshot, table, query, field, past=past)
