"""What a reader of a table gets next: the changes since it last read, and then further pairs.

Each part is read from a snapshot of its own, so that none is kept in between, and any node can
continue. Watches, copies and backups all read a table in this way.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Generic, NamedTuple, TypeVar

from regatta.base import clock
from regatta.base.errors import OutOfRange
from regatta.pb.regatta_pb2 import RangeRequest
from regatta.storage import RaftLog, ReadSnapshot, TableState

log_wait_s = 0.2  # the log's environment has entries a little later than its journal

Changes = TypeVar("Changes")


class ReadCursor(NamedTuple):
    """How much of a table a reader has."""

    revision: int  # it has all changes up to this one; 0 before the first pairs
    last_key: bytes | None  # of its pairs, b"" before the first; None once it has all


@dataclass(frozen=True, slots=True)
class NextPart(Generic[Changes]):
    """What a reader gets next."""

    changes: Changes | None  # to the keys that it has, None if there are none
    pairs: bytes | None  # behind them, None while changes are missing
    has_more: bool  # further pairs follow
    revision: int  # the reader has all changes up to this one then


def next_part(
    snapshot: ReadSnapshot,
    log: RaftLog,
    table: TableState,
    cursor: ReadCursor,
    changes_after: Callable[[int], tuple[Changes, int]],
    pairs_after: Callable[[bytes], tuple[bytes, bool]],
) -> NextPart[Changes]:
    """Return what follows on *cursor*: changes, and once these are complete, further pairs.

    *table* is its state in *snapshot*. *changes_after* encodes the changes after a revision, and
    returns the last revision that it has read. *pairs_after* returns a page of pairs.
    """
    changes, revision = None, cursor.revision
    if 0 < revision < table.applied_index:
        wait_for_log(log, table)
        changes, revision = changes_after(revision)
        if revision < table.applied_index:
            return NextPart(changes, None, cursor.last_key is not None, revision)
    if cursor.last_key is None:
        return NextPart(changes, None, has_more=False, revision=revision)
    return NextPart(changes, *pairs_after(cursor.last_key), table.applied_index)


def wait_for_log(log: RaftLog, table: TableState) -> None:
    """Wait a moment until the log's environment has all entries that are applied in *table*."""
    deadline_s = clock.monotonic() + log_wait_s
    while log.last_index(table.group) < table.applied_index and clock.monotonic() < deadline_s:
        time.sleep(log_wait_s / 20)


def check_known(index: int, begin: int) -> None:
    """Raise OutOfRange if the entries up to *begin* don't tell what they did, and *index* is less.

    See `ReadSnapshot.history`, and the compacted index of the log.
    """
    if index < begin:
        raise OutOfRange(
            f"since_revision: the changes after {index} are no longer known, the oldest is "
            f"{begin + 1}: read the table anew, with state set"
        )


def pairs_from(
    snapshot: ReadSnapshot, table: TableState, query: RangeRequest, field: int
) -> tuple[bytes, bool]:
    """Return a page of a range's pairs, encoded as *field*, and whether more follow."""
    scan = snapshot.scan(table.table_id, query, field)
    scan.finish_page()
    pairs, _, more = scan.take_page()
    return pairs, more
