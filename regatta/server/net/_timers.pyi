from collections.abc import Callable
from contextvars import Context
from typing import Any, final

run_together_max: int  # due timers that run in one iteration
cancelled_kept_max: int  # cancelled timers that stay in the heap, or half of all, if that is more

@final
class Timer:
    """A scheduled call, with the methods of asyncio.TimerHandle."""

    def cancel(self) -> None:
        """Cancel the call, unless it has begun."""

    def cancelled(self) -> bool:
        """Return whether `cancel` was called."""

    def when(self) -> float:
        """Return the scheduled time."""

@final
class Timers:
    """The timers of an event loop. *report* is its `call_exception_handler`. Raises OSError."""

    def __new__(cls, report: Callable[[dict[str, Any]], object]) -> Timers: ...
    def __len__(self) -> int: ...
    @property
    def descriptor(self) -> int:
        """A timerfd that is readable while `run_due` has work."""

    def close(self) -> None:
        """Close the descriptor, and refuse new timers."""

    def call_later(
        self,
        delay: float,
        callback: Callable[..., object],
        *arguments: object,
        context: Context | None = None,
    ) -> Timer:
        """Call *callback* after *delay* seconds."""

    def call_at(
        self,
        when: float,
        callback: Callable[..., object],
        *arguments: object,
        context: Context | None = None,
    ) -> Timer:
        """Call *callback* when time.monotonic() reaches *when*."""

    def run_due(self) -> None:
        """Run the timers that are due, up to `run_together_max`."""
