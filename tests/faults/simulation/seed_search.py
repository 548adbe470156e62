"""Print the first failing seed: `python -m tests.faults.simulation.seed_search STEPS SEED...`."""

import sys

from tests.faults.simulation.simulation import Failure, Simulation

if __name__ == "__main__":
    steps, *seeds = map(int, sys.argv[1:])
    try:
        for seed in seeds:
            Simulation(seed).run(steps)
    except Failure as failure:
        print(f"seed {failure.seed:4} step {failure.step:5}  {failure.check}")
