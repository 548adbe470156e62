"""Releases free pages to the file system, to make up for the growth of a file on a full disk.

A large value needs contiguous pages, and extends the file if LMDB finds none. Such values could
use up the file system beside any number of scattered free pages.

Only the file's own growth is made up for. Another program that fills the disk would take whatever
is released, and with it the space that deletes need. A hole also needs space when it is reused, so
a file only gets its first ones if its growth is a danger.
"""

import shutil

from regatta.base import limits
from regatta.storage._env import Environment
from regatta.storage.disk_reserve import reserve_of, reusable_bytes

# All are shares of the reserve.
high_share = 2.0  # with less free space, growth beside free pages counts
low_share = 0.5  # with less free space, all growth counts
first_share = 0.25  # of growth is tolerated while the file has no holes
kept_share = 0.25  # of free pages stays in the file
step_bytes = 4 * limits.MIB  # writers wait for one step


class PageRelease:
    """Decides how many free pages of an environment to release. Use it from one thread."""

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        # The growth still to make up for. A file with holes may have had some before the startup.
        self._owed_bytes = limits.disk_reserve_bytes_max if environment.hole_bytes() else 0
        # Whether it had more free pages than the reserve at the last run; None if not counted.
        self._had_free_pages: bool | None = None

    def run(self) -> None:
        """Release what is due."""
        growth_bytes = self._environment.take_growth_bytes()  # less what was released
        usage = shutil.disk_usage(self._environment.path)
        reserve_bytes = reserve_of(usage.total)
        missing_bytes = int(reserve_bytes * high_share) - usage.free
        if missing_bytes <= 0:
            self._owed_bytes, self._had_free_pages = 0, None
            return
        page_bytes = reusable_bytes(self._environment)
        has_holes = self._environment.hole_bytes() > 0
        urgent_bytes = max(int(reserve_bytes * low_share) - usage.free, 0)
        has_free_pages = page_bytes > reserve_bytes
        had_free_pages = has_free_pages if self._had_free_pages is None else self._had_free_pages
        if not (has_holes or had_free_pages):
            growth_bytes = min(growth_bytes, urgent_bytes)
        self._had_free_pages = has_free_pages
        self._owed_bytes = min(max(self._owed_bytes + growth_bytes, 0), missing_bytes)
        if not has_holes and self._owed_bytes < reserve_bytes * first_share:
            return
        left_bytes = min(self._owed_bytes, page_bytes - int(reserve_bytes * kept_share))
        while left_bytes > 0 and (
            released_bytes := self._environment.release_free_pages(min(left_bytes, step_bytes))
        ):
            left_bytes -= released_bytes
