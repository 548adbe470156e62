"""Benchmarks a three-node cluster, optionally compared with etcd, and prints a table.

    (cd bench/load/etcd && go build -o /tmp/etcd .)
    python -m bench.cluster.table --etcd=/tmp/etcd [--runs=3] [--seconds=3] [--only=TEXT]

All nodes share one core, and the load client has the other. The clusters are measured alternately.
--before adds a cluster of another built checkout.
"""

import argparse
import json
import math
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from bench.load.drive import Result
from bench.load.peers import EtcdNode
from testing.daemon import Certificate, Server, other_build
from testing.nodes import make_nodes
from testing.waiting import wait_until

PAIRS = 10_000
LINEARIZABLE = ("--linearizable",)
# Row name, options of bench.load.drive, shape, and whether requests go to the leader.
ROWS = (
    ("write", ("--writes=1",), "8x32", True),
    ("write", ("--writes=1",), "8x32", False),
    ("write", ("--writes=1",), "1x1", True),
    ("read, linearizable", LINEARIZABLE, "8x32", True),
    ("read, linearizable", LINEARIZABLE, "8x32", False),
)


@dataclass
class Cluster:
    """Three nodes, and a function that finds the leader."""

    name: str
    scheme: str
    nodes: list[Server]
    leader: Callable[[], int]  # returns an index into *nodes*

    def drive(self, *options: str, at_leader: bool = True) -> tuple[Result, float]:
        """Send load to one node; return the result and the CPU seconds of all three nodes."""
        leader = self.leader()
        node = self.nodes[leader if at_leader else (leader + 1) % 3]
        command = [
            *("taskset", "--cpu-list", "1", sys.executable, "-m", "bench.load.drive"),
            *(f"{self.scheme}://127.0.0.1:{node.port}", f"--pairs={PAIRS}"),
            *(f"--certificate={node.certificate.certificate_path}", *options),
        ]
        before_s = sum(other.cpu_time_s() for other in self.nodes)
        done = subprocess.run(command, capture_output=True, text=True, timeout=600)
        if done.returncode:
            raise RuntimeError(f"{self.name}: {done.stderr.strip()[-500:]}")
        used_s = sum(node.cpu_time_s() for node in self.nodes) - before_s
        return Result(**json.loads(done.stdout)), used_s


def start(nodes: list[Server], stack: ExitStack) -> None:
    """Start nodes that share a core."""
    for node in nodes:
        node.command_prefix = ("taskset", "--cpu-list", "0")
        stack.callback(node.kill_9)
        node.launch()


def regatta(folder: Path, stack: ExitStack, checkout: Path | None = None) -> Cluster:
    """Start a Regatta cluster that is named after its *folder*, by default of this checkout."""
    from bench.cluster.failover import leader_of

    nodes = make_nodes(folder, 3, "--log-level=WARN", short_elections=False)
    if checkout is not None:
        for node in nodes:
            node.executable = other_build(checkout / ".venv/bin/regatta")
    start([*nodes], stack)
    for node in nodes:
        node.wait_until_serving()
    return Cluster(folder.name, "https", [*nodes], lambda: leader_of(nodes[0], b"regatta") - 1)


def etcd(folder: Path, program: Path, stack: ExitStack) -> Cluster:
    """Start an etcd cluster."""
    certificate = Certificate.make(folder)
    nodes = []
    for number in range(3):
        (folder / f"etcd-{number}").mkdir()
        nodes.append(EtcdNode(folder / f"etcd-{number}", certificate, program))
    members = [node.member for node in nodes]
    for node in nodes:
        node.members = ",".join(members)
    start([*nodes], stack)

    def leader() -> int:
        wait_until(lambda: any(node.leads() for node in nodes), "an etcd leader")
        return next((place for place, node in enumerate(nodes) if node.leads()), 0)

    leader()
    return Cluster("etcd", EtcdNode.scheme, [*nodes], leader)


def main() -> None:
    """Run the benchmark and print the table."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--etcd", type=Path, help="path of the etcd binary")
    parser.add_argument("--before", type=Path, help="directory of another built checkout")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=3.0)
    parser.add_argument("--only", default="")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="regatta-load-") as place, ExitStack() as stack:
        (Path(place) / "regatta").mkdir()
        clusters = [regatta(Path(place) / "regatta", stack)]
        if given.before:
            (Path(place) / "before").mkdir()
            clusters.append(regatta(Path(place) / "before", stack, given.before))
        if given.etcd:
            (Path(place) / "etcd").mkdir()
            clusters.append(etcd(Path(place) / "etcd", given.etcd, stack))
        for cluster in clusters:
            cluster.drive("--fill")
        time.sleep(1.0)
        print(
            "| load | shape | at | server | requests/s | mean ms | p99 ms | CPU µs of all nodes "
            "| Regatta's time against it |"
        )
        print("|---|---|---|---|--:|--:|--:|--:|--:|")
        for name, options, shape, at_leader in ROWS:
            where = "leader" if at_leader else "follower"
            if given.only not in f"{name} {shape} {where}":
                continue
            found: dict[str, list[tuple[Result, float]]] = {
                cluster.name: [] for cluster in clusters
            }
            for run in range(given.runs):
                for one in reversed(clusters) if run % 2 else clusters:
                    wanted = (f"--shape={shape}", f"--seconds={given.seconds}", *options)
                    found[one.name].append(one.drive(*wanted, at_leader=at_leader))
            for server, results in found.items():
                print(
                    f"| {name} | {shape} | {where} | {server} | {cells(results, given.seconds)} "
                    f"| {'' if server == 'regatta' else time_ratio(found['regatta'], results)} |"
                )


def time_ratio(own: list[tuple[Result, float]], other: list[tuple[Result, float]]) -> str:
    """Return the geometric mean of the ratios of neighbouring runs, and its standard error.

    A machine whose speed varies affects it less than the medians.
    """
    logs = [math.log(a.mean_ms / b.mean_ms) for (a, _), (b, _) in zip(own, other, strict=True)]
    ratio = math.exp(statistics.fmean(logs))
    if len(logs) == 1:
        return f"{ratio:.2f}"
    return f"{ratio:.2f} ± {ratio * statistics.stdev(logs) / math.sqrt(len(logs)):.2f}"


def cells(results: list[tuple[Result, float]], seconds: float) -> str:
    """Return the table cells with the medians of the runs."""
    rates = [one.request_count / one.took_s for one, _ in results]
    # The CPU time includes the client's one-second warm-up.
    cpu_us = [used_s / (one.request_count * (1 + 1.0 / seconds)) * 1e6 for one, used_s in results]
    return " | ".join(
        (
            f"{statistics.median(rates):,.0f}",
            f"{statistics.median(one.mean_ms for one, _ in results):.2f}",
            f"{statistics.median(one.p99_ms for one, _ in results):.2f}",
            f"{statistics.median(cpu_us):.1f}",
        )
    )


if __name__ == "__main__":
    main()
