"""Injects faults and operator actions, one at a time at random intervals."""

from __future__ import annotations

from typing import TYPE_CHECKING

from regatta.raft import ChangeKind, ConfChange, ConfState, ProposalDropped, Transition
from tests.faults.simulation.network import Link
from tests.faults.simulation.node import Node

if TYPE_CHECKING:
    from tests.faults.simulation.simulation import Simulation

entries_kept_max = 12  # applied entries that a compaction keeps


CHANGES = (
    ChangeKind.ADD_NODE,
    ChangeKind.ADD_NODE,
    ChangeKind.REMOVE_NODE,
    ChangeKind.ADD_LEARNER_NODE,
    ChangeKind.UPDATE_NODE,
)


class Faults:
    """Chooses the next fault and its time. Every fault ends by itself."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation = simulation
        self._random = simulation.random
        self._counts = simulation.totals.faults
        self._names = list(simulation.scenario.faults)
        self._weights = list(simulation.scenario.faults.values())
        self._is_over = False

    def start(self) -> None:
        """Start injecting faults."""
        self._strike_later()

    def stop(self) -> None:
        """Stop injecting faults. Outages in progress end as scheduled."""
        self._is_over = True

    def _strike_later(self) -> None:
        mean = self._simulation.scenario.fault_units
        self._simulation.after(1 + int(self._random.expovariate(1 / mean)), self._strike)

    def _strike(self, _: object) -> bool:
        if self._is_over:
            return False
        self._strike_later()
        (name,) = self._random.choices(self._names, self._weights)
        return bool(getattr(self, f"_{name}")())

    def _outage(self) -> int:
        return 1 + int(self._random.random() * self._simulation.scenario.outage_units_max)

    def _a_node(self) -> Node | None:
        nodes = self._simulation.nodes
        running = [nodes[number] for number in sorted(nodes) if not nodes[number].is_paused]
        return self._random.choice(running) if running else None

    def _a_leader(self) -> Node | None:
        leaders = self._simulation.leaders()
        return self._random.choice(leaders) if leaders else None

    # Processes and clocks.

    def _crash(self) -> bool:
        return self._stop(self._a_node())

    def _crash_leader(self) -> bool:
        return self._stop(self._a_leader())

    def _power_cut(self) -> bool:
        for number in sorted(self._simulation.nodes):
            self._stop(self._simulation.nodes[number])
        return True

    def _stop(self, node: Node | None) -> bool:
        if node is None:
            return False
        lost_count, is_torn = self._simulation.stop(node.id)
        self._counts["crashes"] += 1
        self._counts["writes lost in a crash"] += lost_count
        self._counts["writes torn in a crash"] += is_torn
        # Some nodes restart almost at once, having lost only unsynced writes.
        outage = self._outage() if self._random.random() < 0.6 else 1 + self._outage() // 50
        self._simulation.after(outage, self._start, node.id)
        return True

    def _start(self, number: int) -> bool:
        return self._simulation.start(number)

    def _pause(self) -> bool:
        node = self._a_node()
        if node is None:
            return False
        self._counts["pauses"] += 1
        node.note("pauses")
        node.is_paused = True
        self._simulation.after(self._outage(), self._resume, node)
        return True

    def _resume(self, node: Node) -> bool:
        node.resume()
        return False

    def _clock(self) -> bool:
        node = self._a_node()
        if node is None:
            return False
        self._counts["clock rate changes"] += 1
        node.pace = self._simulation.draw_pace()
        node.note("changes its clock rate to", node.pace)
        return True

    # The network.

    def _partition(self) -> bool:
        nodes = self._all_nodes()
        self._random.shuffle(nodes)
        size = self._random.randint(1, len(nodes) - 1)
        return self._cut_off(nodes[:size], nodes[size:])

    def _isolate_leader(self) -> bool:
        leader = self._a_leader()
        if leader is None:
            return False
        others = [node for node in self._all_nodes() if node != leader.id]
        # Sometimes one follower stays with the leader, and receives entries that never commit.
        company = [others.pop(self._random.randrange(len(others)))] if len(others) > 2 else []
        if self._random.random() < 0.5:
            others += company
            company = []
        return self._cut_off([leader.id, *company], others)

    def _cut_off(self, here: list[int], there: list[int]) -> bool:
        self._counts["partitions"] += 1
        links = [(a, b) for a in here for b in there]
        return self._cut(links + [(b, a) for a, b in links], f"{here} from {there}")

    def _cut_off_later(self, halves: tuple[int, list[int]]) -> bool:
        return not self._is_over and self._cut_off([halves[0]], halves[1])

    def _all_nodes(self) -> list[int]:
        return list(range(1, self._simulation.scenario.node_count + 1))

    def _cut_one_way(self) -> bool:
        count = self._simulation.scenario.node_count
        sender = self._random.randint(1, count)
        receivers = [node for node in range(1, count + 1) if node != sender]
        receivers = self._random.sample(receivers, self._random.randint(1, len(receivers)))
        links = [(sender, receiver) for receiver in receivers]
        if self._random.random() < 0.5:
            links = [(b, a) for a, b in links]
        self._counts["links cut one way"] += len(links)
        return self._cut(links, f"one way: {links}")

    def _cut(self, links: list[Link], how: str) -> bool:
        self._simulation.note("the network is cut,", how)
        self._simulation.network.cut(links)
        self._simulation.after(self._outage(), self._mend, links)
        return True

    def _mend(self, links: list[Link]) -> bool:
        self._simulation.note("the network is restored:", links)
        self._simulation.network.mend(links)
        return True

    # Operator actions.

    def _campaign(self) -> bool:
        node = self._a_node()
        if node is None:
            return False
        self._counts["forced elections"] += 1
        node.note("is told to campaign")
        node.core.campaign()
        node.run()
        return True

    def _forget_leader(self) -> bool:
        node = self._a_node()
        if node is None:
            return False
        node.note("is told to forget its leader")
        node.core.forget_leader()
        node.run()
        return True

    def _transfer(self) -> bool:
        leader = self._a_leader()
        if leader is None:
            return False
        self._counts["leadership transfers"] += 1
        target = self._random.choice(leader.core.conf_state.voters)
        leader.note("is told to hand over to", target)
        leader.core.transfer_leader(target)
        leader.run()
        # Sometimes isolate the old leader, so that it does not learn of its successor.
        if self._random.random() < 0.4:
            others = [node for node in self._all_nodes() if node != leader.id]
            self._simulation.after(
                1 + int(self._random.random() * 40), self._cut_off_later, (leader.id, others)
            )
        return True

    def _compact(self) -> bool:
        node = self._a_node()
        if node is None:
            return False
        self._counts["logs compacted"] += 1
        node.compact(self._random.randint(0, entries_kept_max))
        return True

    def _change(self) -> bool:
        leader = self._a_leader()
        if leader is None:
            return False
        change = self._draw_change(leader.core.conf_state, leader.id)
        leader.note("is told to change the membership:", change)
        try:
            leader.core.propose_conf_change(change)
        except ProposalDropped:
            leader.note("drops it")
        leader.run()
        # Often propose a second change at once. The leader must not let it overtake the first.
        if self._random.random() < 0.4:
            self._simulation.after(self._random.randint(1, 30), self._change_again)
        return True

    def _change_again(self, _: object) -> bool:
        return self._change() if not self._is_over else False

    def _draw_replacement(self, voters: list[int], others: list[int], leader: int) -> ConfChange:
        """Draw a change that replaces as many voters as possible, so the halves barely overlap."""
        leaving = [node for node in voters if node != leader][: len(others)]
        changes = [(ChangeKind.REMOVE_NODE, node) for node in leaving]
        changes += [(ChangeKind.ADD_NODE, node) for node in others]
        transition = self._random.choice((Transition.JOINT_IMPLICIT, Transition.JOINT_EXPLICIT))
        return ConfChange(tuple(changes), transition)

    def _draw_change(self, state: ConfState, leader: int) -> ConfChange:
        """Draw a change that keeps enough voters, or one that leaves a joint membership."""
        random = self._random
        # Most operators transfer leadership before they remove the leader.
        is_careful = random.random() < 0.99
        if state.voters_outgoing and random.random() < 0.8:
            return ConfChange()
        others = [node for node in self._all_nodes() if node not in state.voters]
        if len(others) > 1 and random.random() < 0.3:
            return self._draw_replacement([*state.voters], others, leader)
        count = 1 if random.random() < 0.5 else random.randint(2, 3)
        voters = set(state.voters)
        changes = []
        nodes = random.sample(range(1, self._simulation.scenario.node_count + 1), count)
        for node in nodes:
            kind = random.choice(CHANGES)
            is_loss = kind in (ChangeKind.REMOVE_NODE, ChangeKind.ADD_LEARNER_NODE)
            too_few = len(voters) <= self._simulation.scenario.voters_min
            if is_loss and (too_few or (node == leader and is_careful)):
                kind = ChangeKind.ADD_NODE
            if kind == ChangeKind.ADD_NODE:
                voters.add(node)
            elif kind != ChangeKind.UPDATE_NODE:
                voters.discard(node)
            changes.append((kind, node))
        if count == 1 and random.random() < 0.4:
            return ConfChange(tuple(changes), v1=True)
        transition = random.choice(list(Transition)) if count > 1 or random.random() < 0.3 else 0
        return ConfChange(tuple(changes), Transition(transition))
