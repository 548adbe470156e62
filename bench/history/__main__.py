"""Measures the cost of history, of reading the past and of rollbacks.

    python -m bench.history [--before=CHECKOUT]... [--etcd=PROGRAM] [--scale=0.1] [ROW]...

The servers share one core, and the clients use another. bench/README.md describes the rows.
"""

import argparse
import os
import sys
from collections.abc import Callable
from pathlib import Path

import grpc

from bench.history import past, present, publishing, rollback, soak
from bench.history.options import Options
from bench.load.drive import client_module
from bench.load.table import LOAD_CPU, SERVER_CPU, machine
from testing.program import ProgramError

ROWS: dict[str, Callable[[Options], None]] = {
    "read": present.read,
    "put": present.put,
    "overwrite": present.overwrite,
    "batches": present.batches,
    "versions": past.versions,
    "scan": past.scan,
    "rollback": rollback.rollback,
    "publish": publishing.publish,
    "soak": soak.soak,
}


def shape(text: str) -> tuple[int, int]:
    """Parse CONNECTIONSxSTREAMS."""
    connections, streams = map(int, text.split("x"))
    return connections, streams


def parse_arguments() -> tuple[list[str], Options]:
    """Return the selected rows and the options."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    add = parser.add_argument
    add("rows", nargs="*", metavar="ROW", help=f"any of {', '.join(ROWS)}; by default all")
    add("--before", type=Path, action="append", default=[], help="another built checkout")
    add("--etcd", type=Path, help="the etcd program, for the row versions")
    add("--scale", type=float, default=1.0, help="factor for the numbers of keys")
    add("--seconds", type=float, default=50.0, help="duration of the soak (%(default)s)")
    add("--budget", help="--history.max-bytes for the soak, and for overwrites with a full budget")
    add("--rounds", type=int, default=20, help="turns per load and start (%(default)s)")
    add("--starts", type=int, default=3, help="starts of nodes that are compared (%(default)s)")
    add("--shape", type=shape, default="8x32", help="connections x streams (%(default)s)")
    given = vars(parser.parse_intermixed_args())
    rows, options = given.pop("rows"), Options(**given)
    if unknown := [row for row in rows if row not in ROWS]:
        parser.error(f"unknown row {unknown[0]!r}; choose from {', '.join(ROWS)}")
    if min(options.scale, options.seconds, options.rounds, options.starts, *options.shape) <= 0:
        parser.error("--scale, --seconds, --rounds, --starts and --shape must be positive")
    return rows or list(ROWS), options


def main() -> int:
    """Run the benchmark and return the exit code: 1 if any response was wrong."""
    rows, given = parse_arguments()
    if not {SERVER_CPU, LOAD_CPU} <= os.sched_getaffinity(0):
        print(f"history: needs CPUs {SERVER_CPU} and {LOAD_CPU}", file=sys.stderr)
        return 2
    wrong_response = client_module().WrongResponse
    os.sched_setaffinity(0, {LOAD_CPU})
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
    print(f"{machine()}; TLS, {given.shape[0]}x{given.shape[1]}, 100-byte values")
    for row in rows:
        print()
        try:
            ROWS[row](given)
        except (ProgramError, wrong_response, grpc.RpcError, OSError) as error:
            print(f"history: {row}: {error}", file=sys.stderr)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
