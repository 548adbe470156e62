"""Run the fault injection test with consecutive seeds: `make nemesis RUNS=30 SECONDS=60`."""

import argparse
import sys
import tempfile
from pathlib import Path

from tests.faults.nemesis.run import run, run_locks

LOG_CHARACTERS = 20_000  # printed from each node's log after a failed run


def main(arguments: list[str] | None = None) -> int:
    """Run all seeds, and return 1 if any run found a problem."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=10)
    parser.add_argument("--seconds", type=float, default=60.0)
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--only-locks", action="store_true", help="run only the lock clients")
    parser.add_argument(
        "--check-latency", action="store_true", help="also fail if a lock is taken over slowly"
    )
    options = parser.parse_args(arguments)
    run_one = run_locks if options.only_locks else run
    bad = 0
    for seed in range(options.first, options.first + options.runs):
        with tempfile.TemporaryDirectory() as folder:
            verdict = run_one(Path(folder), options.seconds, seed)
            if verdict.problems or (options.check_latency and verdict.delays):
                bad += 1
                for number, log in verdict.logs.items():
                    print(f"--- node {number}\n{log[-LOG_CHARACTERS:]}")
        print(f"seed {seed}: {verdict.text()}\n", flush=True)
    print(f"{options.runs} runs, {bad} with problems")
    return int(bad > 0)


if __name__ == "__main__":
    sys.exit(main())
