"""Stops expiry while the machine's clock contradicts the cluster's time."""

import logging

from regatta.cluster.replica.cluster_time import differs_ms_max

log = logging.getLogger("regatta.expiry")


class ClockCheck:
    """Compares the two. If they differ much, one is wrong, and must delete nothing."""

    def __init__(self) -> None:
        self.is_wrong = False  # at the last check

    def agrees(self, ahead_ms: int) -> bool:
        """Return whether the cluster's time is hardly *ahead*; log when that changes."""
        is_wrong = abs(ahead_ms) > differs_ms_max
        if is_wrong and not self.is_wrong:
            log.warning(
                "the clock of this machine is %.0f s %s the cluster's time: no pair expires in the "
                "tables that this node leads. Set the clock right. If it is right, stop all nodes, "
                "delete the file regatta.alive in the data directory of each, and start them",
                abs(ahead_ms) / 1000,
                "behind" if ahead_ms > 0 else "ahead of",
            )
        elif self.is_wrong and not is_wrong:
            log.warning("the clock of this machine agrees with the cluster's time: pairs expire")
        self.is_wrong = is_wrong
        return not is_wrong
