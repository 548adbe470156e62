"""Compares REST with gRPC, nginx and etcd's JSON gateway, and prints the ratios and their goals.

    python -m bench.load.rest [--rounds=5] [--seconds=2] [--only=NAME,NAME] [--before=DIRECTORY]
        [--etcd=PROGRAM] [--checkout=DIRECTORY]

All servers run on one core, and h2load on another. In each round, the rows take turns of 0.1 s, so
that a slow period of the machine affects all of them. bench/README.md describes the method.
"""

import argparse
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from statistics import median

import grpc

from bench.load import h2load, rest_requests, rest_servers, turns
from bench.load.drive import Result
from bench.load.rest_requests import CIPHER, HTTP1, HTTP2, VALUE, Request
from bench.load.servers import Target
from bench.load.table import LOAD_CPU, SERVER_CPU, machine, spread
from bench.watch.servers import etcd_program
from testing.compiled import ROOT
from testing.daemon import Certificate
from testing.program import ProgramError

CONNECTIONS = 64
SHAPE = f"{CONNECTIONS}x1"
WARM_UP_S = 0.3
CLIENT_BOUND_SHARE = 0.9
# The requests of each server, by the names that --only takes.
REGATTA = {
    "grpc-range": rest_requests.GRPC_RANGE,
    "post-range": rest_requests.POST_RANGE,
    "get": rest_requests.GET,
    "grpc-put": rest_requests.GRPC_PUT,
    "post-put": rest_requests.POST_PUT,
    "put": rest_requests.PUT,
}
REQUESTS = {
    "regatta": REGATTA,
    "before": {name: request for name, request in REGATTA.items() if request.method == "POST"},
    "nginx": {"get": rest_requests.GET},
    "etcd": {"post-range": rest_requests.ETCD_RANGE},
}
ROWS_HEAD = (
    "| request | protocol | server | requests/s | least-most | server CPU µs "
    "| server CPU share | client CPU share | |\n|---|---|---|--:|--:|--:|--:|--:|---|"
)
GOALS_HEAD = (
    "| request | protocol | server | compared with | requests/s ratio | CPU ratio | goal | result |"
    "\n|---|---|---|---|--:|--:|---|---|"
)


@dataclass(frozen=True)
class Row:
    """One kind of request to one server."""

    name: str
    protocol: str
    server: str

    @property
    def request(self) -> Request:
        """The request to repeat."""
        return REQUESTS[self.server][self.name]

    @property
    def cells(self) -> str:
        """The table cells that identify the row."""
        return f"| {self.request.title} | {self.protocol} | {self.server}"


@dataclass(frozen=True)
class Goal:
    """A bound on the ratio of a REST request to a reference."""

    name: str
    reference_name: str
    bound: float
    # With another server, *bound* is the least ratio of rates. Otherwise the reference is gRPC on
    # the same server, and *bound* is the greatest ratio of CPU times.
    other_server: str = ""

    def reference(self, row: Row) -> Row:
        """Return the row that *row* is compared with."""
        if self.other_server:
            return Row(self.reference_name, row.protocol, self.other_server)
        return Row(self.reference_name, HTTP2, row.server)


GOALS = (
    Goal("post-range", "grpc-range", 1.5),
    Goal("get", "get", 0.8, "nginx"),
    Goal("post-range", "post-range", 10, "etcd"),
    Goal("post-put", "grpc-put", 1.5),
    Goal("put", "grpc-put", 1.5),
)
Results = dict[Row, list[Result]]  # one result per round


def rate(result: Result) -> float:
    """Return the requests per second."""
    return result.request_count / result.took_s


def cpu_us(result: Result) -> float:
    """Return the server's CPU time per request."""
    return (result.server_cpu_s or 0.0) / result.request_count * 1e6


def client_share(results: list[Result]) -> float:
    """Return the median share of its core that h2load used."""
    return median(result.client_cpu_s / result.took_s for result in results)


def is_client_bound(results: list[Result]) -> bool:
    """Return whether h2load may have limited the rate."""
    return client_share(results) >= CLIENT_BOUND_SHARE


def row_line(row: Row, results: list[Result]) -> str:
    """Return a line of the table of measurements."""
    rates = [rate(result) for result in results]
    server_share = median((result.server_cpu_s or 0.0) / result.took_s for result in results)
    return (
        f"{row.cells} | {median(rates):,.0f} | {spread(rates)} | {median(map(cpu_us, results)):.2f}"
        f" | {server_share:.0%} | {client_share(results):.0%}"
        f" | {'client-bound' if is_client_bound(results) else ''} |"
    )


def goal_line(goal: Goal, row: Row, results: Results) -> str:
    """Return a line of the table of goals."""
    reference = goal.reference(row)
    start = f"{row.cells} | {goal.other_server or reference.request.title}"
    wanted = f"requests/s ≥ {goal.bound:g}" if goal.other_server else f"CPU ≤ {goal.bound:g}"
    if reference not in results:
        return f"{start} | | | {wanted} | SKIPPED |"
    ours, theirs = results[row], results[reference]

    def ratio(of: Callable[[Result], float]) -> float:
        return median(of(our) / of(other) for our, other in zip(ours, theirs, strict=True))

    is_reached = ratio(rate) >= goal.bound if goal.other_server else ratio(cpu_us) <= goal.bound
    verdict = "reached" if is_reached else "MISSED"
    if goal.other_server and (is_client_bound(ours) or is_client_bound(theirs)):
        verdict += ", client-bound"
    return f"{start} | {ratio(rate):.2f} | {ratio(cpu_us):.2f} | {wanted} | {verdict} |"


def goal_lines(results: Results) -> Iterator[str]:
    """Yield a line for each goal and each row that it applies to."""
    for goal in GOALS:
        for row in results:
            if row.name == goal.name and row.server in ("regatta", "before"):
                yield goal_line(goal, row, results)


def rows_of(servers: list[str], names: list[str]) -> list[Row]:
    """Return the rows of the requests with *names*, in the order of the table."""
    return [
        Row(name, protocol, server)
        for name, request in REGATTA.items()
        for protocol in ((HTTP2,) if request.is_grpc else (HTTP1, HTTP2))
        for server in servers
        if name in names and name in REQUESTS[server]
    ]


def measure(row: Row, target: Target, count: int) -> Result:
    """Send *count* requests of *row*; raise ProgramError if a response was wrong."""
    load = row.request.load(target, row.protocol, count)
    # With --duration, h2load never exits if a connection is established after the time is up.
    limit = f"--requests={count}"
    try:
        return h2load.measure(target, load, SHAPE, limit, str(LOAD_CPU))
    except ProgramError as error:
        raise ProgramError(f"{row.request.title} over {row.protocol}: {error}") from None


def measure_in_turns(counts: dict[Row, int], targets: dict[str, Target]) -> dict[Row, Result]:
    """Send the given number of requests of each row; raise ProgramError for a wrong response."""
    with ExitStack() as stack:
        senders = {}
        for row, count in counts.items():
            target = targets[row.server]
            load = row.request.load(target, row.protocol, count)
            senders[row] = turns.Sender(stack, target, load, CONNECTIONS, count)
        turns.run(list(senders.values()), str(LOAD_CPU))
        return {row: sender.result() for row, sender in senders.items()}


def warm_up(row: Row, target: Target, seconds: float) -> int:
    """Warm up with growing runs, and return how many requests take about *seconds*."""
    count = 10 * CONNECTIONS
    while (result := measure(row, target, count)).took_s < WARM_UP_S:
        count = round(rate(result) * 1.5 * WARM_UP_S)
    return max(round(rate(result) * seconds), CONNECTIONS)


def start_all(stack: ExitStack, directory: Path, given: argparse.Namespace) -> list[Target]:
    """Start the servers that the selected rows need, and report those that are missing."""
    common = (stack, directory, Certificate.make(directory))
    targets = [rest_servers.start_regatta(*common, "regatta", given.checkout)]
    if given.before:
        targets.append(rest_servers.start_regatta(*common, "before", given.before))
    if rows_of(["nginx"], given.only):
        if rest_servers.FileServer.path():
            targets.append(rest_servers.start_nginx(*common))
        else:
            print("SKIPPED: the rows of nginx, which is not installed")
    if rows_of(["etcd"], given.only):
        if program := etcd_program(given.etcd):
            targets.append(rest_servers.start_etcd(*common, Path(program)))
        else:
            print("SKIPPED: the rows of etcd, which is not in build/bin or PATH; use --etcd")
    return targets


def run(given: argparse.Namespace, directory: Path) -> None:
    """Start the servers, measure them, and print the tables."""
    print(machine(), flush=True)
    with ExitStack() as stack:
        targets = {target.name: target for target in start_all(stack, directory, given)}
        rows = rows_of(list(targets), given.only)
        counts = {row: warm_up(row, targets[row.server], given.seconds) for row in rows}
        results: Results = {row: [] for row in rows}
        for number in range(1, given.rounds + 1):
            print(f"round {number} of {given.rounds}", file=sys.stderr)
            # Writes leave work for later, which must not count towards reads.
            for are_writes in (False, True):
                chosen = {row: counts[row] for row in rows if ("put" in row.name) == are_writes}
                for row, result in measure_in_turns(chosen, targets).items():
                    results[row].append(result)
    print(
        f"medians of {given.rounds} rounds of about {given.seconds:g} s, "
        f"{CONNECTIONS} connections, values of {len(VALUE)} bytes, TLS 1.3 with {CIPHER}"
    )
    print("", ROWS_HEAD, *(row_line(row, found) for row, found in results.items()), sep="\n")
    print("", GOALS_HEAD, *goal_lines(results), sep="\n")


def parse_arguments() -> argparse.Namespace:
    """Parse the command line."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--rounds", type=int, default=5, help="runs per row")
    parser.add_argument("--seconds", type=float, default=2.0, help="approximate time per run")
    parser.add_argument(
        "--only",
        type=lambda text: text.split(","),
        default=list(REGATTA),
        metavar="NAME,NAME",
        help=f"requests to measure, out of {', '.join(REGATTA)}",
    )
    parser.add_argument("--checkout", type=Path, default=ROOT, help="built checkout to measure")
    parser.add_argument("--before", type=Path, help="also measure gRPC and POST in this checkout")
    parser.add_argument("--etcd", help="path of the etcd binary")
    given = parser.parse_args()
    if unknown := [name for name in given.only if name not in REGATTA]:
        parser.error(f"--only: unknown request {unknown[0]!r}; use {', '.join(REGATTA)}")
    if given.rounds < 1 or given.seconds <= 0:
        parser.error("--rounds and --seconds must be positive")
    return given


def main() -> int:
    """Run the benchmark and return the exit code: 1 if any response was wrong."""
    given = parse_arguments()
    if not h2load.is_installed() or not {SERVER_CPU, LOAD_CPU} <= os.sched_getaffinity(0):
        print(f"rest: needs h2load, and CPUs {SERVER_CPU} and {LOAD_CPU}", file=sys.stderr)
        return 2
    with tempfile.TemporaryDirectory(prefix="regatta-rest-") as directory:
        try:
            run(given, Path(directory))
        except (ProgramError, OSError, grpc.RpcError, subprocess.SubprocessError) as error:
            print(f"rest: {error}", file=sys.stderr)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
