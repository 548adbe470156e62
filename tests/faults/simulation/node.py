"""A node from start to crash: the production code on simulated disks, network and time."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from regatta.base.errors import ResourceExhausted
from regatta.cluster.replica._pending import PendingWrite
from regatta.cluster.replica.ready import ReadyHandler
from regatta.cluster.replica.replica import Replica
from regatta.raft import (
    APPEND_THREAD,
    Config,
    Core,
    HardState,
    Message,
    Ready,
    Role,
    Snapshot,
    SnapshotTemporarilyUnavailable,
    StableLog,
    StepError,
)
from tests.faults.simulation.disk import LogDisk, MachineDisk
from tests.faults.simulation.queues import Log, Machine
from tests.faults.simulation.scenario import tick_units

if TYPE_CHECKING:
    from tests.faults.simulation.simulation import Simulation

GROUP = 1
delay_units_max = 20


class WatchedCore(Core):
    """A core that passes all its output to the invariant checks."""

    def __init__(self, node: Node, config: Config, log: StableLog) -> None:
        super().__init__(config, log)
        self._node = node

    def ready(self) -> Ready:
        ready = super().ready()
        invariants, node = self._node.invariants, self._node.id
        for message in ready.messages:
            if message.to == APPEND_THREAD:
                invariants.logged(node, self, message)
        if ready.hard_state is not None:
            invariants.moved(node, self, ready.hard_state)
        if ready.soft_state is not None and ready.soft_state.role == Role.LEADER:
            invariants.elected(node, self)
        for state in ready.read_states:
            self._node.note("may read at", state.index)
            reads = self._node.replica.reads
            # Responses may also arrive for requests of an earlier run.
            _, waiting = reads.asked.get(state.context, (0, [])) if reads else (0, [])
            self._node.clients.confirmed(node, state.index, waiting)
        return ready

    def step(self, message: Message) -> int:
        if message.sender == self.node:
            self._node.invariants.promised(self.node, message)
        try:
            return super().step(message)
        except StepError as error:
            # No node sends invalid messages, but the sender or this node may have been removed.
            if "peer not found" not in str(error):
                raise AssertionError(f"rejected a valid message: {error}") from error
            raise


class Node:
    """One run of one node. Its disks outlive it; after `crash` it does nothing."""

    def __init__(
        self, simulation: Simulation, node: int, disk: LogDisk, machine: MachineDisk
    ) -> None:
        self.id = node
        self.is_paused = False
        # Events that arrived during a pause, in order, as (action, argument).
        self.missed: list[tuple[object, object]] = []
        self.pace = 1.0  # clock rate, relative to a perfect clock
        self.scenario = simulation.scenario
        self.totals = simulation.totals
        self.clients = simulation.clients
        self.invariants = simulation.invariants
        self._simulation = simulation
        self._disk, self._machine_disk = disk, machine
        self._is_stopped = False
        self._recover_log()
        state = machine.state
        log = StableLog(
            disk,
            state.membership,
            state.index,
            state.term,
            recent_bytes_max=self.scenario.recent_bytes_max,
            take_snapshot=self._take_snapshot,
        )
        config = Config(
            node=node,
            draw_timeout=simulation.draw,
            applied=state.index,
            async_storage_writes=True,
            **self.scenario.core,
        )
        self.core = WatchedCore(self, config, log)
        self.invariants.started(node, self.core, state)
        self.replica = Replica(GROUP, node, self.core, log, state.index)
        self._log = Log(self, disk)
        self._machine = Machine(self, machine, self._log)
        self.handler = ReadyHandler(
            simulation.random.getrandbits(64),
            self._log,
            self._machine,
            self._machine,
            self._send,
            self._on_broken,
            self._machine,
            reserve=self._reserve if self.scenario.passes_writes else None,
        )
        self._is_delaying = False
        self.handler.add(self.replica)

    def _recover_log(self) -> None:
        """Reset the log to a snapshot whose installation a crash has interrupted."""
        state = self._machine_disk.state
        # If the log was already reset, keep it: entries and a commit index may have followed.
        if self._machine_disk.installing and not self._disk.holds(state.index, state.term):
            # The crash may also have lost the snapshot's term. No vote in that term was lost,
            # because a vote is sent only once it is durable.
            if self._disk.state.term < state.term:
                self._disk.set_hard_state(HardState(term=state.term, commit=state.index))
            self._disk.reset(state.index, state.term)
            self._disk.sync(self._disk.asked_count)
        self._machine_disk.installing = False

    def _take_snapshot(self) -> Snapshot:
        state = self._machine_disk.state
        if state.index == 0:
            raise SnapshotTemporarilyUnavailable
        return Snapshot(state.index, state.term, state.membership, state.digest.to_bytes(4, "big"))

    # Events. Each returns whether it counts as a step.

    def tick(self, _: object = None) -> bool:
        if self.must_wait(self.tick):
            return False
        self._simulation.after(max(1, round(tick_units / self.pace)), self.tick)
        self.note("ticks")
        self.handler.check_deadlines(self.replica, self._simulation.now)
        self.core.tick()
        self.run()
        return True

    def receive(self, message: Message) -> bool:
        self.note("receives", message)
        self.handler.step(self.replica, message)
        self.run()
        return True

    def hear_unreachable(self, peer: int) -> bool:
        if self.must_wait(self.hear_unreachable, peer):
            return False
        self.note("cannot reach", peer)
        self.core.report_unreachable(peer)
        self.run()
        return True

    def hear_of_snapshot(self, report: tuple[int, bool]) -> bool:
        if self.must_wait(self.hear_of_snapshot, report):
            return False
        self.note("gets a snapshot report", report)
        self.core.report_snapshot(*report)
        self.run()
        return True

    def propose(self, write: PendingWrite) -> None:
        """Accept a client's write."""
        self.replica.proposed.append(write)
        for backlog in (self.handler.backlog, self.replica.backlog):
            backlog.add(1, len(write.command), write.work_us)

    def compact(self, entries_kept: int) -> None:
        """Compact the log, keeping the newest *entries_kept* applied entries."""
        self.note("compacts its log, keeping", entries_kept)
        self.handler.compactor.compact(self.replica, self.replica.applied - entries_kept)
        self.run()

    def crash(self) -> tuple[int, bool]:
        """Stop at once; return how many writes were lost and whether one was torn."""
        self._is_stopped = True
        random = self._simulation.random
        lost_count, is_torn = self._disk.crash(random, self._log.begun)
        self._machine_disk.crash(random)
        self.note("crashes and loses writes:", (lost_count, "one torn" if is_torn else "none torn"))
        return lost_count, is_torn

    def resume(self) -> None:
        """Resume after a pause, and replay the missed events."""
        if self.is_paused:
            self.is_paused = False
            for action, argument in self.missed:
                self._simulation.after(0, action, argument)
            self.missed.clear()

    @property
    def applied(self) -> int:
        """The state machine's applied index."""
        return self._machine_disk.state.index

    @property
    def is_leader(self) -> bool:
        return self.core.leader == self.id

    # Processing.

    def run(self) -> None:
        """Process all of the core's pending output."""
        self.handler.schedule(self.replica)
        while self.handler.has_work():
            self.handler.run()
        if self.handler.has_delayed() and not self._is_delaying:
            self._is_delaying = True
            self.after_up_to(delay_units_max, self._release_delayed)

    def _release_delayed(self, _: object) -> bool:
        if self.must_wait(self._release_delayed):
            return False
        self._is_delaying = False
        self.handler.release_delayed()
        return True

    def _reserve(self, _: Replica, command_bytes: int, work_us: int, count: int) -> None:
        """Reserve space for forwarded writes, and occasionally fail to."""
        if self._simulation.random.random() < 0.02:
            raise ResourceExhausted("the queue is full: nothing was written")
        for backlog in (self.handler.backlog, self.replica.backlog):
            backlog.add(count, command_bytes, work_us)

    def handle_finished(self) -> None:
        """Process the work that a disk has finished."""
        self.handler.take_finished()
        self.run()

    def _send(self, _: int, message: Message) -> None:
        self.invariants.promised(self.id, message)
        self._simulation.network.send(message)

    def _on_broken(self, _: Replica, error: Exception) -> None:
        raise error

    # Helpers.

    def after_up_to(self, units_max: int, action: Any) -> None:
        """Call *action* after a random delay of at most *units_max*."""
        self._simulation.after(1 + int(self._simulation.random.random() * units_max), action)

    def must_wait(self, action: object, argument: object = None) -> bool:
        """Return whether the node is stopped or paused. If paused, defer the action."""
        if self.is_paused and not self._is_stopped:
            self.missed.append((action, argument))
        return self._is_stopped or self.is_paused

    def note(self, what: str, detail: object = "") -> None:
        """Add an event of this node to the trace."""
        simulation = self._simulation
        simulation.trace.add((simulation.step, simulation.now, self.id, what, detail))
