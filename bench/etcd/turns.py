"""Measures two loads in alternate turns, and prints how they compare.

Changes in the machine's speed then affect both loads alike.
"""

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from bench.etcd.servers import Store
from testing import processes

HEAD = (
    "| row | unit | regatta | etcd | ratio | least-most | client's CPU | goal | result |\n"
    "|---|---|--:|--:|--:|--:|--:|---|---|"
)
CLIENT_BOUND_SHARE = 0.9
QUIET_S, QUIET_SHARE, QUIET_POLLS_MAX = 0.02, 0.25, 50

# Loads a server for one turn, and returns the number of requests, keys or events.
Load = Callable[[], int]


@dataclass(frozen=True)
class Turn:
    """The work and the cost of one turn, or of several."""

    count: int
    took_s: float
    server_s: float
    client_s: float

    @classmethod
    def total(cls, turns: Sequence["Turn"]) -> "Turn":
        """Return the sum of *turns*."""
        return cls(
            sum(turn.count for turn in turns),
            sum(turn.took_s for turn in turns),
            sum(turn.server_s for turn in turns),
            sum(turn.client_s for turn in turns),
        )


def cpu_us(turn: Turn) -> float:
    """Return the server's CPU time per request, key or event."""
    return turn.server_s / turn.count * 1e6


def elapsed_us(turn: Turn) -> float:
    """Return the elapsed time per request, key or event."""
    return turn.took_s / turn.count * 1e6


def rate(turn: Turn) -> float:
    """Return the requests, keys or events per second."""
    return turn.count / turn.took_s


@dataclass(frozen=True)
class Goal:
    """A bound on the ratio of two figures."""

    bound: float
    is_upper: bool

    def __str__(self) -> str:
        return f"at {'most' if self.is_upper else 'least'} {self.bound:g}"

    def result(self, value: float) -> str:
        """Return whether *value* meets the goal, as text."""
        return (
            "met" if (value <= self.bound if self.is_upper else value >= self.bound) else "missed"
        )


def at_most(bound: float) -> Goal:
    """Return the goal that a ratio does not exceed *bound*."""
    return Goal(bound, is_upper=True)


def at_least(bound: float) -> Goal:
    """Return the goal that a ratio reaches *bound*."""
    return Goal(bound, is_upper=False)


def cpu_when_quiet(store: Store) -> float:
    """Give the server up to a second to finish its deferred work; return its total CPU time."""
    used_s = processes.tree_cpu_s(store.server.process_id)
    for _ in range(QUIET_POLLS_MAX):
        time.sleep(QUIET_S)
        before_s, used_s = used_s, processes.tree_cpu_s(store.server.process_id)
        if used_s - before_s < QUIET_SHARE * QUIET_S:
            break
    return used_s


def measure(
    stores: Sequence[Store], loads: Sequence[Load], rounds: int, *, warm_up: bool = True
) -> list[list[Turn]]:
    """Run each load against its store *rounds* times, and return the turns of each load.

    A turn's CPU time counts from the end of the server's previous turn, so that work on a timer,
    such as a checkpoint, is included.
    """
    if warm_up:
        for load in loads:
            load()
    used_s = {store: cpu_when_quiet(store) for store in stores}
    measured: list[list[Turn]] = [[] for _ in loads]
    for _ in range(rounds):
        for store, load, turns in zip(stores, loads, measured, strict=True):
            begun_s, own_s = time.perf_counter(), time.thread_time()
            count = load()
            took_s, own_s = time.perf_counter() - begun_s, time.thread_time() - own_s
            before_s, used_s[store] = used_s[store], cpu_when_quiet(store)
            turns.append(Turn(count, took_s, used_s[store] - before_s, own_s))
    return measured


def number(value: float) -> str:
    """Format a figure with at least three significant digits."""
    return f"{value:,.0f}" if value >= 99.95 else f"{value:#.3g}"


def print_row(*cells: str) -> None:
    """Print a row of the table."""
    print("|", " | ".join(cells), "|")


def report(
    title: str,
    unit: str,
    measured: list[list[Turn]],
    figure: Callable[[Turn], float],
    goal: Goal | None = None,
    *,
    is_sequential: bool = False,
    same_server: bool = False,
) -> None:
    """Print the *figure* of two loads, and the ratio of the first to the second.

    If the load *is_sequential*, the server waits while the client works, so the client is the
    bottleneck as soon as it takes longer than the server.
    """
    totals = [Turn.total(turns) for turns in measured]
    first, second = map(figure, totals)
    ratios = [figure(one) / figure(other) for one, other in zip(*measured, strict=True)]
    shares = [total.client_s / total.took_s for total in totals]
    results = [goal.result(first / second)] if goal else []
    if max(shares) >= (0.5 if is_sequential else CLIENT_BOUND_SHARE):
        results.append("client-bound")
    figures = (number(first), number(second))
    print_row(
        title,
        unit,
        *(("; ".join(figures), "") if same_server else figures),
        number(first / second),
        f"{number(min(ratios))}-{number(max(ratios))}",
        "; ".join(f"{share * 100:.0f} %" for share in shares),
        str(goal or ""),
        ", ".join(results),
    )
