"""Simulated clients that continuously write and read at random nodes."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from regatta.base.errors import DeadlineExceeded, Outcome, RegattaError
from regatta.cluster.replica._pending import Deadline, PendingWrite
from regatta.cluster.replica.replica import PendingRead
from regatta.raft import Entry, ProposalDropped
from tests.faults.simulation.invariants import Violation
from tests.faults.simulation.node import Node

if TYPE_CHECKING:
    from tests.faults.simulation.simulation import Simulation

_number_bytes = 8  # a write begins with its number
deadline_timeouts = 5  # election timeouts that a client waits for a write


class Write(PendingWrite):
    """A client write with a deadline."""

    def __init__(self, clients: Clients, command: bytes, deadline: int) -> None:
        super().__init__(command, 1)
        self._clients, self._deadline = clients, deadline

    def complete(self, code: int, failure_branch: bool, payload: bytes) -> int:
        self._clients.acknowledged(self)
        return 0

    def fail(self, error: RegattaError) -> int:
        self._clients.refused(self, error)
        return 0

    def check_deadline(self, time_ns: int, is_dropped: bool) -> Deadline:
        if time_ns < self._deadline:
            return Deadline.WAITS
        if is_dropped:
            self._clients.refused(self, DeadlineExceeded("too late", outcome=Outcome.NOT_APPLIED))
        return Deadline.OVER


class Read(PendingRead):
    """A pending linearizable read. *floor* is the lowest index that it may observe."""

    is_wanted = True

    def __init__(self, clients: Clients, node: Node, floor: int) -> None:
        self.floor = floor
        self._clients = clients
        self._node = node

    def begin(self) -> None:
        self._clients.begun(self._node, self)

    def fail(self, error: RegattaError) -> None:
        """Do nothing: the error that stopped the replica ends the run."""


class Clients:
    """Issues writes and reads, and checks the responses."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation = simulation
        self._random = simulation.random
        self._count = 0
        self._forwarded: dict[bytes, int] = {}  # write number to the follower that received it
        self._refused: set[bytes] = set()  # numbers of writes reported as not written
        self._proposed: dict[bytes, int] = {}  # other write numbers, with their index once applied
        self._is_stopped = False
        self._seen = 0  # the newest entry that any client knows to be applied

    def start(self) -> None:
        """Start writing and reading."""
        self._simulation.after(1, self._write)
        self._simulation.after(1, self._read)

    def stop(self) -> None:
        """Stop writing."""
        self._is_stopped = True

    def _next_number(self) -> bytes:
        self._count += 1
        return self._count.to_bytes(_number_bytes, "big")

    def _some_node(self) -> Node | None:
        """Pick a node for a request, usually one that believes it is the leader."""
        simulation = self._simulation
        leaders = simulation.leaders()
        if leaders and self._random.random() < 0.8:
            return self._random.choice(leaders)
        node = simulation.nodes.get(1 + int(self._random.random() * simulation.scenario.node_count))
        return None if node is None or node.is_paused else node

    def _again(self, units: int, action: object) -> None:
        self._simulation.after(1 + int(self._random.random() * 2 * units), action)

    # Writes.

    def _write(self, _: object = None) -> bool:
        scenario = self._simulation.scenario
        self._again(scenario.write_units, self._write)
        node = self._some_node()
        if node is None or self._is_stopped:
            return False
        numbers = [self._next_number() for _ in range(self._random.randint(1, scenario.batch_max))]
        padding = bytes(int(self._random.random() * (scenario.payload_bytes_max + 1)))
        commands = [number + padding for number in numbers]
        node.note("is asked to write", len(numbers))
        if node.is_leader or scenario.passes_writes:
            self._proposed.update(dict.fromkeys(numbers, 0))
            deadline = self._simulation.now + deadline_timeouts * scenario.longest_election_units
            for command in commands:
                node.propose(Write(self, command, deadline))
        else:
            self._forward(node, commands)
        node.run()
        return True

    def _forward(self, node: Node, commands: list[bytes]) -> None:
        """Propose at a follower, whose core forwards the writes."""
        try:
            node.core.propose_batch(commands)
        except ProposalDropped:
            self._simulation.totals.writes_dropped += len(commands)
        else:
            self._forwarded.update((command[:_number_bytes], node.id) for command in commands)

    def acknowledged(self, write: Write) -> None:
        """Check and count an acknowledged write."""
        self._simulation.invariants.acknowledged(write.index, write.term, write.command)
        self._seen = max(self._seen, write.index)
        self._simulation.totals.writes_acknowledged += 1

    def refused(self, write: Write, error: RegattaError) -> None:
        """Record a failed write, whose outcome is either "not written" or unknown."""
        if error.outcome is Outcome.NOT_APPLIED:
            self._refused.add(write.command[:_number_bytes])
            self._simulation.totals.writes_dropped += 1

    def applied(self, node: int, entry: Entry) -> None:
        """Check an entry that a node has applied."""
        number = entry.data[:_number_bytes]
        if number in self._refused:
            raise Violation("truthful responses", f"{entry} was applied after it was rejected")
        if number in self._proposed:
            before = self._proposed[number] or entry.index
            if before != entry.index:
                raise Violation("at most once", f"{entry} was already applied at index {before}")
            self._proposed[number] = before
        if self._forwarded.get(number) == node:
            del self._forwarded[number]
            self._simulation.totals.writes_acknowledged += 1

    # Reads.

    def _read(self, _: object = None) -> bool:
        self._again(self._simulation.scenario.read_units, self._read)
        node = self._some_node()
        if node is None:
            return False
        node.note("is asked to read")
        # A sole voter needs no read index, and may not have applied the newest committed entry.
        is_latest = node.replica.is_latest
        floor = self._seen if is_latest else self._simulation.invariants.committed
        read = Read(self, node, floor)
        node.handler.read_when_latest(node.replica, read)
        node.run()
        return True

    def confirmed(self, node: int, index: int, reads: Iterable[PendingRead]) -> None:
        """Check the read index that a node has received."""
        for read in reads:
            assert isinstance(read, Read)
            self._simulation.invariants.read(node, index, read.floor)

    def begun(self, node: Node, read: Read) -> None:
        """Check a read that a node serves from its applied state."""
        self._simulation.invariants.read(node.id, node.applied, read.floor)
        self._seen = max(self._seen, node.applied)
        self._simulation.totals.reads += 1
