"""Pauses between retries, and polling for a condition."""

import asyncio
import math
import random
from collections.abc import Callable

from regatta.base import clock

# As a jitter: keeps nodes that have failed together from retrying together.
DOWN_TO_HALF = (0.5, 1.0)


class Backoff:
    """A pause that grows with each failure, from *first_s* up to *longest_s*.

    *jitter* is the range of a random factor for each pause. It does not affect the growth.
    """

    def __init__(
        self,
        first_s: float,
        longest_s: float,
        *,
        growth: float = 2.0,
        jitter: tuple[float, float] | None = None,
    ) -> None:
        self._first_s, self._longest_s = first_s, longest_s
        self._growth, self._jitter = growth, jitter
        self.current_s = first_s  # the next pause, without jitter

    def next_s(self) -> float:
        """Return the pause after a failure, and lengthen the following one."""
        pause_s = self.current_s
        self.grow()
        if self._jitter is None:
            return pause_s
        return min(pause_s * random.uniform(*self._jitter), self._longest_s)

    def grow(self) -> None:
        """Lengthen the next pause."""
        self.current_s = min(self.current_s * self._growth, self._longest_s)

    def reset(self) -> None:
        """Return to the first pause."""
        self.current_s = self._first_s


async def poll_until(
    condition: Callable[[], object], interval_s: float, timeout_s: float = math.inf
) -> bool:
    """Wait until *condition* is true and return True, or return False after *timeout_s*.

    The condition is checked at once, after each *interval_s*, and a last time at the timeout.
    """
    deadline_s = clock.monotonic() + timeout_s
    while not condition():
        left_s = deadline_s - clock.monotonic()
        if left_s <= 0:
            return False
        await asyncio.sleep(min(interval_s, left_s))
    return True
