"""Measures reads while the data is not in memory, and while the node is busy.

    python -m bench.isolation [--before=CHECKOUT] [--go-regatta=PROGRAM] [--scale=0.1] [ROW]...

bench/README.md describes the rows.
"""

import argparse
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import grpc

from bench.isolation import busy, cached, capacity, cold, packages, topics
from bench.isolation.options import Options
from bench.load.drive import client_module
from bench.load.table import machine
from testing.program import ProgramError

USUAL_ROWS: dict[str, Callable[[Options], None]] = {
    "cold": cold.cold,
    "packages": packages.packages,
    "busy": busy.busy,
    "kafka": topics.kafka,
    "cached": cached.cached,
}
ROWS = USUAL_ROWS | {
    "background": busy.background,
    "cold-jobs": cold.cold_jobs,
    "cold-kafka": topics.cold_kafka,
    "capacity": capacity.capacity,
    "evicted": capacity.evicted,
}


def parse_arguments() -> tuple[list[str], Options]:
    """Return the selected rows and the options."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    add = parser.add_argument
    add("rows", nargs="*", metavar="ROW", help=f"any of {', '.join(ROWS)}; by default the first 5")
    add("--before", type=Path, help="another built checkout")
    add("--go-regatta", type=Path, help="the program of Go Regatta, for the row packages")
    add("--only", action="append", default=[], metavar="JOB", help="a job or format to measure")
    add("--flag", action="append", default=[], dest="flags", help="a flag for the nodes")
    add("--tls", action="store_true", help="serve the API with TLS")
    add(
        "--client-policy",
        choices=("idle", "other"),
        default="idle",
        help="scheduling policy of the commands and the broker (%(default)s)",
    )
    add("--scale", type=float, default=1.0, help="factor for the numbers of keys")
    add("--seconds", type=float, default=6.0, help="duration of a repeated job (%(default)s)")
    add("--rounds", type=int, default=3, help="of which the median counts (%(default)s)")
    add("--directory", type=Path, help="for the data; it must be on a disk")
    given = vars(parser.parse_intermixed_args())
    rows, options = given.pop("rows"), Options(**given)
    if unknown := [row for row in rows if row not in ROWS]:
        parser.error(f"unknown row {unknown[0]!r}; choose from {', '.join(ROWS)}")
    if min(options.scale, options.seconds, options.rounds) <= 0:
        parser.error("--scale, --seconds and --rounds must be positive")
    return rows or list(USUAL_ROWS), options


def main() -> int:
    """Run the benchmark and return the exit code: 1 if any response was wrong."""
    rows, given = parse_arguments()
    errors = ProgramError, client_module().WrongResponse, grpc.RpcError, subprocess.SubprocessError
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
    print(f"{machine()}; {'TLS' if given.tls else 'plain text'}")
    for row in rows:
        print()
        try:
            ROWS[row](given)
        except (*errors, OSError) as error:
            print(f"isolation: {row}: {error}", file=sys.stderr)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
