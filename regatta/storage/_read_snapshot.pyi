from typing import NamedTuple, Protocol, Self, final

from regatta.storage._env import Environment
from regatta.storage._load_queue import LoadQueue
from regatta.storage.eras import Era
from regatta.storage.table_meta import LastWrite, TableMeta

class TableState(NamedTuple):
    """The state of a table in one snapshot. The catalogue's own group has no name."""

    name: bytes
    group: int
    applied_index: int
    applied_term: int
    table_id: int
    key_count: int
    byte_count: int  # total size of keys and uncompressed records
    membership: bytes = b""  # as of the applied entry, an encoded ConfState; empty if unknown
    first_index: int = 1  # first index of its log
    closed_index: int = 0  # index of the entry that closed the table for deletion, or 0
    # 16 random bytes, which change with a reset: indexes are only comparable if these are equal.
    incarnation: bytes = b""
    meta: TableMeta = ...
    era: Era = ...
    hold: int = 0  # unless 0, history is recorded for running scans even if it is off
    has_live_copy: bool = False  # its writes also reach its staged table
    logical_bytes: int = 0  # the size without revisions, versions, expiry times and lease ids
    is_size_estimated: bool = False  # logical_bytes is not exact until the node starts again
    last_write: LastWrite = ...  # it has had no write after that revision
    inherited_write: LastWrite = ...  # the last write from the leader before the last promotion
    stored_bytes: int = 0  # byte_count after this node's compression
    has_dictionary: bool = False

    @property
    def has_estimated_bytes(self) -> bool:
        """Whether byte_count is not exact until the node starts again."""

    @property
    def charged_bytes(self) -> int:
        """The size that counts against a byte quota."""

    @property
    def local_revision(self) -> int:
        """The revision of the applied entry, unless the table follows another cluster."""

class Position(NamedTuple):
    """How far the records of a topic's partition are imported into a table."""

    topic: str
    partition: int
    next: int  # offset of the first record that is not applied
    applied: int  # records put or deleted
    skipped: int  # records that cannot be stored
    topic_id: bytes  # the last one known; empty if unknown
    leader_epoch: int = -1  # epoch of the last applied record; -1 if unknown
    complete_ms: int = 0  # Unix time at which the table last had all records; 0 if unknown
    ttl_ms: int = 0  # TTL of the applied records; -1 for none, -2 for mixed, 0 if unknown
    settings: int = 0  # fingerprint of the topic's settings; 0 for the defaults
    decoding: int = 0  # a Command.Source.Decoding other than KEEP
    source_table: int = 0  # hash of the change events' database table, as in Command.Source
    gap_revision: int = 0  # this and the next fields are as in Command.Source
    gap_end: int = 0
    loss_revision: int = 0
    needs_refill: bool = False

class HistoryState(NamedTuple):
    """The indexes after which a table's log entries have known effects."""

    outcomes_after: int
    changes_after: int  # readers of the log begin here; never less than outcomes_after

class RestoreState(NamedTuple):
    """The progress of a table's restore."""

    id: bytes  # identifies the restore
    position: int  # bytes of backup records applied so far
    key_count: int
    table_id: int = 0  # of the staged keys
    purpose: int = 0  # a Command.Restore.Purpose
    revision_floor: int = 0  # to which the swap raises the table's revision
    byte_count: int = 0

def stored_table(key: bytes, record: bytes) -> TableState:
    """Return the TableState in a group's record. Raises DataLoss if there is none."""

class _Query(Protocol):
    """The fields of a RangeRequest that select keys."""

    @property
    def key(self) -> bytes: ...
    @property
    def range_end(self) -> bytes: ...
    @property
    def limit(self) -> int: ...
    @property
    def keys_only(self) -> bool: ...
    @property
    def count_only(self) -> bool: ...
    @property
    def min_mod_revision(self) -> int: ...
    @property
    def max_mod_revision(self) -> int: ...
    @property
    def min_create_revision(self) -> int: ...
    @property
    def max_create_revision(self) -> int: ...

@final
class ReadSnapshot:
    """A separate read transaction, for reads that outlast one iteration of the event loop.

    It ends with `close`, or when the last reference to it is gone. Use it from one thread at a
    time.
    """

    def __new__(cls, environment: Environment, loader: LoadQueue | None = None) -> Self:
        """With a *loader*, reads fail instead of waiting for the disk; see `PageLoader.read`."""
    def __enter__(self) -> Self: ...
    def __exit__(self, *_: object) -> None: ...
    def close(self) -> None:
        """End the transaction now, which frees its reader slot and its pages."""
    def cancel(self) -> None:
        """Cancel a long read on another thread; its result will be unusable."""
    def find(self, name: bytes, *, hidden: bool = False) -> TableState | None:
        """Return the TableState of a table, or None if there is none of that name.

        A hidden table is only returned with *hidden*. Raises DataLoss if its pages are damaged.
        """
    def table_meta(self, group_id: int) -> TableMeta:
        """Return the metadata of a group's table, the default if there is no such table."""

    def was_created(self, group: int) -> bool:
        """Return whether a table with that group was ever created, even if it is deleted now."""
    def groups(self, count_max: int | None = None, *, hidden: bool = False) -> list[TableState]:
        """Return the TableState of every group that has a record, the catalogue's included.

        With *count_max*, return at most that many, starting with the lowest ids. Hidden tables are
        only returned with *hidden*.
        """
    def positions(self, group_id: int) -> list[Position]:
        """Return the Positions of a table's group, sorted by topic and partition.

        Raises DataLoss if one of them is damaged.
        """
    def counters(self) -> tuple[int, int]:
        """Return the id of the next table's group, and the last index of all deleted tables."""
    def members(self) -> bytes:
        """Return the record of the cluster's members, empty if there is none."""
    def cluster_role(self) -> bytes:
        """Return the record of the cluster's role, empty if there is none."""
    def last_backup(self) -> bytes:
        """Return the record of the last complete backup, empty if there is none."""
    def undo_points(self) -> bytes:
        """Return the record of the protected revisions, empty if there is none."""
    def compacted_revision(self, group_id: int) -> int:
        """Return the revision up to which a compaction has dropped the changes; 0 for none."""
    def swap(self, group_id: int, index: int) -> bytes:
        """Return the record that links the lines of history at an entry, or b""."""
    def marks(self, group_id: int, index: int) -> bytes:
        """Return the marks of an applied log entry, empty if all are MARK_DONE."""
    def restoring(self, group_id: int, slot: int = 0) -> RestoreState | None:
        """Return the progress of the restore of a group's table, None if there is none."""
    def staged_state(self, group_id: int) -> bytes:
        """Return the records of the restore in progress, as a snapshot carries them."""
    def last_restored_key(self, group_id: int) -> bytes:
        """Return the greatest key of the restore in progress; empty if it has no keys."""
    def deleted_keys(self, group_id: int, first: int, last: int) -> dict[int, bytes]:
        """Return {index: notes} for entries whose deleted keys cannot be derived from them.

        Raises DataLoss if a record is damaged.
        """
    def history(self, group_id: int) -> HistoryState:
        """Return which entries of a group's log have known effects. Raises DataLoss."""
    def check_intact(self, table_id: int) -> None:
        """Raise DataLoss if damage was found in the pages of a table id."""

    def scan(
        self,
        table_id: int,
        query: _Query,
        number: int = 3,
        revision: int = 0,
        with_leases: bool = False,
    ) -> RangeScan:
        """Return a RangeScan; *query* has the fields of a validated RangeRequest.

        *number* is the field number of each KeyValue in the pages. *revision* is an earlier
        revision of the table id's era, or 0. A range leaves out the records of leases unless
        *with_leases* is set.
        """
    def transact(self, table_id: int, message: bytes) -> tuple[int, bool, bytes]:
        """Run a ReadTxn to completion and return its result."""
    def hash(self) -> int:
        """Run a HashScan to completion and return its result."""

@final
class RangeScan:
    """Reads a range from one snapshot page by page, in time slices."""

    def __new__(
        cls,
        snapshot: ReadSnapshot,
        table_id: int,
        query: _Query,
        number: int,
        revision: int,
        with_leases: bool = False,
    ) -> Self: ...
    @property
    def snapshot(self) -> ReadSnapshot: ...
    def end_page_after(self, visits: int) -> None:
        """End the page once it has visited that many keys, even if it is not full."""

    @property
    def next_key(self) -> bytes | None:
        """The key at which the next page begins, unless the range is exhausted."""

    def step(self) -> bool:
        """Continue the page for one slice of the event loop. Returns True when it is complete."""
    def finish_page(self) -> bool:
        """Complete the page, without the GIL; for other threads."""
    def work(self, slice_ns: int) -> bool:
        """Continue the page for *slice_ns*, without the GIL. Returns True when it is complete.

        It also returns True when the snapshot is cancelled.
        """
    def take_page(self) -> tuple[bytes, int, bool]:
        """Return (encoded KeyValues, their count, whether more exist) and start the next page."""
    @property
    def exhausted(self) -> bool:
        """Whether the page taken last was the last one of the range."""
