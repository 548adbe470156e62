"""Compares the CPU time of a cached read with that of another checkout."""

import os
import random

from bench.history.nodes import Servers, family_of
from bench.history.present import KEYS, filled_loads
from bench.history.turns import Comparison
from bench.isolation.options import Options
from bench.load.table import LOAD_CPU

SHAPES, GOAL = ((8, 32), (64, 1)), 1.02
TURNS = 10  # for each second of --seconds


def cached(given: Options) -> None:
    """Print the ratio for each shape; the servers share one core, and use TLS."""
    if given.before is None:
        print("cached: skipped: it needs --before")
        return
    family, cores = family_of(given.scaled(KEYS)), os.sched_getaffinity(0)
    checkouts = {"this version": None, "before": given.before}
    os.sched_setaffinity(0, {LOAD_CPU})
    for connections, streams in SHAPES:
        comparison = Comparison(
            f"cached: one of {family.pair_count:,} keys, {connections}x{streams}"
        )
        for _ in range(2 * given.rounds):
            with Servers((connections, streams)) as servers:
                names = random.sample(list(checkouts), len(checkouts))
                nodes = {name: servers.regatta(checkout=checkouts[name]) for name in names}
                loads = filled_loads(servers, nodes, family, puts=False)
                comparison.measure(loads, max(round(TURNS * given.seconds / 2), 1))
        comparison.report([(*checkouts, GOAL)])
        print()
    os.sched_setaffinity(0, cores)
