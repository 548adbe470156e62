"""Storage interfaces: the log queue, the apply queue, checkpoints and snapshots."""

from typing import Protocol

from regatta.cluster.replica.replica import Result
from regatta.raft import Entry, Snapshot


class LogQueue(Protocol):
    """Makes log writes durable in order. Each log's backing enqueues its writes here."""

    @property
    def queued(self) -> int:
        """Total number of items queued so far."""

    @property
    def committed(self) -> int:
        """Number of queued items that are durable."""

    def flush(self) -> None:
        """Start processing the queued items."""


class ApplyQueue(Protocol):
    """Applies entries to the state machines, in order per group, with one result per entry."""

    @property
    def committed(self) -> int:
        """Number of queued items that are applied."""

    def apply(self, group: int, entries: list[Entry], after: int = 0) -> None:
        """Queue entries that are committed, or will be once *after* items of the log are durable.

        Until then their effects must not be visible or survive a crash.
        """

    def set_membership(self, group: int, membership: bytes, index: int = 0, term: int = 0) -> None:
        """Queue a membership change; index 0 is the first membership of a group."""

    def drop_outcomes(self, group: int, last: int) -> None:
        """Delete the stored outcomes of entries up to *last*, which have been compacted.

        This produces no result.
        """

    def take_group_results(self) -> list[tuple[int, list[Result]]]:
        """Return (group, new results) for each group that has applied entries."""

    def flush(self) -> None:
        """Start processing the queued items."""


class Checkpoints(Protocol):
    """Makes applied entries durable."""

    @property
    def durable(self) -> int:
        """Number of applied items that are durable."""

    def ask(self) -> None:
        """Request another checkpoint soon."""


class SnapshotInstaller(Protocol):
    """Replaces tables that lag too far with snapshots from other members."""

    def install(self, group: int, snapshot: Snapshot) -> None:
        """Queue the installation of a snapshot."""

    def finish(self, group: int) -> None:
        """Record that the log now starts after the snapshot. Until then, a restart resets it."""
