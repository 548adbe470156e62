from typing import final

from regatta.raft._message import Entry
from regatta.storage._comparisons import Comparisons
from regatta.storage._durable import DurableCount
from regatta.storage._writer_thread import BatchWriter

transfer_of: int  # OR with a group id: the group under which snapshot chunk results are reported
staged_of: int  # OR with a group id: the transfer of the group's staged table
stopped: int  # likewise, for an entry with an unknown command and all work after it
step_key_bytes: int  # a step counts a larger record as several keys

@final
class StateMachine(BatchWriter):
    """Applies entries in batches, and stores a group's applied index together with its data.

    Each item has one result; those of a group keep their order. The groups take turns, so that a
    busy one doesn't delay the others.
    """

    @property
    def comparisons(self) -> Comparisons:
        """Entries that compare the replicas of tables."""
    def follow(self, log: DurableCount) -> None:
        """Accept entries that are not durable in *log* yet. Call before the thread runs."""
    def apply(self, group: int, entries: list[Entry], after: int = 0) -> None:
        """Queue committed entries, oldest first. Each produces one result.

        Empty entries and Raft-internal entries only advance the applied index. Entries may be
        queued before they are committed if they will be committed once *after* log items are
        durable. Their effects are not visible before that.
        """
    def set_membership(self, group: int, membership: bytes, index: int = 0, term: int = 0) -> None:
        """Queue a committed membership change. It produces one result.

        *membership* is the new encoded ConfState. Index 0 stands for the initial membership, which
        is ignored if the group has one.
        """
    def drop_outcomes(self, group: int, last: int) -> None:
        """Delete the outcomes of compacted entries up to *last*. This produces no result."""
    def add_chunk(self, group: int, chunk: bytes) -> None:
        """Queue a snapshot chunk for the group's table; `_snapshot_transfer.pxd` has the format.

        The result, the progress of the transfer, is reported for the group `transfer_of` | *group*.
        """
    def install(
        self, group: int, index: int, term: int, membership: bytes, sources: bytes = b""
    ) -> None:
        """Queue the replacement of a group's table by a snapshot that is complete as of *index*.

        *membership* is an encoded ConfState. *sources* is an encoded Command: a sequence with the
        position of each topic. It produces one result.
        """
    def end_transfer(self, group: int) -> None:
        """Delete the record of a snapshot transfer, and its keys unless installed. No result."""
    def keep_history(self, by_default: bool) -> None:
        """Set whether tables without a retention of their own have history. Call before `run`."""

    def limit_history(self, bytes_max: int) -> None:
        """Make a table give up its history rather than exceed *bytes_max*; 0 records none."""

    def trim_history(
        self,
        group: int,
        name: bytes,
        before_ms: int,
        held: int,
        free_bytes: int,
        first: int = 0,
        protected: int = ...,
    ) -> None:
        """Queue one step of deleting the oldest history of the table *name*. No result.

        It deletes *free_bytes*, and whatever is older than *before_ms* and not needed to read the
        revision *held*. *group* only selects the lane. The revision *protected* stays readable.
        Eras that end before the revision *first* stay too, and become detached.
        """

    @property
    def trim_count(self) -> int:
        """The number of those steps that are committed."""

    def hold_history(self, group: int, hold: int) -> None:
        """Queue a change of a table's hold. Unless it is 0, history is recorded. No result."""

    def abandon_history(self) -> None:
        """Queue giving up the history of all tables, because it is damaged. No result."""

    @property
    def abandoned_count(self) -> int:
        """How often the history was given up, on request or after a write met damage."""

    def allow_compression(self, is_allowed: bool) -> None:
        """Set whether `limits.forces_compression` applies."""
    def switch_compression(self, table_id: int, is_on: bool, dictionary: bytes) -> None:
        """Queue a change of how a table id's new records are stored. No result.

        It begins a conversion of the others. *dictionary* is used unless the table id has one.
        """
    def convert(self, table_id: int) -> None:
        """Queue one step of a table id's conversion. No result."""
    @property
    def conversion_count(self) -> int:
        """The number of committed switches and steps, including those that had no effect."""
    @property
    def unconvertible_table(self) -> int:
        """The last table id whose conversion has met a damaged page, or 0."""
    def take_plain_writes(self) -> list[tuple[int, int]]:
        """Return the id and newly written bytes of large tables without a dictionary."""
    def take_touched(self) -> set[bytes]:
        """Return the names of the tables whose history may have changed since the last call."""

    quota_group: int
    """The group for which `last_quota_rejection` is recorded."""

    def last_quota_rejection(self) -> tuple[int, int, int, int, tuple[int, int]]:
        """Return the group and index of the last entry that a quota has rejected, or zeroes.

        They are followed by the table's key count, size and quotas at that time.
        """

    def take_results(self) -> list[tuple[int, bool, bytes]]:
        """Return a list of (gRPC code, failure branch, result or error text), oldest first."""
    def take_group_results(self) -> list[tuple[int, list[tuple[int, bool, bytes]]]]:
        """Return (group, its results) for each run of results of one group, oldest first."""
