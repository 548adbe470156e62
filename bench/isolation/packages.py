"""Compares an uncached count of Debian's package records with Go Regatta's."""

import shutil
from collections.abc import Iterator
from functools import partial
from itertools import islice
from pathlib import Path
from statistics import median

from bench.history.nodes import transactions
from bench.isolation.nodes import TIMEOUT_S, Node, Site, seconds_of, wait_for
from bench.isolation.options import Options, verdict
from bench.load.packages import read_source
from bench.load.peers import go_regatta_command, has_table
from testing.daemon import KV

RECORDS, TABLE = 500_000, "packages"


class GoNode(Node):
    """A leader cluster of Go Regatta with one node."""

    program: Path

    def command(self) -> list[str]:
        """Return the command line of the server."""
        address = f"--api.address=http://127.0.0.1:{self.port}"
        return [*go_regatta_command(self.program, self.directory, self.raft_port), address]

    def wait_until_serving(self) -> None:
        """Wait until the table can be read, and create it if necessary."""
        wait_for(lambda: not self.is_running() or self._has_table())

    def _has_table(self) -> bool:
        with self.channel() as channel:
            return has_table(channel, TABLE.encode())


def records(count: int) -> list[tuple[bytes, bytes]]:
    """Return the records of `apt-cache dumpavail`, repeated under several prefixes."""
    source = read_source()

    def repeated() -> Iterator[tuple[bytes, bytes]]:
        for suite in range(count):
            yield from ((b"suite-%03d/%b" % (suite, name), one) for name, one in source.items())

    return list(islice(repeated(), count))


def packages(given: Options) -> None:
    """Print the durations of an uncached count in both servers."""
    count = given.scaled(RECORDS)
    print(f"packages: an uncached count of {count:,} records. Goal: no slower than Go Regatta\n")
    if given.go_regatta is None or shutil.which("apt-cache") is None:
        print("skipped: it needs --go-regatta and apt-cache")
        return
    items = records(count)
    with Site(given) as site:
        go_regatta = GoNode(site.new_directory(), site.certificate)
        go_regatta.program = given.go_regatta.absolute()
        nodes = {"Regatta": site.node(), "Go Regatta": site.enter_context(go_regatta)}
        for node in nodes.values():
            with node.channel() as channel:
                for request in transactions(items, TABLE.encode()):
                    KV(channel).txn(request, timeout=TIMEOUT_S)
            node.stop()
        found: dict[str, list[float]] = {name: [] for name in nodes}
        for name in [*nodes] * given.rounds:
            nodes[name].restart_cold()
            found[name].append(seconds_of(partial(nodes[name].count, TABLE, count)))
            nodes[name].stop()
        print("| server | seconds | least-most | data, MiB |\n|---|--:|--:|--:|")
        for name, times_s in found.items():
            files = nodes[name].directory.glob("state-machine*/**/*")
            size = sum(path.stat().st_size for path in files) >> 20
            spread = f"{min(times_s):.2f}-{max(times_s):.2f}"
            print(f"| {name} | {median(times_s):.2f} | {spread} | {size} |")
    ratio = median(ours / theirs for ours, theirs in zip(*found.values(), strict=True))
    print(f"\nratio {ratio:.2f}: {verdict(ratio <= 1)}")
