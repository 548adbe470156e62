"""Print the first seed that fails: `python -m tests.unit.tables.expiry.seed_search STEPS SEED...`.

STEPS is ignored, because this simulation runs for a fixed virtual time.
"""

import logging
import sys

from tests.unit.tables.expiry.simulation import Simulation, Violation

if __name__ == "__main__":
    logging.disable()
    try:
        for seed in map(int, sys.argv[2:]):
            Simulation(seed).run()
    except Violation as violation:
        print(str(violation).splitlines()[-1])
