"""Measures the cost of a table's watchers, in Regatta and in etcd.

    python -m bench.watch [--etcd=PROGRAM] [--only=delivery,delay] [--scale=0.1]

Server and client have one core each. The client checks that every watcher receives every event
exactly once. CPU time covers all server threads. bench/README.md explains how to build etcd.
"""

import argparse
import os
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from bench.watch.servers import (
    CLIENT_CORE,
    Etcd,
    Regatta,
    WatchedServer,
    client_module,
    etcd_program,
)

MIB = 2**20
TIMEOUT_S = 120.0
WARM_UP_PUTS = 300
DELIVERY_SHAPES = ((10, 100), (10, 10))  # connections, watchers per connection
CHANGES_A_SECOND = 100_000  # at the steady rate
STALLED = 10
ENDLESS = 2**63


class Table:
    """A table whose rows are printed as soon as they are measured."""

    def __init__(self, *titles: str) -> None:
        self.titles = titles
        print("\nserver ", *titles, sep="  ", flush=True)

    def add(self, server: WatchedServer, *cells: str) -> None:
        """Print a row."""
        aligned = (cell.rjust(len(title)) for cell, title in zip(cells, self.titles, strict=True))
        print(server.name.ljust(7), *aligned, sep="  ", flush=True)


class Measures:
    """The measurements. Each one runs against every server in turn."""

    def __init__(self, servers: list[Callable[[Path], WatchedServer]], scale: float) -> None:
        """*scale* multiplies the durations and counts of the measurements."""
        self.servers, self.scale = servers, scale

    def started(self) -> Iterator[WatchedServer]:
        """Yield each server, newly started with an empty directory."""
        for make in self.servers:
            with tempfile.TemporaryDirectory(prefix="regatta-watch-") as name:
                server = make(Path(name))
                with server:
                    with watched(server, 0) as client:
                        client.run(TIMEOUT_S, puts=WARM_UP_PUTS)
                    try:
                        yield server
                    finally:
                        if "\tERROR\t" in server.stderr:
                            print(server.stderr, file=sys.stderr)

    def many(self, server: WatchedServer) -> int:
        """Return the number of Puts for a long history; etcd would need minutes for a million."""
        return int((100_000 if server.name == "etcd" else 1_000_000) * self.scale)

    def delivery(self) -> None:
        """Print the CPU time per delivered event, at a steady rate and at full rate."""
        table = Table(
            *("watchers", "Puts/s", "changes/s", "changes/message"),
            *("CPU us/change", "without that of the Puts"),
        )
        for server in self.started():
            for connections, each in DELIVERY_SHAPES:
                for rate in (CHANGES_A_SECOND / (connections * each), 0.0):
                    self.deliver(table, server, connections, each, rate)

    def deliver(
        self, table: Table, server: WatchedServer, connections: int, each: int, rate: float
    ) -> None:
        """Measure one shape at one Put rate; 0 means as fast as the watchers can receive."""
        seconds = 5 * self.scale
        with watched(server, connections, each) as client:
            client.run(seconds / 4, puts=ENDLESS, rate=rate)
            client.finish(TIMEOUT_S)
            client.forget()
            before_s = server.usage().cpu_s
            took_s = client.run(seconds, puts=ENDLESS, rate=rate)
            client.finish(TIMEOUT_S)
            used_s = server.usage().cpu_s - before_s
            puts, changes, messages = client.puts, client.changes, client.messages
        with watched(server, 0) as client:
            before_s = server.usage().cpu_s
            client.run(TIMEOUT_S, puts=puts, rate=puts / took_s)
            puts_s = server.usage().cpu_s - before_s
        table.add(
            server,
            f"{connections * each:,}",
            f"{puts / took_s:,.0f}",
            f"{changes / took_s:,.0f}",
            f"{changes / messages:.1f}",
            f"{used_s / changes * 1e6:.2f}",
            f"{(used_s - puts_s) / changes * 1e6:.2f}",
        )

    def delay(self) -> None:
        """Print the time from a Put's acknowledgement to its event: 100 watchers, 200 Puts/s."""
        table = Table("ms from the acknowledged Put to the change: median", "p99")
        for server in self.started():
            with watched(server, 10, 10) as client:
                client.run(1, puts=ENDLESS, rate=200)
                client.finish(TIMEOUT_S)
                client.forget()
                client.run(15 * self.scale, puts=ENDLESS, rate=200)
                client.finish(TIMEOUT_S)
                table.add(
                    server, *(f"{client.latency_s(share) * 1e3:.2f}" for share in (0.5, 0.99))
                )

    def waiting(self) -> None:
        """Print the memory and CPU of 100 idle watchers on each of 1,000 connections."""
        table = Table(
            *("watchers", "MiB more than the connections", "KiB each"),
            *("CPU ms/s while they wait", "CPU us/change of one Put"),
        )
        seconds = 10 * self.scale
        for server in self.started():
            with watched(server, max(int(1000 * self.scale), 1)) as client:
                client.run(1, changes=ENDLESS)
                before = server.usage()
                server.watch(client, 100, patience_s=TIMEOUT_S)
                client.wait_until_open(TIMEOUT_S)
                client.run(2, changes=ENDLESS)
                opened = server.usage()
                client.run(seconds, changes=ENDLESS)
                waited = server.usage()
                client.run(TIMEOUT_S, puts=1)
                client.finish(TIMEOUT_S)
                delivered_s, count = server.usage().cpu_s - waited.cpu_s, client.changes
            grown = opened.own_bytes - before.own_bytes
            table.add(
                server,
                f"{count:,}",
                f"{grown / MIB:.1f}",
                f"{grown / count / 1024:.2f}",
                f"{(waited.cpu_s - opened.cpu_s) / seconds * 1e3:.2f}",
                f"{delivered_s / count * 1e6:.2f}",
            )

    def stalled(self) -> None:
        """Print the effect of stalled watchers on memory and disk usage under write load."""
        table = Table(
            "watchers that don't read", "Puts     ", "MiB of memory more", "MiB on disk more"
        )
        for stalled in (0, STALLED):
            for server in self.started():
                with watched(server, stalled) as sleeper, watched(server, 0) as writer:
                    if stalled:
                        server.watch(sleeper, 1)
                    before = server.usage()
                    writer.run(TIMEOUT_S, puts=self.many(server), under_way=256)
                    after, puts = server.usage(), writer.puts
                table.add(
                    server,
                    f"{stalled}",
                    f"{puts:,}",
                    f"{(after.own_bytes - before.own_bytes) / MIB:.1f}",
                    f"{(after.disk_bytes - before.disk_bytes) / MIB:.1f}",
                )

    def catching_up(self) -> None:
        """Print how fast a watcher replays a long history."""
        table = Table("changes from the log", "changes/s", "changes/s of CPU time")
        for server in self.started():
            count = self.many(server)
            with watched(server, 0) as writer, watched(server, 1) as client:
                writer.run(TIMEOUT_S, puts=1)
                first = writer.revision_sum
                writer.run(TIMEOUT_S, puts=count, under_way=256)
                before_s = server.usage().cpu_s
                server.watch(client, 1, first)
                took_s = client.run(TIMEOUT_S, changes=count)
                used_s = server.usage().cpu_s - before_s
                client.expect(count, writer.revision_sum - first)
            table.add(server, f"{count:,}", f"{count / took_s:,.0f}", f"{count / used_s:,.0f}")


NAMES = ("delivery", "delay", "waiting", "stalled", "catching_up")


@contextmanager
def watched(server: WatchedServer, connections: int, each: int = 0) -> Iterator[Any]:
    """Connect a client with *each* watchers per connection, and wait for their confirmation."""
    client = server.client(connections)
    try:
        if each:
            server.watch(client, each)
            client.wait_until_open(TIMEOUT_S)
        yield client
    finally:
        client.close()


def servers(given: argparse.Namespace) -> list[Callable[[Path], WatchedServer]]:
    """Return the requested servers that are available."""
    found: list[Callable[[Path], WatchedServer]] = []
    if given.server != "etcd":
        found.append(Regatta)
    if given.server != "regatta":
        if program := etcd_program(given.etcd):
            found.append(lambda directory: Etcd(directory, program))
        else:
            print("Skipping etcd: not found. Use --etcd=PROGRAM to specify it.", file=sys.stderr)
    return found


def main() -> int:
    """Run the benchmark; return 1 if an event was wrong or missing."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--etcd", metavar="PROGRAM", help="default: etcd in build/bin or PATH")
    parser.add_argument("--only", default=",".join(NAMES), help="measurements to run: %(default)s")
    parser.add_argument("--server", choices=("regatta", "etcd"), help="measure only this server")
    parser.add_argument("--scale", type=float, default=1.0, help="factor for durations and counts")
    given = parser.parse_args()
    if unknown := set(given.only.split(",")) - set(NAMES):
        parser.error(f"invalid --only: {', '.join(unknown)}; choose from {', '.join(NAMES)}")
    measures = Measures(servers(given), given.scale)
    os.sched_setaffinity(0, {CLIENT_CORE})
    for name in given.only.split(","):
        try:
            getattr(measures, name)()
        except client_module().WatchFault as error:
            print(f"{name}: {error}", file=sys.stderr)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
