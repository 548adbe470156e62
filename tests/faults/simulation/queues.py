"""The storage queues for the production ReadyHandler, on simulated disks and in simulated time.

Like a storage thread, each queue works on one batch at a time, and accepts new items meanwhile.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING
from zlib import crc32

from regatta.cluster.replica.replica import Result
from regatta.raft import ConfState, Entry, Snapshot, decode_conf_state
from tests.faults.simulation.disk import LogDisk, MachineDisk, State

if TYPE_CHECKING:
    from tests.faults.simulation.node import Node


class Log:
    """Syncs the log's disk, one sync at a time. Each sync covers all queued writes."""

    def __init__(self, node: Node, disk: LogDisk) -> None:
        self._node = node
        self._disk = disk
        self.begun = disk.asked_count  # the last write covered by the current sync

    @property
    def queued(self) -> int:
        return self._disk.asked_count

    @property
    def committed(self) -> int:
        return self._disk.done_count

    def flush(self) -> None:
        if self.begun == self._disk.done_count < self._disk.asked_count:
            self.begun = self._disk.asked_count
            self._node.after_up_to(self._node.scenario.sync_units_max, self._synced)

    def _synced(self, _: object = None) -> bool:
        if self._node.must_wait(self._synced):
            return False
        self._node.note("has synced writes:", self.begun - self._disk.done_count)
        # Sync one write at a time for the checks, since a later write may undo an earlier one.
        for count in range(self._disk.done_count + 1, self.begun + 1):
            self._disk.sync(count)
            self._node.handler.take_finished()
        self._node.run()
        return True


class Machine:
    """Applies committed entries one batch at a time, and keeps a digest of them."""

    def __init__(self, node: Node, disk: MachineDisk, log: Log) -> None:
        self._node = node
        self._disk = disk
        self._log = log
        # (number of results, work, number of log writes that must be durable first)
        self._waiting: deque[tuple[int, Callable[[], None], int]] = deque()
        self._is_busy = self._has_installed = False
        self._results: list[Result] = []
        self.committed = self.durable = 0

    # Input.

    def apply(self, _: int, entries: list[Entry], after: int = 0) -> None:
        if entries and not after:
            self._node.invariants.handed_out(self._node.id, entries)
        if entries:
            self._put(len(entries), lambda: self._apply(entries), after)

    def set_membership(self, _: int, membership: bytes, index: int = 0, term: int = 0) -> None:
        members, node = decode_conf_state(membership), self._node
        if node.is_leader and node.id not in members.voters + members.voters_outgoing:
            node.totals.seeds_without_recovery = 1
        self._put(1, lambda: self._set_membership(members, index, term))

    def drop_outcomes(self, _: int, last: int) -> None:
        """Do nothing: the simulation stores no outcomes."""

    def install(self, _: int, snapshot: Snapshot) -> None:
        self._put(1, lambda: self._install(snapshot))

    def finish(self, _: int) -> None:
        self._disk.installing = False

    def ask(self) -> None:
        """Schedule a checkpoint."""
        self._node.after_up_to(self._node.scenario.apply_units_max, self._make_checkpoint)

    def _put(self, count: int, work: Callable[[], None], after: int = 0) -> None:
        self._waiting.append((count, work, after))

    # Processing.

    def flush(self) -> None:
        if self._waiting and not self._is_busy and self._waiting[0][2] <= self._log.committed:
            self._is_busy = True
            self._node.after_up_to(self._node.scenario.apply_units_max, self._work)

    def take_group_results(self) -> list[tuple[int, list[Result]]]:
        results, self._results = self._results, []
        return [(self._node.replica.id, results)] if results else []

    def _work(self, _: object = None) -> bool:
        if self._node.must_wait(self._work):
            return False
        self._disk.sync()  # makes the earlier batches durable
        self.durable = self.committed
        count, work, _ = self._waiting.popleft()
        work()
        self.committed += count
        if self._has_installed:  # an installed snapshot is durable at once
            self.durable, self._has_installed = self.committed, False
        self._results += [(0, False, b"")] * count
        self._is_busy = False
        self._node.handle_finished()
        return True

    def _make_checkpoint(self, _: object = None) -> bool:
        if self._node.must_wait(self._make_checkpoint):
            return False
        self._disk.sync()
        self.durable = self.committed
        self._node.handle_finished()
        return True

    def _apply(self, entries: list[Entry]) -> None:
        self._node.invariants.handed_out(self._node.id, entries)  # also covers those queued early
        self._node.note("applies up to", entries[-1].index)
        for entry in entries:
            self._move(entry.index, entry.term, self._disk.state.membership, entry.data)
            if entry.data and not entry.kind:
                self._node.clients.applied(self._node.id, entry)

    def _set_membership(self, membership: ConfState, index: int, term: int) -> None:
        self._node.note("has the membership", membership)
        self._move(index, term, membership, b"")

    def _move(self, index: int, term: int, membership: ConfState, data: bytes) -> None:
        before = self._disk.state
        after = State(index, term, membership, crc32(data, before.digest ^ term))
        self._node.invariants.applied(self._node.id, before, after)
        self._disk.state = after

    def _install(self, snapshot: Snapshot) -> None:
        before = self._disk.state
        digest = int.from_bytes(snapshot.data, "big")
        after = State(snapshot.index, snapshot.term, snapshot.conf_state, digest)
        self._node.note("installs the snapshot", (snapshot.index, snapshot.term))
        self._node.invariants.installed(self._node.id, before, after)
        self._disk.install(after)
        if not self._node.scenario.passes_writes:
            self._disk.sync()
            self._has_installed = True
        self._node.totals.snapshots += 1
