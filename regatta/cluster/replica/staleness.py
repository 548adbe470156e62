"""Estimates how old this node's data may be, in ticks.

The estimate is for operators. A group is current while its leader sends messages and all entries
known to be committed are applied. Reads are checked against `Leaders` instead.
"""

from regatta.cluster.replica.replica import Replica


class Staleness:
    """The groups that may lack writes."""

    def __init__(self) -> None:
        # For each group: the tick at which it was last current, and the index it must apply to
        # count as current again (0 while unknown).
        self._late: dict[Replica, tuple[int, int]] = {}

    def update(self, replica: Replica, now: int) -> None:
        """Update a group's staleness at tick *now*."""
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
        """Record that a group's leader is down. Its last message arrived at tick *heard*."""
        self._late.setdefault(replica, (heard, 0))

    def remove(self, replica: Replica) -> None:
        """Remove a group whose table was deleted."""
        self._late.pop(replica, None)

    def oldest(self, now: int) -> int:
        """Return the age of the most stale group, in ticks. Thread-safe."""
        return max([now - since for since, _ in list(self._late.values())], default=0)
