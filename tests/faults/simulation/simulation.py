"""One run: a group of nodes, a network, clients and faults, all from one seed.

The simulation is an event queue. A step is one delivered event: a message or tick that reaches a
node, a finished sync or apply batch, a client request, or a fault. Events for a stopped or paused
node do not count as steps.
"""

from __future__ import annotations

from collections.abc import Callable
from heapq import heappop, heappush
from random import Random

from regatta.raft import ConfState
from tests.faults.simulation.clients import Clients
from tests.faults.simulation.disk import LogDisk, MachineDisk, State
from tests.faults.simulation.faults import Faults
from tests.faults.simulation.invariants import Invariants, Violation
from tests.faults.simulation.network import Network
from tests.faults.simulation.node import Node
from tests.faults.simulation.scenario import alone, draw_scenario, tick_units
from tests.faults.simulation.totals import Totals, commits_min
from tests.faults.simulation.trace import Trace

Action = Callable[..., bool]

# Initial members start from a snapshot. Nodes that join later start empty.
first_index, first_term = 1, 1
timeouts_to_heal = 10  # in units of the longest election timeout


class Failure(Exception):
    """A failed run, with its cause, its step, and the events that led to it."""

    def __init__(self, simulation: Simulation, cause: Exception) -> None:
        self.seed, self.step, self.cause = simulation.seed, simulation.step, cause
        self.check = cause.check if isinstance(cause, Violation) else type(cause).__name__
        super().__init__(
            f"{simulation.trace}\n\nseed {self.seed} fails at step {self.step}: "
            f"{type(cause).__name__}: {cause}\n{simulation.scenario}"
        )


class Simulation:
    """The simulation of one seed. With a negative seed, the group starts with a single voter."""

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.random = Random(seed)
        self.now = 0  # units
        self.step = 0
        self.scenario = (
            draw_scenario(self.random) if seed >= 0 else alone(draw_scenario(self.random))
        )
        self.scenario.passes_writes = seed % 4 == 1
        self.totals = Totals(seeds=1)
        self.trace = Trace()
        self._queue: list[tuple[int, int, Action, object]] = []
        self._event_count = 0
        nodes = range(1, self.scenario.node_count + 1)
        self._disks, self._machines = {}, {}
        first = State(
            first_index, first_term, ConfState(self.scenario.voters, (), self.scenario.learners), 0
        )
        for node in nodes:
            is_member = node in self.scenario.voters + self.scenario.learners
            self._disks[node] = LogDisk(first_index, first_term) if is_member else LogDisk(0, 0)
            self._machines[node] = MachineDisk(first if is_member else State(0, 0, ConfState(), 0))
        self.invariants = Invariants(first, self._disks)
        self.network = Network(self)
        self.clients = Clients(self)
        self.nodes: dict[int, Node] = {}  # running nodes
        self.faults = Faults(self)
        for node in nodes:
            self.start(node)

    def run(self, step_count: int) -> Totals:
        """Run *step_count* steps, end all faults, and check that the group recovers.

        Raises Failure if an invariant is violated.
        """
        self.clients.start()
        self.faults.start()
        try:
            self._run_steps(step_count)
            self._heal()
        except Exception as cause:  # exceptions from the core are failures too
            raise Failure(self, cause) from cause
        return self._count()

    def _run_steps(self, step_count: int) -> None:
        queue = self._queue
        while self.step < step_count:
            self.now, _, action, argument = heappop(queue)
            if action(argument):
                self.step += 1

    def _count(self) -> Totals:
        totals = self.totals
        totals.steps = self.step
        totals.elections = self.invariants.leader_count
        totals.commits = self.invariants.committed - first_index
        totals.membership_changes = self.invariants.membership_change_count
        totals.seeds_that_count = int(totals.commits >= commits_min)
        return totals

    # Services for the components.

    def after(self, delay: int, action: Action, argument: object = None) -> None:
        """Call *action* with *argument* after *delay*. Simultaneous events keep their order."""
        self._event_count += 1
        heappush(self._queue, (self.now + delay, self._event_count, action, argument))

    def note(self, what: str, detail: object = "") -> None:
        """Add a global event to the trace."""
        self.trace.add((self.step, self.now, 0, what, detail))

    def draw(self, low: int, high: int) -> int:
        """Return a random number in [low, high]. Used for election timeouts."""
        return low + int(self.random.random() * (high - low + 1))

    def draw_pace(self) -> float:
        """Return a random clock rate, relative to a perfect clock."""
        error = self.scenario.clock_error
        return (
            self.random.uniform(0.5, 2.0)
            if error == 1.0
            else self.random.uniform(1 - error, 1 + error)
        )

    def leaders(self) -> list[Node]:
        """Return the nodes that believe they are the leader, by ascending id."""
        found = [self.nodes[number] for number in sorted(self.nodes)]
        return [node for node in found if node.is_leader and not node.is_paused]

    def start(self, number: int) -> bool:
        """Start a node, unless it is already running."""
        if number in self.nodes:
            return False
        node = Node(self, number, self._disks[number], self._machines[number])
        node.note("starts")
        node.pace = self.draw_pace()
        self.nodes[number] = node
        self.after(1 + int(self.random.random() * tick_units), node.tick)
        node.run()
        return True

    def stop(self, number: int) -> tuple[int, bool]:
        """Crash a node; return how many writes were lost and whether one was torn."""
        lost = self.nodes.pop(number).crash()
        self.network.stopped(number)
        return lost

    # Recovery.

    def _heal(self) -> None:
        """End all faults, then require a leader, a commit, and that all members catch up."""
        self.note("all faults end")
        if self.totals.seeds_without_recovery:
            return
        self.faults.stop()
        self.network.calm()
        self.scenario.clock_error = 0.0
        self.scenario.sync_units_max, self.scenario.apply_units_max = 3, 1
        election_ticks = self.scenario.core["election_ticks"]
        for number in range(1, self.scenario.node_count + 1):
            self.start(number)
            node = self.nodes[number]
            node.pace = 1.0
            # Use distinct timeouts: similar ones would cost an election or two.
            node.core.election_timeout = election_ticks + (number - 1) % election_ticks
            node.resume()
        if self._depends_on_a_leaver():
            self.totals.seeds_without_recovery = 1
            return
        self._watch_leaders()
        reached = self.invariants.committed
        self._wait_for(
            "leader and commit",
            lambda: self.invariants.committed > reached and bool(self.leaders()),
        )
        reached = self.invariants.committed
        self._wait_for("catch-up of all members", lambda: self._all_have_applied(reached))
        if self.scenario.passes_writes:
            self.clients.stop()
            self._wait_for("response to every write", self._all_have_responses)

    def _depends_on_a_leaver(self) -> bool:
        """Return whether nodes need the vote of a removed node, being unaware of its removal.

        If that node has the longest log, it rejects all candidates, and never campaigns itself.
        """

        def length(node: Node) -> tuple[int, int]:
            return node.replica.log.last_term, node.core.last_index

        def voters(node: Node) -> tuple[int, ...]:
            return node.core.conf_state.voters + node.core.conf_state.voters_outgoing

        nodes = self.nodes.values()
        leavers = [node for node in nodes if node.id not in voters(node)]
        return any(
            all(length(leaver) > length(node) for node in nodes if leaver.id in voters(node))
            and any(leaver.id in voters(node) for node in nodes)
            for leaver in leavers
        )

    def _watch_leaders(self, _: object = None) -> bool:
        """Restart removed nodes that still lead, since they may be configured not to step down."""
        for leader in self.leaders():
            state = leader.core.conf_state
            if leader.id not in state.voters + state.voters_outgoing:
                self.stop(leader.id)
                self.start(leader.id)
        self.after(tick_units, self._watch_leaders)
        return False

    def _wait_for(self, what: str, has_come: Callable[[], bool]) -> None:
        deadline = self.now + timeouts_to_heal * self.scenario.longest_election_units
        while not has_come():
            self.now, _, action, argument = heappop(self._queue)
            action(argument)
            if self.now > deadline:
                raise Violation("liveness", f"no {what} in {timeouts_to_heal} election timeouts")

    def _all_have_responses(self) -> bool:
        members = set(self.invariants.members())
        waiting = [node.replica for node in self.nodes.values() if node.id in members]
        return not any(one.forwarded or one.proposed or one.pending for one in waiting)

    def _all_have_applied(self, index: int) -> bool:
        return all(
            number not in self.nodes or self.nodes[number].applied >= index
            for number in self.invariants.members()
        )
