"""Admission control for writes, based on the write backlog and free disk space."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager

from regatta.base import limits
from regatta.base.errors import (
    TOO_BUSY,
    Outcome,
    Reason,
    ResourceExhausted,
    StartError,
    Unavailable,
)
from regatta.cluster.replica._pending import Backlog, Taken
from regatta.storage.disk_reserve import DiskReserve, is_large

logger = logging.getLogger("regatta.engine")

no_space_at_all = "the disk is full, even for deletes: try again in a moment, or free disk space"
no_space = (
    "the disk is nearly full: delete keys or free disk space; "
    "writes resume as soon as there is space"
)
# A node stops leading below full_bytes of free space, and may lead again from ample_bytes.
full_bytes, ample_bytes = 16 * limits.MIB, 32 * limits.MIB


def no_space_for_copy(missing_bytes: int, disk: str = "the disk") -> ResourceExhausted:
    """Return the error for a staged table that does not fit."""
    return ResourceExhausted(
        f"{disk} has no space for a second copy of the table, which needs at least "
        f"{missing_bytes // limits.MIB + 1:,} MiB more: free disk space, or change fewer keys "
        "at a time",
        reason=Reason.DISK_FULL,
    )


def too_large_for_journal(command_bytes: int, bytes_max: int) -> ResourceExhausted:
    """Return the error for a write that the small journal of a small disk cannot hold."""
    return ResourceExhausted(
        f"the write has {command_bytes:,} bytes, but the journal of this node's small log disk "
        f"holds at most {bytes_max:,}: split the write",
        reason=Reason.REQUEST_TOO_LARGE,
    )


class WriteAdmission:
    """Accepts writes while there is space for them, and logs when space runs out."""

    def __init__(self, backlog: Backlog, disk_reserve: DiskReserve) -> None:
        self.disk_reserve = disk_reserve
        self._backlog = backlog  # the node's backlog
        backlog.reserve_space = self._reserve_space
        self.is_short = False  # short of space, as last logged
        self.is_full = False  # at the last check; if so, other nodes should lead
        # The largest rejected command that still does not fit. Small ones may fit into free pages.
        self._rejected_bytes = 0

    @property
    def lacks_space(self) -> bool:
        """Whether some writes are rejected, or soon will be."""
        return self.is_full or self.is_short or self._rejected_bytes > 0

    def take(
        self, share: Backlog, command_bytes: int, work_us: int, count: int = 1, *, adds_data: bool
    ) -> None:
        """Add *count* commands to the node's backlog and to *share*, their group's backlog.

        Raises Unavailable when too many writes are pending, and ResourceExhausted when the disk is
        full. Commands with *adds_data* are rejected a little earlier, so that deletes still work.
        """
        taken = self._backlog.take(share, command_bytes, work_us, adds_data, count)
        if taken == Taken.NO_SPACE and adds_data and self._has_space_again(command_bytes, count):
            taken = self._backlog.take(share, command_bytes, work_us, adds_data, count)
        if taken == Taken.BUSY:
            raise Unavailable(TOO_BUSY, reason=Reason.TOO_MANY_WRITES, outcome=Outcome.NOT_APPLIED)
        if taken == Taken.NO_SPACE:
            raise ResourceExhausted(
                no_space if adds_data else no_space_at_all, reason=Reason.DISK_FULL
            )

    def take_own(self, share: Backlog, command_bytes: int) -> None:
        """Admit an internal command, which adds no data, regardless of the backlog limit.

        Raises ResourceExhausted when the disk is full.
        """
        if not self._reserve_space(command_bytes, 1, adds_data=False):
            raise ResourceExhausted(no_space_at_all, reason=Reason.DISK_FULL)
        for backlog in (self._backlog, share):
            backlog.add(1, command_bytes, 0)

    @contextmanager
    def setting_aside(self, next_bytes: int, total_bytes: int) -> Iterator[None]:
        """Keep *next_bytes* of the data's space for records that are copied during the block.

        Raises ResourceExhausted unless the rest of the copy fits: *total_bytes*, including those.
        """
        if (missing_bytes := total_bytes - self.data_spare_bytes()) > 0:
            raise no_space_for_copy(missing_bytes)
        with self.disk_reserve.data.setting_aside(next_bytes):
            yield

    def data_spare_bytes(self) -> int:
        """Measure the data's space above its reserve, which may be negative."""
        self.disk_reserve.measure_now(self._backlog.bytes, self._backlog.count)
        return self.disk_reserve.data.spare_bytes

    def check_space(self) -> None:
        """Measure the free space, also while there are no writes."""
        try:
            self.disk_reserve.measure(self._backlog.bytes, self._backlog.count)
        except (OSError, ResourceExhausted, StartError) as error:
            logger.debug("cannot measure free disk space: %s", error)
            return  # an error must not stop the caller's timer
        spaces = (self.disk_reserve.log, self.disk_reserve.data)
        least_bytes = ample_bytes if self.is_full else full_bytes
        full = [space.path for space in spaces if space.spare_bytes < least_bytes]
        if full and not self.is_full:
            logger.warning(
                "the disk is full or nearly full for %s: transferring leadership until there is "
                "space; delete keys or free disk space",
                " and ".join(full),
            )
        elif self.is_full and not full:
            logger.warning("disk space is available: this node can lead tables again")
        self.is_full = bool(full)
        if self.disk_reserve.would_fit(self._rejected_bytes):
            self._rejected_bytes = 0
        if self.is_short and self.can_grow and not full:
            self._take_writes_again()  # do not wait for a write to discover the free space

    @property
    def can_grow(self) -> bool:
        """Whether the file systems had space at the last check, not counting free pages."""
        return (
            min(self.disk_reserve.log.free_bytes, self.disk_reserve.data.free_bytes) >= full_bytes
        )

    def _reserve_space(self, command_bytes: int, command_count: int, adds_data: bool) -> bool:
        """Reserve disk space for *command_count* commands. Return whether there was enough."""
        if adds_data and self.is_short:
            return False  # `take` checks whether there is space again
        backlog = self._backlog
        return self.disk_reserve.reserve(
            command_bytes, backlog.bytes, backlog.count, command_count, adds_data=adds_data
        )

    def _has_space_again(self, command_bytes: int, count: int) -> bool:
        """Check whether there is space for data again, and log a change."""
        if self.disk_reserve.reserve(
            command_bytes, self._backlog.bytes, self._backlog.count, count
        ):
            if self.is_short:
                self._take_writes_again()
            return True
        if is_large(command_bytes, count):
            self._rejected_bytes = max(self._rejected_bytes, command_bytes)
        if not self.is_short:
            self.is_short = True
            spaces = (self.disk_reserve.log, self.disk_reserve.data)
            logger.warning(
                "low disk space for %s: only deletes are accepted until there is more; "
                "delete keys or free disk space",
                " and ".join(space.path for space in spaces if space.short),
            )
        return False

    def _take_writes_again(self) -> None:
        self.is_short = False
        logger.warning("disk space is available: accepting all writes again")
