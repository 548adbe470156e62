"""Mutants that the expiry simulation must detect: `python -m tests.unit.tables.expiry.mutants`."""

import sys
from pathlib import Path

from testing import mutation

EXPIRY = mutation.MutantSet(
    "expiry",
    mutation.read_mutants(Path(__file__).with_name("mutants.txt")),
    mutation.simulation_detector("tests.unit.tables.expiry.seed_search"),
)

if __name__ == "__main__":
    sys.exit(mutation.main([EXPIRY]))
