"""Switchovers and promotions in a tree of clusters under load: `make failovers`.

The links between the clusters have latency and are partitioned. Exits with 1 unless no switchover
loses a write or copies a table, every write that a promotion loses is in the file that `rewind`
saves, no read fails, no reported lag is below the true lag, and all clusters end equal.
"""

import argparse
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

from testing.daemon import Certificate
from testing.waiting import TIMEOUT_S
from tests.integration.replication.clusters import Site
from tests.integration.replication.failovers.record import Record, time_of_day
from tests.integration.replication.failovers.scenario import SWITCHOVER_KINDS, Plan, Scenario
from tests.integration.replication.failovers.tree import Shape, Tree


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tests.integration.replication.failovers", description=__doc__
    )
    plan, shape = Plan(), Shape()
    for flag, default, text in (
        ("--seed", plan.seed, "of the steps and the load"),
        ("--switchovers", plan.switchovers, "planned changes of the leader"),
        ("--promotions", plan.promotions, "unplanned changes of the leader"),
        ("--rate", plan.rate, "writes per second, at most"),
        ("--regions", shape.regions, "clusters that follow the hub at first"),
        ("--edges", shape.edges, "clusters that follow each region at first"),
        ("--hub-nodes", shape.hub_nodes, "nodes of the hub"),
        ("--region-nodes", shape.region_nodes, "nodes of the first region"),
        ("--latency", shape.latency_s, "seconds from one cluster to another"),
        ("--release", shape.release, "that every second cluster runs; `make upgrades` builds it"),
        ("--patience", TIMEOUT_S, "seconds until a wait or a command fails"),
    ):
        parser.add_argument(flag, type=type(default), default=default, help=f"{text} ({default})")
    parser.add_argument("--errors", action="store_true", help="count failed writes by message")
    options = parser.parse_args()
    if min(options.regions, options.edges) < 1 or options.regions * options.edges < 2:
        parser.error("the tree needs two edges: one is delayed, and one selects tables")
    return options


def say(text: str) -> None:
    print(time_of_day(time.monotonic())[:8], text, flush=True)


def print_pauses(record: Record) -> None:
    print("longest time between two writes of a client, per switchover:")
    for kind in *dict.fromkeys(SWITCHOVER_KINDS), "all":
        if pauses_s := [one.pause_s for one in record.switchovers if kind in (one.kind, "all")]:
            median_s, max_s = statistics.median(pauses_s), max(pauses_s)
            print(f"{len(pauses_s):9,}  {kind}: median {median_s:.2f} s, max {max_s:.2f} s")


def print_errors(record: Record) -> None:
    causes = (one.error.rpartition("desc = ")[2] for one in record.writes if one.error)
    errors = Counter(re.sub(r"[0-9][0-9.]*", "N", one) for one in causes)
    print("failed writes:")
    for error, count in errors.most_common():
        print(f"{count:9,}  {error}")


def main() -> int:
    options = parse_arguments()
    shape = Shape(
        options.regions,
        options.edges,
        options.hub_nodes,
        options.region_nodes,
        options.latency,
        options.release,
    )
    place = Path(tempfile.mkdtemp(prefix="failovers-"))
    with ExitStack() as stack:
        tree = Tree(Site(place, Certificate.make(place), stack), shape, options.patience)
        say(f"seed {options.seed}: {len(tree.clusters)} clusters, {len(tree.nodes)} nodes, {place}")
        plan = Plan(options.seed, options.switchovers, options.promotions, options.rate)
        scenario = Scenario(tree, plan, say)
        try:
            counts = scenario.run()
        except (AssertionError, TimeoutError, subprocess.TimeoutExpired) as error:
            say(f"FAILED: {error}\nThe logs and the saved files remain in {place}")
            return 1
    shutil.rmtree(place)
    for name, count in sorted(counts.items()):
        print(f"{count:9,}  {name}")
    print_pauses(scenario.record)
    if options.errors:
        print_errors(scenario.record)
    say("passed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
