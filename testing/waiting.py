"""Waits for conditions, with the one timeout that all tests share."""

import asyncio
import time
from collections.abc import Callable, Iterator
from typing import TypeVar

# Only a hang reaches this timeout, also on a busy machine. It is not a latency bound.
TIMEOUT_S = 120.0
FIRST_PAUSE_S = 0.0005
LONGEST_PAUSE_S = 0.02

Result = TypeVar("Result")
Description = str | Callable[[], object]


def wait_until(condition: Callable[[], Result | None], what: Description = "") -> Result:
    """Call *condition* until its result is true, and return the result.

    Raises TimeoutError with *what*, which may be a function that describes the current state.
    """
    pauses = _pauses(condition, what)
    while not (result := condition()):
        time.sleep(next(pauses))
    return result


async def wait_until_async(
    condition: Callable[[], Result | None], what: Description = ""
) -> Result:
    """Do what wait_until() does on the running event loop, whose time may be virtual."""
    pauses = _pauses(condition, what)
    while not (result := condition()):
        await asyncio.sleep(next(pauses))
    return result


def _pauses(condition: object, what: Description) -> Iterator[float]:
    """Yield growing pauses until the timeout, which is in real time."""
    deadline_s, pause_s = time.monotonic() + TIMEOUT_S, FIRST_PAUSE_S
    while time.monotonic() <= deadline_s:
        yield pause_s
        pause_s = min(2 * pause_s, LONGEST_PAUSE_S)
    description = what() if callable(what) else what or getattr(condition, "__qualname__", "")
    raise TimeoutError(f"timed out after {TIMEOUT_S:.0f} s: {description}")
