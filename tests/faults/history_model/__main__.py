"""Compare the history with a reference for many seeds: `make history-model`."""

import argparse
import tempfile
import time
from collections import Counter
from pathlib import Path

from tests.faults.history_model.nodes import SETUPS, started
from tests.faults.history_model.scenario import play


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=100, help="the first seed")
    parser.add_argument("--runs", type=int, default=5, help="seeds for each setup")
    parser.add_argument("--rounds", type=int, default=3, help="of about 90 operations, in each run")
    parser.add_argument("--setup", choices=SETUPS, action="append", help="the default is all")
    parser.add_argument("--counts", action="store_true", help="print how often each case occurred")
    options = parser.parse_args()
    seen: Counter[str] = Counter()
    for seed in range(options.first, options.first + options.runs):
        for setup in options.setup or SETUPS:
            start_s = time.monotonic()
            with tempfile.TemporaryDirectory() as place, started(setup, Path(place)) as nodes:
                seen += play(nodes, setup, seed, options.rounds)
            print(f"{setup}, seed {seed}: passed in {time.monotonic() - start_s:.0f} s", flush=True)
    for name in sorted(seen) if options.counts else ():
        print(f"{seen[name]:8}  {name}")


if __name__ == "__main__":
    main()
