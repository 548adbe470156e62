"""Run all mutant sets, and exit with 1 if any mutant survives: `make mutants`."""

import sys

from testing.mutation import main
from tests.faults.simulation.mutants import RAFT
from tests.faults.system.mutants import HISTORY, SYSTEM
from tests.integration.kafka.mutants import KAFKA
from tests.unit.raft.mutants import CORE
from tests.unit.tables.expiry.mutants import EXPIRY

SETS = EXPIRY, KAFKA, RAFT, CORE, HISTORY, SYSTEM

if __name__ == "__main__":
    sys.exit(main(SETS))
