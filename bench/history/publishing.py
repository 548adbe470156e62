"""Measures `regatta load --replace`, and the `regatta rollback` that undoes a load."""

import os
import statistics
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from bench.history.options import Options
from bench.history.turns import verdict
from bench.load.rest_servers import python_of
from bench.load.table import LOAD_CPU, SERVER_CPU
from bench.loading import TABLE, Case, Cost, lines_of, timed
from testing.daemon import Certificate, Daemon
from testing.program import ProgramError

REPLACE = "replace: all keys changed"


def publish(given: Options) -> None:
    """Run the commands of each checkout at its own node, in turn. They share both cores."""
    count = given.scaled(1_000_000)
    costs: dict[tuple[str, Path | None], list[Cost]] = defaultdict(list)
    os.sched_setaffinity(0, {LOAD_CPU, SERVER_CPU})
    with tempfile.TemporaryDirectory(prefix="regatta-bench-") as name:
        write_files(Path(name), count)
        for start in range(given.starts):
            for checkout in [None, *given.before][:: -1 if start % 2 else 1]:
                for step, cost in measure(Path(name), checkout):
                    costs[step, checkout].append(cost)
    os.sched_setaffinity(0, {LOAD_CPU})
    print(f"publish: {count:,} keys; medians of {given.starts} starts\n")
    print("| command | seconds | CPU seconds | compared with | seconds | CPU | goal |")
    print("|---|--:|--:|---|--:|--:|---|")
    for (step, checkout), own in costs.items():
        if checkout is not None:
            continue
        others = [(one.name, costs[step, one], 1) for one in given.before if (step, one) in costs]
        if step.startswith("rollback"):
            others = [("replace", costs[REPLACE, None], 3)]
        wall_s, cpu_s = medians(own)
        head = f"| {step} | {wall_s:.2f} | {cpu_s:.2f} |"
        for other, theirs, goal in others:
            wall, cpu = wall_s / medians(theirs)[0], cpu_s / medians(theirs)[1]
            print(f"{head} {other} | {wall:.2f} | {cpu:.2f} | {verdict(goal, max(wall, cpu))} |")
        if not others:
            print(f"{head} | | | |")


def medians(costs: list[Cost]) -> tuple[float, float]:
    """Return the duration, and the CPU time of the command and the node."""
    cpu_s = statistics.median(cost.command_s + cost.node_s for cost in costs)
    return statistics.median(cost.wall_s for cost in costs), cpu_s


def write_files(directory: Path, count: int) -> None:
    """Write three inputs with the same keys and different values."""
    for name, mark in ("good", b""), ("bad", b"!"), ("unsorted", b"?"):
        with (directory / name).open("wb") as file:
            for chunk in lines_of(Case("jsonl", is_sorted=name != "unsorted"), count):
                file.write(chunk.replace(b'"value": "', b'"value": "' + mark))


def measure(inputs: Path, checkout: Path | None) -> Iterator[tuple[str, Cost]]:
    """Run all commands at a new node. Raises ProgramError if a result is wrong."""
    with tempfile.TemporaryDirectory(dir=inputs) as name:
        node = Daemon(Path(name), Certificate.make(Path(name)))
        if checkout is not None:
            node.executable = (*python_of(checkout.resolve()), "-m", "regatta")

        def load(file: str, *flags: str) -> Cost:
            return timed(node, checkout, ["load", TABLE, str(inputs / file), *flags])

        def roll_back() -> Cost:
            cost = timed(node, None, ["rollback", TABLE, "--yes"])
            timed(node, None, ["dump", TABLE])
            if (node.directory / "output").read_bytes() != (inputs / "good").read_bytes():
                raise ProgramError("the table differs from its state before the change")
            return cost

        with node:
            yield "replace: a new table", load("bad", "--replace")
            yield REPLACE, load("good", "--replace")
            yield "replace: no key changed", load("good", "--replace")
            yield "replace: all keys changed, unsorted", load("unsorted", "--replace")
            if checkout is None:
                yield "rollback of a replacement", roll_back()
                load("bad")
                yield "rollback of a plain load", roll_back()
