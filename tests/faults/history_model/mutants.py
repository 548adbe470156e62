"""Mutants that the history model must detect: `python -m tests.faults.history_model.mutants`."""

import sys
from collections.abc import Sequence
from pathlib import Path

from testing import mutation

SEEDS_MAX = 3  # each takes as long as hundreds of simulations
STEPS = 500_000  # only sets the detector's timeout

search = mutation.simulation_detector("tests.faults.history_model.seed_search")


def detect(prefix: Sequence[str], seeds: Sequence[int], _steps: int) -> str:
    return search(prefix, list(dict.fromkeys(seeds))[:SEEDS_MAX], STEPS)


HISTORY = mutation.MutantSet(
    "history", mutation.read_mutants(Path(__file__).with_name("mutants.txt")), detect
)

if __name__ == "__main__":
    sys.exit(mutation.main([HISTORY]))
