"""The interfaces of the storage: a queue for the logs, one for the data, and checkpoints."""

from typing import Protocol

from regatta.cluster.replica.replica import Result
from regatta.raft import Entry, Snapshot


class LogQueue(Protocol):
    """Makes writes to the logs durable, in their order. The logs' backings fill it."""

    @property
    def queued(self) -> int:
        """Number of items that were ever queued."""

    @property
    def committed(self) -> int:
        """Number of them that are durable."""

    def flush(self) -> None:
        """Begin on what was put in."""


class ApplyQueue(Protocol):
    """Applies entries to the state machines: one result for each, a group's in their order."""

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
        """Delete the outcomes of entries up to *last*, which have left the log.

        This has no result.
        """

    def take_group_results(self) -> list[tuple[int, list[Result]]]:
        """Return (group, its next results) for what has been applied."""

    def flush(self) -> None:
        """Begin on what was put in."""


class Checkpoints(Protocol):
    """Make durable what was applied."""

    @property
    def durable(self) -> int:
        """Number of applied items that are durable."""

    def ask(self) -> None:
        """Request another checkpoint before long."""


class Copies(Protocol):
    """Replaces tables that lag too far with copies from other members."""

    def install(self, group: int, snapshot: Snapshot) -> None:
        """Queue the installation of a copy."""

    def finish(self, group: int) -> None:
        """Note that the log begins after the copy, too; until then a restart resets the log."""
