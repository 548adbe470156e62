"""Limits the bytes per second between clusters. Changes have priority over full copies."""

import asyncio

from regatta.base import clock


class Throttle:
    """Delays each transfer until the previous ones have used their share of time."""

    def __init__(self, bytes_per_s: int) -> None:
        """A *bytes_per_s* of 0 means no limit."""
        self._bytes_per_s = bytes_per_s
        self.changes_s = 0.0  # when more changes may be sent, on the monotonic clock
        self._copies_s = 0.0  # when more of a full copy may be sent

    def count(self, size: int, *, is_copy: bool) -> None:
        """Account for *size* transferred bytes."""
        if self._bytes_per_s:
            now_s, took_s = clock.monotonic(), size / self._bytes_per_s
            self._copies_s = max(self._copies_s, now_s) + took_s
            if not is_copy:
                self.changes_s = max(self.changes_s, now_s) + took_s

    async def wait_for_copy(self, most_s: float = float("inf")) -> bool:
        """Wait until more of a copy may be sent and return True, or False after *most_s*."""
        end_s = clock.monotonic() + most_s
        while (now_s := clock.monotonic()) < min(self._copies_s, end_s):
            await asyncio.sleep(min(self._copies_s, end_s) - now_s)
        return now_s >= self._copies_s
