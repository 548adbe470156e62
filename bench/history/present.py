"""Measures what history adds to the cost of current reads and of writes."""

import random
from collections.abc import Iterator
from functools import partial
from itertools import islice

from bench.history.nodes import (
    BATCH_KEYS,
    HISTORY_OFF,
    Node,
    Servers,
    family_of,
    items_of,
    shuffled,
)
from bench.history.options import Options
from bench.history.turns import Comparison, Load, sending
from bench.load.pairs import Family
from testing.program import ProgramError
from testing.waiting import wait_until

KEYS = 250_000
ON, OFF, FULL = "history on", "history off", "history on, budget full"
SMALL_BUDGET = "16MiB"  # a few seconds of Puts fill it
TURN_KEYS = 5 * BATCH_KEYS


def start_all(servers: Servers, given: Options, flags: dict[str, list[str]]) -> dict[str, Node]:
    """Start a node for each checkout of --before, and one of this tree for each set of *flags*."""
    starts = {str(root): partial(servers.regatta, checkout=root) for root in given.before}
    starts |= {name: partial(servers.regatta, *words) for name, words in flags.items()}
    return {name: starts[name]() for name in random.sample(list(starts), len(starts))}


def filled_loads(
    servers: Servers, nodes: dict[str, Node], family: Family, *, puts: bool
) -> dict[str, Load]:
    """Store *family* in all nodes; return loads that read or write its keys in random order."""
    loads, numbers = {}, shuffled(family.pair_count)
    for name, node in nodes.items():
        node.write(items_of(family))
        node.write(items_of(family, numbers[::10]))  # so that there is some history
        loads[name] = sending(node.daemon, servers.load(node.daemon, numbers, puts=puts))
    return loads


def read(given: Options) -> None:
    """Compare reads of the newest value with those of the other checkouts."""
    family = family_of(given.scaled(KEYS))
    comparison = Comparison(f"read: the newest value of one of {family.pair_count:,} keys")
    for _ in range(given.starts):
        with Servers(given.shape) as servers:
            nodes = start_all(servers, given, {ON: [], OFF: [HISTORY_OFF]})
            comparison.measure(filled_loads(servers, nodes, family, puts=False), given.rounds)
    rows = [(name, str(root), 1.02) for root in given.before for name in (ON, OFF)]
    comparison.report([*rows, (ON, OFF, 1.02)])


def put(given: Options) -> None:
    """Compare Puts without history with those of the other checkouts."""
    if not given.before:
        print("put: skipped, because it needs --before")
        return
    family = family_of(given.scaled(KEYS))
    comparison = Comparison(f"put: overwriting one of {family.pair_count:,} keys")
    for _ in range(given.starts):
        with Servers(given.shape) as servers:
            nodes = start_all(servers, given, {OFF: [HISTORY_OFF]})
            comparison.measure(filled_loads(servers, nodes, family, puts=True), given.rounds)
            nodes[OFF].check(items_of(family))
    comparison.report([(OFF, str(root), 1.02) for root in given.before])


def overwrite(given: Options) -> None:
    """Compare Puts with and without history, while it grows and while it is trimmed."""
    family = family_of(given.scaled(KEYS))
    comparison = Comparison(f"overwrite: one of {family.pair_count:,} keys")
    flags = {OFF: [HISTORY_OFF], ON: [], FULL: given.budget_flags(SMALL_BUDGET)}
    for _ in range(given.starts):
        with Servers(given.shape) as servers:
            nodes = start_all(servers, given, flags)
            loads = filled_loads(servers, nodes, family, puts=True)
            filled = nodes[ON].history().revision
            fill_budget(nodes[FULL], loads[FULL])
            comparison.measure(loads, given.rounds)
            nodes[FULL].check(items_of(family))
            if nodes[ON].history().oldest_revision > filled:
                raise ProgramError("the default budget was used up; pass fewer --rounds")
            nodes[ON].check(items_of(family), revision=filled)
    others = [OFF, *map(str, given.before)]
    comparison.report([(name, other, 1.15) for other in others for name in (ON, FULL)])


def fill_budget(node: Node, load: Load) -> None:
    """Send *load* until the history of all earlier writes has been trimmed."""
    revision, (_, take_turn) = node.history().revision, load
    budget = node.status().bytes_max
    while node.history().oldest_revision <= revision:
        take_turn()
        # One turn can write several times a small budget before the trimmer next runs.
        wait_until(lambda: node.history().bytes <= budget, "the history to fit its budget")


def batches(given: Options) -> None:
    """Compare the cost of loading new keys in transactions, with and without history."""
    turn_keys = given.scaled(TURN_KEYS)
    family = family_of(turn_keys * (given.rounds + 1))
    comparison = Comparison(f"batches: one of {family.pair_count:,} new keys, in random order")

    def load_some(node: Node, items: Iterator[tuple[bytes, bytes]]) -> int:
        node.write(islice(items, turn_keys))
        return turn_keys

    numbers = shuffled(family.pair_count)
    for _ in range(given.starts):
        with Servers(given.shape) as servers:
            nodes = start_all(servers, given, {ON: [], OFF: [HISTORY_OFF]})
            loads: dict[str, Load] = {
                name: (node.daemon, partial(load_some, node, items_of(family, numbers)))
                for name, node in nodes.items()
            }
            comparison.measure(loads, given.rounds)
            for node in nodes.values():
                node.check(items_of(family))
    comparison.report([(ON, other, None) for other in (OFF, *map(str, given.before))])
