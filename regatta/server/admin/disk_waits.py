"""Sums up the reads that have waited for the disk, over the processes of a node."""

from typing import NamedTuple

from regatta.server.admin.node_parts import NodeParts


class UncachedReads(NamedTuple):
    """The reads since startup that needed pages which were not in memory."""

    short_count: int  # were set aside by an event loop
    short_wait_s: float  # how long those have waited
    long_count: int  # waited in a reader thread

    @property
    def total_count(self) -> int:
        """The number of reads of both kinds."""
        return self.short_count + self.long_count


def uncached_reads(node: NodeParts) -> UncachedReads:
    """Return the counts of a node. Safe to call from any thread."""
    waits = [node.engine.loader.waits, *(node.workers.disk_waits if node.workers else [])]
    return UncachedReads(
        sum(wait.read_count for wait in waits),
        sum(wait.total_ns for wait in waits) / 1e9,
        node.engine.snapshots.uncached_count,
    )
