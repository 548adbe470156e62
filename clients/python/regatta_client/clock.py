"""The clock of all timeouts, retries and TTL renewals. Tests replace these functions."""

import time

monotonic = time.monotonic
sleep = time.sleep
