"""Limits the bytes per second between clusters. Copies get what changes leave over."""

import asyncio

from regatta.base import clock


class Throttle:
    """Bytes may pass while those before them have had their time."""

    def __init__(self, bytes_per_s: int) -> None:
        """0 is no limit."""
        self._bytes_per_s = bytes_per_s
        self.changes_s = 0.0  # from when on more changes may pass, on the monotonic clock
        self._copies_s = 0.0  # the same for copies

    def count(self, size: int, *, is_copy: bool) -> None:
        """Note that so many bytes pass."""
        if self._bytes_per_s:
            now_s, took_s = clock.monotonic(), size / self._bytes_per_s
            self._copies_s = max(self._copies_s, now_s) + took_s
            if not is_copy:
                self.changes_s = max(self.changes_s, now_s) + took_s

    async def wait_for_copy(self, most_s: float = float("inf")) -> bool:
        """Return true once more of a copy may pass, or false after *most_s*."""
        end_s = clock.monotonic() + most_s
        while (now_s := clock.monotonic()) < min(self._copies_s, end_s):
            await asyncio.sleep(min(self._copies_s, end_s) - now_s)
        return now_s >= self._copies_s
