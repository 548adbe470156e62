from typing import final

from regatta.raft._message import Entry
from regatta.storage._comparisons import Comparisons
from regatta.storage._durable import DurableCount
from regatta.storage._writer_thread import BatchWriter

copy_of: int  # | a group's id: the group that the results of its copy's pieces are reported for
stopped: int  # likewise, for an entry with an unknown command and for all work behind it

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
        """Accept entries that are not durable in *log* yet. To be called before the thread runs."""
    def apply(self, group: int, entries: list[Entry], after: int = 0) -> None:
        """Queue committed entries, oldest first. Each produces one result.

        Entries that are empty or of Raft's own kinds only advance the applied index. Entries may be
        queued before they are committed, if they will be once *after* items of the log are durable:
        their effects are not visible before that.
        """
    def set_membership(self, group: int, membership: bytes, index: int = 0, term: int = 0) -> None:
        """Queue a committed change of the membership. It has a result.

        *membership* is the new encoded ConfState. Index 0 stands for the initial membership, which
        is ignored if the group has one.
        """
    def drop_outcomes(self, group: int, last: int) -> None:
        """Delete the outcomes of entries up to *last*, which are compacted. This has no result."""
    def add_piece(self, group: int, piece: bytes) -> None:
        """Queue a piece of a copy of the group's table; `store.copy` has its form.

        The result is reported for the group `copy_of` | *group*: the progress of the copy.
        """
    def install(
        self, group: int, index: int, term: int, membership: bytes, sources: bytes = b""
    ) -> None:
        """Queue the replacement of a group's table by its copy, which is complete as of *index*.

        *membership* is an encoded ConfState. *sources* is an encoded Command: a sequence with the
        position of each topic. This has a result.
        """
    def end_copy(self, group: int) -> None:
        """Delete the record of a copy, and its pairs unless it is installed. This has no result."""
    def take_results(self) -> list[tuple[int, bool, bytes]]:
        """Return (gRPC code, failure branch, CommandResult or error text) each, oldest first."""
    def take_group_results(self) -> list[tuple[int, list[tuple[int, bool, bytes]]]]:
        """Return (group, its results) for each run of results of one group, oldest first."""
