"""Run all sets of planted bugs, and exit with 1 if any bug survives: `make mutants`."""

import sys

from testing.mutation import main
from tests.expiry.planted import EXPIRY
from tests.kafka.planted import KAFKA
from tests.raft.mutants import CORE
from tests.simulation.mutants import RAFT

SETS = EXPIRY, KAFKA, RAFT, CORE

if __name__ == "__main__":
    sys.exit(main(SETS))
