"""Compares Regatta's etcd API with etcd.

    python -m bench.etcd [--etcd=PROGRAM] [ROW]...

The servers share one core, and the client uses another. bench/README.md describes the rows.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from bench.etcd import capacity, keys, leases, lists, watches
from bench.etcd.options import Options
from bench.etcd.servers import calls_module
from bench.etcd.turns import HEAD
from bench.history.__main__ import shape
from bench.load.drive import client_module
from bench.load.table import machine
from bench.watch.servers import CLIENT_CORE, SERVER_CORE, etcd_program
from testing.program import ProgramError

COMPARISONS: dict[str, Callable[[Options], None]] = {
    "range": keys.single_range,
    "put": keys.put,
    "update": keys.update,
    "list": lists.paged_list,
    "watch": watches.watch,
    "leases": leases.leases,
}
ROWS = COMPARISONS | {"capacity": capacity.capacity}
SIZES: dict[str, tuple[float, str]] = {
    "rounds": (10, "turns of each server"),
    "turn-seconds": (1.0, "duration of a turn"),
    "keys": (10_000, "keys for range, put and update"),
    "value-bytes": (100, "size of a value, except for update and capacity"),
    "object-bytes": (2500, "size of a value for update and capacity"),
    "list-keys": (1_000_000, "keys of the long list; the short list has a tenth"),
    "page-keys": (500, "keys in a page of a list"),
    "etcd-page-step": (5, "etcd reads one in this many pages; 1 adds several minutes"),
    "watchers": (1000, "number of watchers"),
    "watch-connections": (10, "connections for watchers that have a stream each"),
    "leases": (10_000, "number of leases"),
    "lease-connections": (100, "connections for renewals"),
    "renewal-seconds": (5.0, "time between the renewals of a lease"),
    "gibibytes": (16.0, "total size of the values for capacity"),
}


def parse_arguments() -> tuple[list[str], Options]:
    """Return the selected rows and the options."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    add = parser.add_argument
    add("rows", nargs="*", metavar="ROW", help=f"{', '.join(ROWS)}; by default all but capacity")
    add("--etcd", metavar="PROGRAM", help="default: etcd in build/bin or PATH")
    add("--directory", type=Path, default=tempfile.gettempdir(), help="for data (%(default)s)")
    add("--shape", type=shape, default="8x32", help="connections x streams (%(default)s)")
    for name, (default, text) in SIZES.items():
        add(f"--{name}", type=type(default), default=default, help=f"{text} (%(default)s)")
    given = vars(parser.parse_intermixed_args())
    rows = given.pop("rows") or list(COMPARISONS)
    program = etcd_program(given["etcd"])
    given["etcd"] = program and shutil.which(program)
    if unknown := [row for row in rows if row not in ROWS]:
        parser.error(f"unknown row {unknown[0]!r}; choose from {', '.join(ROWS)}")
    for name in SIZES:
        if not given[name.replace("-", "_")] > 0:
            parser.error(f"--{name} must be positive")
    if min(given["shape"]) <= 0:
        parser.error("--shape must be positive")
    if not given["directory"].is_dir():
        parser.error(f"{given['directory']} is not a directory")
    if COMPARISONS.keys() & rows and not given["etcd"]:
        parser.error("could not find etcd; use --etcd=PROGRAM")
    return rows, Options(**given)


def first_line(*command: str | Path) -> str:
    """Return the first line of a command's output."""
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=60)
    return done.stdout.partition("\n")[0]


def print_head(rows: list[str], given: Options) -> None:
    """Describe the machine and the settings, and begin the table."""
    file_system = first_line("stat", "--file-system", "--format=%T", given.directory)
    print(f"{machine()}; no TLS, {given.shape[0]}x{given.shape[1]}")
    if given.etcd and COMPARISONS.keys() & rows:
        print(first_line(given.etcd, "--version"))
    if file_system in ("tmpfs", "ramfs"):
        print(f"Warning: syncs cost nothing on {file_system}. Use --directory to choose a disk.")
    print(f"\n{HEAD}")


def main() -> int:
    """Run the benchmark and return the exit code: 1 if any response was wrong."""
    rows, given = parse_arguments()
    if not {SERVER_CORE, CLIENT_CORE} <= os.sched_getaffinity(0):
        print(f"bench.etcd: needs CPUs {SERVER_CORE} and {CLIENT_CORE}", file=sys.stderr)
        return 2
    # Unwind, so that the servers are killed and their data is removed.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    calls_module()
    wrong_response = client_module().WrongResponse
    os.sched_setaffinity(0, {CLIENT_CORE})
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
    print_head(rows, given)
    exit_code = 0
    for row in rows:
        try:
            ROWS[row](given)
        except (ProgramError, wrong_response, OSError) as error:
            print(f"bench.etcd: {row}: {error}", file=sys.stderr)
            exit_code = 1
    return exit_code


if __name__ == "__main__":
    sys.exit(main())
