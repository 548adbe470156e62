"""Run the system test: `make system-test`. README.md describes it."""

import argparse
import itertools
import os
import secrets
import sys
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from tests.faults.system.generator import generate, usual_operations
from tests.faults.system.operations import OPERATIONS
from tests.faults.system.player import check_script
from tests.faults.system.reports import Coverage, Report
from tests.faults.system.running import Runner
from tests.faults.system.script import Script
from tests.faults.system.shrinking import Shrinker

# Hashes decide the order of sets, and loading the system's certificates is slow.
ENVIRONMENT = {"PYTHONHASHSEED": "0", "SSL_CERT_FILE": os.devnull, "TZ": "UTC"}


def operations(text: str) -> list[str]:
    if unknown := [name for name in text.split(",") if name not in OPERATIONS]:
        raise argparse.ArgumentTypeError(f"unknown operation {unknown[0]}")
    return text.split(",")


def parser() -> argparse.ArgumentParser:
    found = argparse.ArgumentParser("python -m tests.faults.system", description=__doc__)
    add = found.add_argument
    add("scripts", nargs="*", type=Path, help="replay these files instead of generating scripts")
    add("--first", type=int, help="the first seed; by default a fresh one")
    add("--seeds", type=int, help="how many seeds to run, also for each file")
    add("--seconds", type=float, help="how long to begin new seeds")
    add("--with", dest="required", type=operations, default=[], help="operations for every seed")
    add("--without", dest="omitted", type=operations, default=[], help="operations for no seed")
    add("--jobs", type=int, default=os.cpu_count(), help="concurrent runs")
    add("--daemons", action="store_true", help="run real daemons in real time")
    add("--release", default="", help="begin with daemons of this commit, and upgrade them")
    add("--trace", action="store_true", help="print the steps, the states and the nodes' logs")
    add("--pairs", action="store_true", help="list the missing pairs, and count each operation")
    add("--keep-going", action="store_true", help="continue after a failure")
    add("--shrink", type=float, default=0, metavar="SECONDS", help="time for shrinking a failure")
    add("--output", type=Path, default=Path("build/system"), help="where failures are saved")
    return found


def scripts_for(options: argparse.Namespace) -> Iterator[Script]:
    for path in options.scripts:
        try:
            check_script(script := Script.parse(path.read_text("utf-8-sig")))
        except (OSError, ValueError) as error:
            sys.exit(f"{path}: {error}")
        first = script.setup.get("seed", 0)
        yield from map(script.with_seed, range(first, first + (options.seeds or 1)))
    if not options.scripts:
        first = secrets.randbelow(10**9) if options.first is None else options.first
        print(f"the first seed is {first}")
        until_s = time.monotonic() + (options.seconds or float("inf"))
        for seed in itertools.islice(
            itertools.count(first), options.seeds or (None if options.seconds else 1)
        ):
            if time.monotonic() > until_s:
                return
            yield generate(seed, options.release, options.required, options.omitted)


def save(report: Report, path: Path) -> str:
    comment = "".join(f"# {line}\n" for line in [report.summary, *report.details.splitlines()])
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text := f"{comment}{report.script}")
    return text


def main() -> int:
    options, begun_s = parser().parse_args(), time.monotonic()
    runner = Runner(
        options.daemons or bool(options.release),
        options.trace,
        1 if options.trace else options.jobs,
    )
    coverage, results = Coverage(), Counter()
    for report in runner.run_all(scripts_for(options)):
        coverage.add(report.coverage)
        results[report.summary] += 1
        if report.summary:
            path = options.output / f"{report.script.setup.get('seed', 0)}.txt"
            print(f"FAILED {path}: {report.summary}", flush=True)
            save(report, path)
            if options.shrink:
                print(
                    save(
                        Shrinker(Runner(runner.uses_daemons), report, options.shrink).shrink(), path
                    )
                )
            elif not options.keep_going:
                print(report.details)
            if not options.keep_going:
                break
    if not options.scripts:
        names = list(OPERATIONS) if options.release else usual_operations()
        print(*coverage.lines(names, in_full=options.pairs), sep="\n")
    passed = results.pop("", 0)
    for summary, count in results.most_common() if options.keep_going else ():
        print(f"{count:5} {summary}")
    print(
        f"{passed} runs passed and {results.total()} failed in {time.monotonic() - begun_s:.0f} s"
    )
    return int(bool(results))


if __name__ == "__main__":
    if not ENVIRONMENT.items() <= os.environ.items():
        os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], os.environ | ENVIRONMENT)
    sys.exit(main())
