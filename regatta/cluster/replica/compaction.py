"""Compacts logs: removes old entries once their effects are durable and enough newer ones exist."""

import logging
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass

from regatta.base.errors import StartError
from regatta.cluster.replica.queues import ApplyQueue, Checkpoints
from regatta.cluster.replica.replica import Replica
from regatta.cluster.replica.retention import LogBounds, Retention
from regatta.raft import DamagedLog

logger = logging.getLogger("regatta.engine")


@dataclass(slots=True)
class Compaction:
    """A pending compaction of one log."""

    ticket: int  # number of applied items that must be durable first
    replica: Replica
    target: int  # last index to remove
    is_last: bool = False  # the group was deleted: remove its whole log


class Compactor:
    """Removes old entries from the logs of a node."""

    def __init__(
        self,
        machines: ApplyQueue,
        checkpoints: Checkpoints,
        schedule: Callable[[Replica], None],
        bounds: LogBounds,
    ) -> None:
        """*schedule* is called with a replica whose log has queued writes."""
        self._machines = machines
        self._checkpoints = checkpoints
        self._schedule = schedule
        self._retention = Retention(bounds)
        self._compacting: deque[Compaction] = deque()
        self.is_busy = False  # compactions are pending

    def note(self, replica: Replica, size: int) -> None:
        """Record that *replica* has applied *size* more bytes; compact logs that are too long."""
        if replica.is_deleted:
            return  # late results: the group must not be added again
        for old, target in self._retention.note(replica, size):
            self.compact(old, target)

    def compact(self, replica: Replica, target: int) -> None:
        """Remove the applied entries up to *target* once their effects are durable."""
        if not replica.is_installing and target > replica.log.compacted_index:
            self._put(Compaction(self._machines.committed, replica, target))

    def remove(self, replica: Replica) -> None:
        """Remove the log of a deleted group once its deletion is durable."""
        self._retention.remove(replica)
        last = replica.log.last_index()
        self._put(Compaction(self._machines.committed, replica, last, is_last=True))

    def _put(self, compaction: Compaction) -> None:
        self._compacting.append(compaction)
        self.is_busy = True
        self._checkpoints.ask()

    def take_durable(self, slice_max: int) -> bool:
        """Run up to *slice_max* compactions that are ready. Return whether more are ready."""
        while self._compacting and self._compacting[0].ticket <= self._checkpoints.durable:
            if not slice_max:
                return True
            slice_max -= 1
            done = self._compacting.popleft()
            if done.is_last or not (done.replica.is_installing or done.replica.failure):
                self._carry_out(done)
        self.is_busy = bool(self._compacting)
        return False

    def _carry_out(self, done: Compaction) -> None:
        """Remove one batch of entries, and requeue the compaction if any remain."""
        replica, target = done.replica, done.target
        if not done.is_last:
            # The core may read entries until it learns that they are applied.
            target = min(target, replica.core.applied)
        try:
            compacted = replica.log.compact(target)
        except (StartError, DamagedLog) as error:
            # These entries are no longer needed, so the damage is harmless.
            logger.warning("cannot compact the log of group %d for now: %s", replica.id, error)
            compacted = target
        else:
            self._machines.drop_outcomes(replica.id, compacted)
        if compacted < target:
            self._compacting.appendleft(done)
        elif done.is_last:
            replica.log.backing.remove()
        self._schedule(replica)
