"""Estimates how old this node's data may be, in ticks.

The estimate is for operators: a group is current while its leader sends messages, and all entries
that are known to be committed are applied. `Leaders` decides what reads may be answered with.
"""

from regatta.cluster.replica.replica import Replica


class Staleness:
    """The groups that may lack writes."""

    def __init__(self) -> None:
        # With the tick as of which they were current, and the entry that must be applied for a
        # later one, 0 while that is unknown.
        self._late: dict[Replica, tuple[int, int]] = {}

    def update(self, replica: Replica, now: int) -> None:
        """Update a group in a tick."""
        core = replica.core
        since, awaited = self._late.get(replica, (now, 0))
        if not core.leader or replica.failure:
            awaited = 0
        elif replica.applied >= core.committed:
            self._late.pop(replica, None)
            return
        elif not awaited:
            awaited = core.committed
        elif replica.applied >= awaited:  # it keeps up, although entries are pending at each check
            since, awaited = now, core.committed
        self._late[replica] = since, awaited

    def on_leader_down(self, replica: Replica, heard: int) -> None:
        """Note that a group's leader is down, whose last message came in tick *heard*."""
        self._late.setdefault(replica, (heard, 0))

    def remove(self, replica: Replica) -> None:
        """Remove a group whose table was deleted."""
        self._late.pop(replica, None)

    def oldest(self, now: int) -> int:
        """Return for how many ticks the most stale group has not been current; for any thread."""
        return max([now - since for since, _ in list(self._late.values())], default=0)
