"""Fault injection for the expiry simulation: crashes, pauses, partitions and wrong clocks."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from regatta.cluster.replica.cluster_time import differs_ms_max

if TYPE_CHECKING:
    from tests.unit.tables.expiry.cluster import Node
    from tests.unit.tables.expiry.simulation import Simulation

after_ms = 30_000  # how long a run continues after a fault ends
HOUR_MS, DAY_MS = 3_600_000, 86_400_000
ERRORS_MS = (-DAY_MS, -HOUR_MS, -15_000, 15_000, HOUR_MS, DAY_MS)


class Faults:
    """Schedules faults. Each fault method starts one, and returns its duration and undo action."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation, self._random = simulation, simulation.random
        self.sides: dict[int, int] = {}  # each node's side of a network partition
        self.mute: set[int] = set()  # nodes that receive messages, but whose own are lost
        self.is_slow = False  # many messages are delayed
        # The cluster time may jump if it started from a wrong clock, or if all machines reboot.
        self.may_begin_anew = False
        self.active: dict[int, Callable[[], None]] = {}
        self.calm_since_ms: int | None = 0
        self._count = 0
        self._down_until_ms = 0  # all nodes stay down until then

    def plan(self, length_ms: int) -> None:
        """Plan the faults of a run."""
        kinds = (
            *(self.crash, self.crash, self.pause, self.pause, self.restart_all, self.long_outage),
            *(self.reboot_all, self.cut, self.slow, self.wrong_clock, self.wrong_clocks),
            *(self.hand_over, self.hand_over, self.crash_again, self.cut_one_way, self.cut_one_way),
        )
        if self._random.random() < 0.1:
            self._simulation.after(0, lambda: self._begin(self.wrong_clock))
        for _ in range(self._random.choice([0, 1, 1, 2, 3, 5])):
            kind = self._random.choice(kinds)
            self._simulation.after(
                self._random.randint(3000, length_ms), lambda kind=kind: self._begin(kind)
            )

    def _begin(self, kind: Callable[[], tuple[float, Callable[[], None]]]) -> None:
        simulation = self._simulation
        self._count += 1
        number = self._count
        simulation.note(f"fault: {kind.__name__}")
        simulation.totals[f"fault {kind.__name__}"] += 1
        length_ms, end = kind()
        self.active[number], self.calm_since_ms = end, None
        simulation.after(length_ms, lambda: self._end(number))

    def _end(self, number: int) -> None:
        if number in self.active:
            self.active.pop(number)()
            self._simulation.note("a fault ends")
            if not self.active:
                self.calm_since_ms = self._simulation.now
            self._simulation.end_ms = max(self._simulation.end_ms, self._simulation.now + after_ms)

    def end_all(self) -> None:
        """End the faults. If the cluster time is wrong, reset it as the log message advises."""
        simulation = self._simulation
        nodes = simulation.nodes.values()
        known = [node for node in nodes if node.is_running and node.clock.is_set]
        if any(abs(node.time.ahead_ms) > differs_ms_max for node in known):
            simulation.note("the operator resets the cluster time")
            self.may_begin_anew = True
            for node in nodes:
                node.stop()
                node.file = None, 0
            for node in nodes:
                simulation.after(1000, node.start)
        self.calm_since_ms = simulation.now

    # Processes.

    def _length_ms(self) -> int:
        return self._random.choice([300, 1100, 2000, 5000, 20_000, 60_000])

    def _node(self) -> Node:
        """Return a random node, with a bias towards the leader."""
        nodes, table = self._simulation.nodes, self._simulation.table
        if table.leader and self._random.random() < 0.5:
            return nodes[table.leader]
        return self._random.choice(list(nodes.values()))

    def _start(self, nodes: list[Node]) -> None:
        simulation = self._simulation
        for node in nodes:
            if not node.is_running and simulation.now >= self._down_until_ms:
                simulation.after(
                    self._random.randint(0, 1500), lambda node=node: self._start_one(node)
                )

    def _start_one(self, node: Node) -> None:
        if not node.is_running:
            node.start()
        awaiting, self._simulation.awaiting = self._simulation.awaiting, []
        for owner in awaiting:
            self._simulation.after(self._random.randint(0, 300), owner.renew)

    def crash(self) -> tuple[float, Callable[[], None]]:
        node = self._node()
        node.stop()
        return self._length_ms(), lambda: self._start([node])

    def crash_again(self) -> tuple[float, Callable[[], None]]:
        """Crash shortly after a start."""
        nodes = list(self._simulation.nodes.values())

        def again() -> None:
            for node in nodes:
                node.stop()
            self._simulation.after(500, lambda: self._start(nodes))

        for node in nodes:
            node.stop()
        self._simulation.after(8000, lambda: self._start(nodes))
        return 8000 + self._random.randint(1500, 4000), again

    def pause(self) -> tuple[float, Callable[[], None]]:
        node = self._node()
        node.is_paused = True
        return self._length_ms(), node.resume

    def restart_all(self) -> tuple[float, Callable[[], None]]:
        return self._stop_all(self._length_ms())

    def long_outage(self) -> tuple[float, Callable[[], None]]:
        return self._stop_all(self._random.choice([HOUR_MS, DAY_MS]))

    def reboot_all(self) -> tuple[float, Callable[[], None]]:
        """Reboot all machines, so that the time can only come from their system clocks."""
        self.may_begin_anew = True
        for node in self._simulation.nodes.values():
            node.boot_ms = self._simulation.now
        return self._stop_all(self._length_ms())

    def _stop_all(self, length_ms: int) -> tuple[float, Callable[[], None]]:
        nodes = list(self._simulation.nodes.values())
        for node in nodes:
            node.stop()
        self._down_until_ms = max(self._down_until_ms, self._simulation.now + length_ms)
        return length_ms, lambda: self._start(nodes)

    # The network.

    def cut(self) -> tuple[float, Callable[[], None]]:
        for number in self._simulation.nodes:
            self.sides[number] = self._random.randint(0, 1)
        return self._length_ms(), self.sides.clear

    def cut_one_way(self) -> tuple[float, Callable[[], None]]:
        node = self._node()
        self.mute.add(node.id)
        return self._length_ms(), lambda: self.mute.discard(node.id)

    def slow(self) -> tuple[float, Callable[[], None]]:
        self.is_slow = True
        return self._length_ms(), lambda: setattr(self, "is_slow", False)

    def hand_over(self) -> tuple[float, Callable[[], None]]:
        """Transfer leadership instantly. This is not a real fault."""
        group = self._random.choice(self._simulation.groups)
        group.hand_over()
        return 0, lambda: None

    # Clocks.

    def wrong_clock(self) -> tuple[float, Callable[[], None]]:
        return self._set_clocks([self._node()])

    def wrong_clocks(self) -> tuple[float, Callable[[], None]]:
        return self._set_clocks(list(self._simulation.nodes.values()))

    def _set_clocks(self, nodes: list[Node]) -> tuple[float, Callable[[], None]]:
        error_ms = self._random.choice(ERRORS_MS)

        def change(by_ms: int) -> None:
            for node in nodes:
                node.clock_error_ms += by_ms

        change(error_ms)
        return self._length_ms(), lambda: change(-error_ms)
