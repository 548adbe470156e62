"""Decides which log entries a node keeps for members that lag: the newest ones of all groups."""

from collections import deque
from dataclasses import dataclass, replace

from regatta.base import limits
from regatta.cluster.replica.replica import Replica
from regatta.storage._env import Environment

segments_max = 16  # of the kept entries: at times there is one more
entry_bytes = 48  # on the disk for each entry, beside its command


@dataclass(frozen=True, slots=True)
class LogBounds:
    """Limits on the logs of a node. The two numbers of entries are for each group."""

    kept_bytes: int = limits.log_kept_bytes  # of the newest entries, of all groups together
    bytes_max: int = limits.log_bytes_max  # above it, the numbers of entries are ignored
    entries_min: int = limits.log_entries_min  # in a log before any are removed
    entries_kept: int = limits.log_entries_kept


def fitting(bounds: LogBounds, log: Environment) -> LogBounds:
    """Return *bounds*, lowered for a *log* on a small disk."""
    _, disk_bytes = log.disk_bytes()
    most = int(disk_bytes * limits.log_kept_share)
    return replace(
        bounds,
        kept_bytes=min(bounds.kept_bytes, most),
        bytes_max=min(bounds.bytes_max, 4 * most),
    )


class LogSegment:
    """Entries of all groups that were applied one after the other."""

    __slots__ = ("bytes", "ends")

    def __init__(self) -> None:
        self.bytes = 0
        # Of each group, the last index in it and the bytes up to there.
        self.ends: dict[Replica, tuple[int, int]] = {}


class Retention:
    """Decides which entries are removed from the logs: the oldest ones of all groups."""

    def __init__(self, bounds: LogBounds) -> None:
        self._bounds = bounds
        self._bytes = 0  # of all segments
        self._segments = deque([LogSegment()])
        # Entries that are kept only by their number; as in a segment.
        self._held: dict[Replica, tuple[int, int]] = {}
        self._held_bytes = 0

    def note(self, replica: Replica, size: int) -> list[tuple[Replica, int]]:
        """Note that *replica* has applied *size* more bytes.

        Returns the logs to compact, each with the last index to remove.
        """
        newest = self._segments[-1]
        newest.ends[replica] = replica.done, newest.ends.get(replica, (0, 0))[1] + size
        newest.bytes += size
        self._bytes += size
        if newest.bytes * segments_max < self._bounds.kept_bytes:
            return []
        self._segments.append(LogSegment())
        leaving: list[tuple[Replica, int]] = []
        while self._bytes - self._segments[0].bytes >= self._bounds.kept_bytes < self._bytes:
            self._release_segment(self._segments.popleft(), leaving)
        if self._bytes + self._held_bytes > self._bounds.bytes_max:
            leaving += [(held, end) for held, (end, _) in self._held.items()]
            self._held.clear()
            self._held_bytes = 0
        return leaving

    def remove(self, replica: Replica) -> None:
        """Remove a deleted group."""
        self._held_bytes -= self._held.pop(replica, (0, 0))[1]
        for segment in self._segments:
            segment.ends.pop(replica, None)

    def _release_segment(self, oldest: LogSegment, leaving: list[tuple[Replica, int]]) -> None:
        """Add to *leaving* what the numbers of entries allow, and keep the rest."""
        self._bytes -= oldest.bytes
        for replica, (end, size) in oldest.ends.items():
            held_bytes = self._held.pop(replica, (0, 0))[1]
            self._held_bytes -= held_bytes
            begin = replica.log.compacted_index
            target = begin
            if replica.done - begin >= self._bounds.entries_min:
                target = max(begin, min(end, replica.done - self._bounds.entries_kept))
                leaving.append((replica, target))
            if target < end:
                left_bytes = (held_bytes + size) * (end - target) // (end - begin)
                self._held[replica] = end, left_bytes
                self._held_bytes += left_bytes
