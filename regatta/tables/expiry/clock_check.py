"""Suspends expiry while the system clock disagrees with the cluster time."""

import logging

from regatta.cluster.replica.cluster_time import differs_ms_max

log = logging.getLogger("regatta.expiry")


class ClockCheck:
    """Compares the system clock with the cluster time.

    If they differ by much, one of them is wrong, and it is not safe to delete keys.
    """

    def __init__(self) -> None:
        self.is_wrong = False  # result of the last check

    def agrees(self, ahead_ms: int) -> bool:
        """Return whether the offset *ahead_ms* is acceptable; log when the result changes."""
        is_wrong = abs(ahead_ms) > differs_ms_max
        if is_wrong and not self.is_wrong:
            log.warning(
                "the system clock is %.0f s %s the cluster time: expiry is suspended in the tables "
                "that this node leads. Correct the clock. If it is correct, stop all nodes, delete "
                "the file regatta.alive in each data directory, and start the nodes again",
                abs(ahead_ms) / 1000,
                "behind" if ahead_ms > 0 else "ahead of",
            )
        elif self.is_wrong and not is_wrong:
            log.warning("the system clock agrees with the cluster time again: expiry has resumed")
        self.is_wrong = is_wrong
        return not is_wrong
