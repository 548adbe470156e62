"""Log retention: a node keeps the newest entries across all groups for members that lag."""

from collections import deque
from dataclasses import dataclass, replace

from regatta.base import limits
from regatta.cluster.replica.replica import Replica
from regatta.storage._env import Environment

segments_max = 16  # the retained entries are split into this many segments, at times one more
entry_bytes = 48  # disk overhead per entry, in addition to its command


@dataclass(frozen=True, slots=True)
class LogBounds:
    """Limits on a node's logs. The two entry counts apply per group."""

    kept_bytes: int = limits.log_kept_bytes  # newest entries to keep, across all groups
    bytes_max: int = limits.log_bytes_max  # above this size, the entry counts and holds are ignored
    entries_min: int = limits.log_entries_min  # shorter logs are not compacted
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
    """A run of consecutively applied entries, across all groups."""

    __slots__ = ("bytes", "ends")

    def __init__(self) -> None:
        self.bytes = 0
        # Each group's last index and bytes in this segment.
        self.ends: dict[Replica, tuple[int, int]] = {}


class Retention:
    """Decides which entries to compact: the oldest across all groups."""

    def __init__(self, bounds: LogBounds) -> None:
        self._bounds = bounds
        self._bytes = 0  # of all segments
        self._segments = deque([LogSegment()])
        # Entries retained only because of entry counts or holds; same layout as LogSegment.ends.
        self._held: dict[Replica, tuple[int, int]] = {}
        self._held_bytes = 0

    def note(self, replica: Replica, size: int) -> list[tuple[Replica, int]]:
        """Record that *replica* has applied *size* more bytes.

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
        """Add the compactions that counts and holds allow to *leaving*, and retain the rest."""
        self._bytes -= oldest.bytes
        for replica, (end, size) in oldest.ends.items():
            held_bytes = self._held.pop(replica, (0, 0))[1]
            self._held_bytes -= held_bytes
            begin = replica.log.compacted_index
            target = begin
            if replica.done - begin >= self._bounds.entries_min:
                unneeded = replica.log_holds.limit(replica.done - self._bounds.entries_kept)
                target = max(begin, min(end, unneeded))
                leaving.append((replica, target))
            if target < end:
                left_bytes = (held_bytes + size) * (end - target) // (end - begin)
                self._held[replica] = end, left_bytes
                self._held_bytes += left_bytes
