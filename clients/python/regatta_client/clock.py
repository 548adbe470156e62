"""The clock of all timeouts, retries and TTL renewals. Tests replace these functions."""

import time

monotonic = time.monotonic


def sleep(seconds: float) -> None:
    """Call the current `time.sleep`: gevent may replace it after this module was loaded."""
    time.sleep(seconds)
