"""Print the first mismatch: `python -m tests.faults.history_model.seed_search STEPS SEED...`."""

import sys
import tempfile
from pathlib import Path

from tests.faults.history_model.nodes import started
from tests.faults.history_model.scenario import Mismatch, play

if __name__ == "__main__":
    try:
        for seed in map(int, sys.argv[2:]):
            with tempfile.TemporaryDirectory() as place, started("single", Path(place)) as nodes:
                play(nodes, "single", seed, rounds=2)
    except Mismatch as mismatch:
        print(" ".join(str(mismatch).split())[:150])
