"""Mutants that the Raft simulation must detect: `python -m tests.faults.simulation.mutants`."""

import sys
from pathlib import Path

from testing import mutation

RAFT = mutation.MutantSet(
    "raft",
    mutation.read_mutants(Path(__file__).with_name("mutants.txt")),
    mutation.simulation_detector("tests.faults.simulation.seed_search"),
)

if __name__ == "__main__":
    sys.exit(mutation.main([RAFT]))
