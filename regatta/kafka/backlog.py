"""A backlog that one node reads for the whole cluster. This module uses no clock or network.

Nodes share the partitions of a topic, but only a node that reads all of them can order their
records. So the node that was assigned partition 0 reads a backlog alone, and the others wait. They
exchange no messages: each of them compares the stored positions with the ends of the partitions.
"""

from collections.abc import Collection, Mapping

stall_s_max = 15.0  # time without progress before reading continues unordered


class TopicBacklog:
    """The records that a topic had, and its table lacked, when a node began to read."""

    def __init__(self, ends: Mapping[int, int], assigned: Collection[int], now_s: float) -> None:
        """*ends* has all partitions of the topic; the group has *assigned* some to this node."""
        self._ends, self._assigned = ends, set(assigned)
        self.is_reader = 0 in assigned
        self.borrowed = sorted(ends.keys() - self._assigned) if self.is_reader else []
        self._left: dict[int, int] = {}
        self._progress_s = now_s

    def needs_one_reader(self, positions: Mapping[int, int]) -> bool:
        """Return whether several partitions have a backlog, and this node must act on that."""
        behind = self._left_at(positions).keys()
        return len(behind) > 1 and not (self.is_reader and behind <= self._assigned)

    def is_over(self, positions: Mapping[int, int], now_s: float) -> bool:
        """Return whether the table has the whole backlog, or has stopped making progress.

        Positions never reach an end that follows a transaction marker, and a node of an older
        version reads only its own partitions.
        """
        left = self._left_at(positions)
        if left != self._left:
            self._left, self._progress_s = left, now_s
        return not left or now_s - self._progress_s >= stall_s_max

    def _left_at(self, positions: Mapping[int, int]) -> dict[int, int]:
        left = {
            partition: end - positions.get(partition, 0) for partition, end in self._ends.items()
        }
        return {partition: count for partition, count in left.items() if count > 0}
