"""Print the first seed that fails: `python -m tests.expiry.hunt STEPS SEED...`.

STEPS is ignored, because this simulation runs for a fixed virtual time.
"""

import logging
import sys

from tests.expiry.simulation import Simulation
from tests.expiry.simulation import Violation

if __name__ == "__main__":
    logging.disable()
    try:
        for seed in map(int, sys.argv[2:]):
            Simulation(seed).run()
    except Violation as violation:
        print(str(violation).splitlines()[-1])
