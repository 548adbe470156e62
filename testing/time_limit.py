"""Time limits for a test and for its cleanup.

pytest-timeout uses a process timer to raise an error in a test that runs too long. That cannot
interrupt a test that blocks in C, or whose cleanup also blocks. In those cases the process exits.
"""

import faulthandler
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TextIO

GRACE_S = 60.0  # for cleanup after the timeout error
_trace: TextIO | None = None


def write_trace_to(trace: TextIO) -> None:
    """Enable the hard limit. On a timeout or a crash, write the stack traces to *trace*."""
    global _trace
    _trace = trace
    faulthandler.enable(trace)


def end_process_after(limit_s: float) -> None:
    """Exit the process GRACE_S after the test's limit, if the hard limit is enabled."""
    if _trace is not None:
        faulthandler.dump_traceback_later(limit_s + GRACE_S, file=_trace, exit=True)


@contextmanager
def time_limit(limit_s: float) -> Iterator[None]:
    """Suspend the test's timeout during shared setup work, and apply *limit_s* instead."""
    left_s, _ = signal.setitimer(signal.ITIMER_REAL, 0)
    if left_s == 0:  # no test is running
        yield
        return
    _limit(limit_s)
    try:
        yield
    finally:
        _limit(left_s)


def _limit(limit_s: float) -> None:
    end_process_after(limit_s)
    signal.setitimer(signal.ITIMER_REAL, limit_s)
