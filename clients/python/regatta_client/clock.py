"""The clock of all timeouts, retries and TTL renewals. Tests replace these functions."""

import time

monotonic = time.monotonic


def sleep(seconds: float) -> None:
    """Sleep as `time.sleep` does now: gevent may replace it after this module was loaded."""
    time.sleep(seconds)
