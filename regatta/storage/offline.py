"""Reads and checks the directories of a stopped node, without changing them.

It checks the state that a startup would use: the newest checkpoint, and the journal after it.
"""

import fcntl
import os
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from regatta.base.errors import DataLoss, StartError
from regatta.base.files import exists
from regatta.base.measure import Histogram, disk_bounds_s
from regatta.base.printable import table_name
from regatta.raft._message import Entry, HardState
from regatta.raft._stable import Backing
from regatta.storage import journal
from regatta.storage._check import DamagedPage, FormerTable, PageCheck, StoredRange, former_table
from regatta.storage._journal import Journal
from regatta.storage._raftlog import (
    COMPACT,
    ENTRY,
    REMOVE,
    RESET,
    TRUNCATE,
    GroupState,
    LogItem,
    items_of,
    stored_position,
    stored_state,
)
from regatta.storage._read_snapshot import TableState, stored_table
from regatta.storage.checkpoint import CheckpointFile, file_name as checkpoint_name
from regatta.storage.opening import lock_name

entry_bytes = 64  # approximate memory of an entry without content
no_end = 1 << 64  # after all indexes
group_key_bytes = 9  # a letter and an id


@contextmanager
def kept_stopped(directory: Path) -> Iterator[None]:
    """Prevent a node from starting on *directory*. Raises StartError if one runs, or OSError."""
    path = directory / lock_name
    if not exists(path):  # a backup without the lock file
        yield
        return
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
    try:
        share(descriptor, directory)
        yield
    finally:
        os.close(descriptor)


def share(descriptor: int, directory: Path) -> None:
    """Take the lock of *directory* in shared mode."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        problem = f"a Regatta node is running on {directory}"
        raise StartError(problem, "Stop it first.", usage=True) from None


@dataclass
class Contents:
    """The contents of an environment as of its newest checkpoint."""

    directory: Path
    faults: list[str]  # faults that affect whole files
    page_faults: list[DamagedPage] = field(default_factory=list)
    records: dict[bytes, bytes] = field(default_factory=dict)
    runs: list[StoredRange] = field(default_factory=list)
    history_runs: list[StoredRange] = field(default_factory=list)
    is_log: bool = False  # False for a data environment
    is_known: bool = False  # its pages could be checked

    @property
    def node(self) -> bytes:
        """Return the random id of the node that it belongs to."""
        return self.records.get(b"node", b"")

    def faults_in(self, *trees: str) -> list[str]:
        """Return the faults of pages in some of its trees."""
        return [text_of(fault) for fault in self.page_faults if fault.tree in trees]

    def faults_of(self, part: int) -> list[str]:
        """Return the faults of pages that hold a table's keys or a group's log entries."""
        return [text_of(fault) for fault in self.page_faults if fault.affects([part])]


def text_of(fault: DamagedPage) -> str:
    """Return the description of a bad page."""
    return f"page {fault.page} {fault.what}"


def read(directory: Path, run: Callable[[PageCheck], None]) -> Contents:
    """Check all pages of an environment; *run* runs the check, and may show its progress."""
    checkpoints = CheckpointFile(directory)
    is_log = exists(directory / journal.file_name)
    try:
        meta = checkpoints.read_newest()
        check = PageCheck(directory, meta, with_values=True)
    except FileNotFoundError:
        return Contents(directory, ["data.mdb is missing"], is_log=is_log)
    except OSError as error:
        return Contents(directory, [f"cannot read the files: {error.strerror}"], is_log=is_log)
    except ValueError as error:
        return Contents(directory, [f"{checkpoint_name}: {error}"], is_log=is_log)
    except StartError as error:
        return Contents(directory, [str(error)], is_log=is_log)
    finally:
        checkpoints.close()
    run(check)
    faults = []
    if checkpoints.has_bad_copy:
        faults.append(f"{checkpoint_name}: one copy of a slot is damaged, the other is intact")
    if meta is None and b"checkpointed" in check.records:
        faults.append(f"{checkpoint_name} is missing")
    return Contents(
        *(directory, faults, check.faults, check.records, check.runs, check.history_runs),
        is_log=check.is_log or is_log,
        is_known=True,
    )


# Data.


def tables_of(data: Contents) -> list[TableState]:
    """Return the catalogue's TableState of each group, its own included.

    A malformed record is skipped, and added to the faults.
    """
    tables = []
    for key, record in data.records.items():
        if key[:1] == b"g" and len(key) == group_key_bytes:
            try:
                tables.append(stored_table(key, record))
            except DataLoss:
                group = int.from_bytes(key[1:], "big")
                data.faults.append(f"the record of group {group} is malformed")
    return tables


def former_tables(data: Contents) -> list[FormerTable]:
    """Return the table ids that are kept as history."""
    return [former_table(key, record) for key, record in data.records.items() if key[:1] == b"e"]


def name_faults(data: Contents, tables: list[TableState]) -> list[str]:
    """Return the faults of the records that map names to tables."""
    expected = {b"t" + table.name: table for table in tables if table.name}
    names = {key for key in data.records if key[:1] == b"t"}
    wrong = names ^ expected.keys()
    wrong |= {
        key
        for key in names & expected.keys()
        if data.records[key] != expected[key].group.to_bytes(8, "big")
    }
    return [
        f"the name {key[1:].decode(errors='backslashreplace')} maps to a wrong or missing table"
        for key in sorted(wrong)
    ]


def table_faults(data: Contents, tables: list[TableState]) -> dict[int, list[str]]:
    """Return the faults in the records of each table, by its group."""
    runs = {run.id: run for run in data.runs}
    return {table.group: key_faults(data, runs, table) for table in tables if table.name}


def key_faults(
    data: Contents, runs: dict[int, StoredRange], table: TableState | FormerTable
) -> list[str]:
    """Return the bad pages of a table id, or else how its keys differ from its counters."""
    run = runs.get(table.table_id, StoredRange(table.table_id, 0, 0, 0, 0))
    faults = data.faults_of(table.table_id)
    if faults:
        return faults
    stored_bytes = table.byte_count if isinstance(table, FormerTable) else table.stored_bytes
    if (run.pair_count, run.byte_count) != (table.key_count, stored_bytes):
        return [
            f"found {run.pair_count} keys of {run.byte_count} bytes, expected {table.key_count} "
            f"keys of {stored_bytes} bytes"
        ]
    return [] if isinstance(table, FormerTable) else size_faults(data, run, table)


def size_faults(data: Contents, run: StoredRange, table: TableState) -> list[str]:
    """Return the faults in a table's dictionary, and in its sizes without compression."""
    if table.has_dictionary and b"z" + table.table_id.to_bytes(8, "big") not in data.records:
        return ["its compression dictionary is missing"]
    if table.is_size_estimated:
        return []
    if run.logical_bytes != table.logical_bytes:
        return [
            f"found a logical size of {run.logical_bytes} bytes, expected {table.logical_bytes}"
        ]
    if run.plain_bytes != table.byte_count:
        return [f"found {run.plain_bytes} bytes without compression, expected {table.byte_count}"]
    return []


def history_sizes(data: Contents) -> Counter[int]:
    """Return the disk space of the undo records and tombstones, by table id."""
    sizes: Counter[int] = Counter()
    for run in data.history_runs:
        sizes[run.id] += run.byte_count
    return sizes


def history_faults(data: Contents, tables: list[TableState]) -> list[str]:
    """Return the faults in the undo records, the tombstones and the keys of former tables."""
    faults, former = data.faults_in("history"), former_tables(data)
    if not faults and not data.faults_in("roots"):
        sizes = history_sizes(data)
        expected = [
            (other.name, other.table_id, other.era.byte_count) for other in tables if other.name
        ]
        expected += [(table.name, table.table_id, table.history_bytes) for table in former]
        faults = [
            f"table {table_name(name)}: found {sizes[id]} bytes of changes, expected {byte_count}"
            for name, id, byte_count in expected
            if sizes[id] != byte_count
        ]
    runs = {run.id: run for run in data.runs}
    return faults + [
        f"former keys of table {table_name(table.name)}: {fault}"
        for table in former
        for fault in key_faults(data, runs, table)
    ]


def other_faults(data: Contents, tables: list[TableState]) -> list[str]:
    """Return the faults in records outside *tables* and their history: garbage, or staged keys."""
    ids = [table.table_id for table in tables] + [table.table_id for table in former_tables(data)]
    return [
        text_of(fault)
        for fault in data.page_faults
        if fault.tree == "pairs" and not fault.affects(ids)
    ]


# The log.


class StoredLog(Backing):
    """The terms of a group's log entries, as stored and then as changed by the journal."""

    def __init__(self, state: GroupState) -> None:
        self.state = state
        self.runs: list[tuple[int, int, int]] = []  # one run per term: first index, end, term

    def load(self) -> tuple[HardState, int, int, int]:
        """Return the hard state, the compacted index and term, and the last index."""
        state = self.state
        return (
            HardState(state.term, state.vote, state.commit),
            *(state.compacted_index, state.compacted_term, self.last_index),
        )

    @property
    def last_index(self) -> int:
        """Return the index of the last entry, even if it is compacted."""
        return max(self.runs[-1][1] - 1 if self.runs else 0, self.state.compacted_index)

    def read(self, low: int, high: int, bytes_max: int) -> list[Entry]:
        """Return entries without their data."""
        high = min(high, low + 1 + bytes_max // entry_bytes)
        return [
            Entry(term, index)
            for first, end, term in self.runs
            for index in range(max(first, low), min(end, high))
        ]

    def add(self, first: int, end: int, term: int) -> None:
        """Append entries of one term."""
        if self.runs and self.runs[-1][1:] == (first, term):
            first = self.runs.pop()[0]
        self.runs.append((first, end, term))

    def take(self, item: LogItem) -> None:
        """Apply an item of the journal."""
        self.state = item.state or self.state
        if item.kind == ENTRY:
            self._keep(0, item.entry_index)
            self.add(item.entry_index, item.entry_index + 1, item.term)
        elif item.kind == TRUNCATE:
            self._keep(0, item.entry_index)
        elif item.kind == COMPACT:
            self._keep(item.entry_index + 1, no_end)
        elif item.kind == RESET:
            self.runs.clear()

    def _keep(self, low: int, high: int) -> None:
        if self.runs and (self.runs[0][0] < low or self.runs[-1][1] > high):
            cut = [(max(first, low), min(end, high), term) for first, end, term in self.runs]
            self.runs = [run for run in cut if run[0] < run[1]]


def logs_of(log: Contents) -> dict[int, StoredLog]:
    """Return the log of each group, without the items that are only in the journal."""
    logs = {
        int.from_bytes(key[1:], "big"): StoredLog(stored_state(record))
        for key, record in log.records.items()
        if key[:1] == b"s" and len(key) == group_key_bytes
    }
    for run in log.runs:
        stored = logs.setdefault(run.id, StoredLog(GroupState(0)))
        stored.add(run.first_index, run.first_index + run.pair_count, run.term)
    return logs


def apply_journal(log: Contents, logs: dict[int, StoredLog]) -> int:
    """Apply the items that are only in the journal to *logs*, and return their number.

    Raises StartError if a start would find damage.
    """
    if b"journal" not in log.records:
        return 0  # an earlier version had none
    start = stored_position(log.records[b"journal"])
    path = log.directory / journal.file_name
    ring = Journal(path, start.identity, start.epoch, Histogram(disk_bounds_s), read_only=True)
    page, done, count = start.page, start.done, 0
    while (batch := ring.read(page)) is not None:
        items, page = items_in(path, batch[0])[done:], batch[1]
        for item in items:
            if item.kind == REMOVE:
                logs.pop(item.group, None)
            else:
                logs.setdefault(item.group, StoredLog(GroupState(0))).take(item)
        done, count = 0, count + len(items)
    return count


def items_in(path: Path, batch: bytes) -> list[LogItem]:
    """Return the items of a batch. Raises StartError if they are malformed."""
    try:
        return items_of(batch)
    except ValueError as error:
        raise StartError(f"{path} is damaged: {error}") from None
