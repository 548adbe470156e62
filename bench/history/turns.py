"""Compares the server CPU time of several loads, which take short turns in random order.

As in bench.load.turns, changes in the machine's speed then affect all loads alike.
"""

import random
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from statistics import median
from typing import Any

from bench.load.drive import RESPONSE_TIMEOUT_S
from bench.load.turns import TURN_S
from testing import processes
from testing.daemon import Server

HEAD = (
    "| load | CPU µs | compared with | CPU µs | ratio | least-most | overall ratio | goal |\n"
    "|---|--:|---|--:|--:|--:|--:|---|"
)

# A server, and a function that loads it for one turn and returns the number of requests or keys.
Load = tuple[Server, Callable[[], int]]


def sending(server: Server, client: Any) -> Load:
    """Return the load that a load client sends to *server*."""

    def take_turn() -> int:
        client.forget()
        client.run(TURN_S)
        client.finish(RESPONSE_TIMEOUT_S)
        return int(client.responded)

    return server, take_turn


@dataclass
class Cost:
    """The cost of one load."""

    # The CPU time per request in each turn, for each start of the servers.
    starts_us: list[list[float]] = field(default_factory=list)
    # The total includes what the server does between turns, such as checkpoints and trimming.
    total_s: float = 0.0
    count: int = 0

    @property
    def median_us(self) -> float:
        """The median of all turns."""
        return median(turn for turns in self.starts_us for turn in turns)


class Comparison:
    """The costs of named loads, over one or more starts of the servers."""

    def __init__(self, title: str) -> None:
        self._costs: dict[str, Cost] = defaultdict(Cost)
        self._title = title

    def measure(self, loads: dict[str, Load], rounds: int) -> None:
        """Give each load a turn to warm up, and then *rounds* turns that count."""
        for name, (_, take_turn) in loads.items():
            take_turn()
            self._costs[name].starts_us.append([])
        # For each server, the load that last had a turn, and the CPU time at its beginning.
        latest: dict[Server, tuple[Cost, float]] = {}

        def settle(server: Server) -> float:
            now_s = processes.tree_cpu_s(server.process_id)
            if server in latest:
                cost, begun_s = latest[server]
                cost.total_s += now_s - begun_s
            return now_s

        for _ in range(rounds):
            for name in random.sample(list(loads), len(loads)):
                (server, take_turn), cost = loads[name], self._costs[name]
                before_s = settle(server)
                latest[server] = cost, before_s
                count = take_turn()
                used_s = processes.tree_cpu_s(server.process_id) - before_s
                cost.starts_us[-1].append(used_s / count * 1e6)
                cost.count += count
        for server in latest:
            settle(server)

    def difference_us(self, name: str, other_name: str) -> float:
        """Return by how much one load costs more than another: the median of the rounds."""
        starts = zip(self._costs[name].starts_us, self._costs[other_name].starts_us, strict=True)
        return median(
            mine - theirs for turns in starts for mine, theirs in zip(*turns, strict=True)
        )

    def report(self, rows: list[tuple[str, str, float | None]]) -> None:
        """Print a table. A row names two loads, and the highest ratio that meets the goal."""
        print(f"{self._title}\n\n{HEAD}")
        for name, other_name, goal in rows:
            one, other = self._costs[name], self._costs[other_name]
            starts = [
                [mine / theirs for mine, theirs in zip(*turns, strict=True)]
                for turns in zip(one.starts_us, other.starts_us, strict=True)
            ]
            ratio = median(turn for turns in starts for turn in turns)
            medians = sorted(map(median, starts))
            spread = f"{medians[0]:.3f}-{medians[-1]:.3f}" if len(medians) > 1 else ""
            overall = (one.total_s / one.count) / (other.total_s / other.count)
            print(
                f"| {name} | {one.median_us:.3f} | {other_name} | {other.median_us:.3f} "
                f"| {ratio:.3f} | {spread} | {overall:.3f} | {verdict(goal, ratio, overall)} |"
            )


def verdict(goal: float | None, *ratios: float) -> str:
    """Return whether the ratios are at most *goal*, as text. It is unclear if only some are."""
    if goal is None:
        return ""
    word = "met" if max(ratios) <= goal else "missed" if min(ratios) > goal else "unclear"
    return f"{goal:g}: {word}"
