"""Keeps a reserve of disk space, so that a node with a full disk can still run and delete data.

LMDB's files never shrink, so the space for new data is what is free on the file system, plus the
free pages inside the file. Measuring it takes two system calls. The free pages are only counted
when the disk is nearly full.

A large value needs contiguous pages, and extends the file if LMDB finds none, so it must fit into
the file system. The module `page_release` then turns free pages into such space.
"""

import mmap
from collections.abc import Iterator
from contextlib import contextmanager

from regatta.base import clock, limits
from regatta.storage._env import Environment

measure_interval_s = 0.25  # while there is enough space
tight_interval_s = 0.01
# With less space than this, the free pages inside the file are counted, too.
plenty_bytes = limits.disk_reserve_bytes_max + limits.queue_bytes_max
page_bytes = mmap.PAGESIZE  # LMDB uses the same page size
# Pages that a proposal needs in addition to its size, since its parent pages are rewritten.
command_pages = 2
# A larger proposal needs contiguous pages, which the free ones inside the file may not be.
one_page_bytes_max = page_bytes // 2


class FreeSpace:
    """The disk space that is left for one environment."""

    __slots__ = (
        "_environment",
        "_lent_share",
        "free_bytes",
        "is_tight",
        "lent_bytes",
        "set_aside_bytes",
        "short",
        "spare_bytes",
    )

    def __init__(self, environment: Environment, lent_share: float) -> None:
        self._environment = environment
        self._lent_share = lent_share
        self.set_aside_bytes = 0  # for copies of tables; neither free nor available
        self.free_bytes = 0  # free on the file system
        self.spare_bytes = 0  # available above the reserve
        self.lent_bytes = 0  # part of the reserve for proposals that add no data
        self.is_tight = False  # so little space is left that free pages are counted
        self.short = False  # this environment caused the last rejection

    @property
    def path(self) -> str:
        """The directory of the environment."""
        return self._environment.path

    def measure(self, promised_bytes: int) -> None:
        """Measure the space; earlier proposals may still take *promised_bytes* of it."""
        disk_free_bytes, disk_bytes = self._environment.disk_bytes()
        reserve_bytes = reserve_of(disk_bytes)
        self.free_bytes = disk_free_bytes - promised_bytes - self.set_aside_bytes
        self.spare_bytes = self.free_bytes - reserve_bytes
        self.lent_bytes = int(reserve_bytes * self._lent_share)
        self.is_tight = self.spare_bytes < plenty_bytes
        if self.is_tight:
            self.spare_bytes += reusable_bytes(self._environment)

    def has_space(self, cost_bytes: int, *, is_indivisible: bool, adds_data: bool) -> bool:
        """Return whether there is space for *cost_bytes* more."""
        spare_bytes = self.spare_bytes if adds_data else self.spare_bytes + self.lent_bytes
        return spare_bytes >= cost_bytes and (self.free_bytes >= cost_bytes or not is_indivisible)

    def take(self, cost_bytes: int) -> None:
        """Subtract *cost_bytes*, which a proposal takes."""
        self.free_bytes -= cost_bytes
        self.spare_bytes -= cost_bytes

    @contextmanager
    def setting_aside(self, byte_count: int) -> Iterator[None]:
        """Count *byte_count* as used during the block."""
        self.take(byte_count)
        self.set_aside_bytes += byte_count
        try:
            yield
        finally:
            self.set_aside_bytes -= byte_count
            self.take(-byte_count)


class DiskReserve:
    """Decides for each proposal whether both environments have space for it."""

    def __init__(self, log: Environment, data: Environment) -> None:
        # Delete entries take space in the log until it is compacted. The log may use only half of
        # its reserve, so that the data environment still has the pages it needs to apply them.
        self.log = FreeSpace(log, lent_share=0.5)
        self.data = FreeSpace(data, lent_share=1.0)
        self._measured_s = float("-inf")

    @property
    def is_tight(self) -> bool:
        """Whether so little space is left that a checkpoint should free pages at once."""
        return self.log.is_tight or self.data.is_tight

    def reserve(
        self,
        command_bytes: int,
        waiting_bytes: int,
        waiting_count: int,
        command_count: int = 1,
        *,
        adds_data: bool = True,
    ) -> bool:
        """Reserve space for proposals, or return False and set `short` on the full environments.

        *command_bytes* is the total size of the *command_count* proposals. *waiting_bytes* and
        *waiting_count* describe earlier proposals that are not yet written. Proposals that add no
        data may use part of the reserve.
        """
        cost_bytes = cost_of(command_bytes, command_count)
        is_indivisible = is_large(command_bytes, command_count)
        fits = self._fits(cost_bytes, is_indivisible=is_indivisible, adds_data=adds_data)
        if self.measure(waiting_bytes, waiting_count, is_urgent=not fits):
            fits = self._fits(cost_bytes, is_indivisible=is_indivisible, adds_data=adds_data)
        if fits:
            self.log.take(cost_bytes)
            self.data.take(cost_bytes)
        return fits

    def would_fit(self, command_bytes: int) -> bool:
        """Return whether there is space for a large proposal that adds data, without taking it."""
        cost_bytes, spaces = cost_of(command_bytes), (self.log, self.data)
        return all(
            space.has_space(cost_bytes, is_indivisible=True, adds_data=True) for space in spaces
        )

    def measure(self, waiting_bytes: int, waiting_count: int, *, is_urgent: bool = False) -> bool:
        """Measure the space, unless that was done recently; return whether it was measured.

        Call this regularly; the arguments are those of `reserve`.
        """
        interval_s = tight_interval_s if is_urgent or self.is_tight else measure_interval_s
        if clock.monotonic() - self._measured_s < interval_s:
            return False
        self.measure_now(waiting_bytes, waiting_count)
        return True

    def measure_now(self, waiting_bytes: int, waiting_count: int) -> None:
        """Measure the space; the arguments are those of `reserve`."""
        self._measured_s = clock.monotonic()
        promised_bytes = cost_of(waiting_bytes, waiting_count)
        self.log.measure(promised_bytes)
        self.data.measure(promised_bytes)

    def _fits(self, cost_bytes: int, *, is_indivisible: bool, adds_data: bool) -> bool:
        for space in (self.log, self.data):
            space.short = not space.has_space(
                cost_bytes, is_indivisible=is_indivisible, adds_data=adds_data
            )
        return not (self.log.short or self.data.short)


def reserve_of(disk_bytes: int) -> int:
    """Return the reserve on a file system of *disk_bytes*."""
    return min(limits.disk_reserve_bytes_max, int(disk_bytes * limits.disk_reserve_share))


def reusable_bytes(environment: Environment) -> int:
    """Return the disk space that the free pages of *environment* take."""
    return max(environment.free_page_count() * page_bytes - environment.hole_bytes(), 0)


def cost_of(command_bytes: int, command_count: int = 1) -> int:
    """Return the disk space that proposals may take if both environments are on one file system."""
    return 2 * (command_bytes + command_count * command_pages * page_bytes)


def is_large(command_bytes: int, command_count: int) -> bool:
    """Return whether proposals may need contiguous pages."""
    return command_bytes > command_count * one_page_bytes_max
