"""A core, 3 regions and 9 edges, killed and paused at random under load.

    python -m tests.following.storm [--seconds=1200] [--seed=1] [--far]

With --far they call each other through lines that have a delay, and are cut off now and then.
Exits with 1 unless all end up with the same pairs, revisions and deadlines, and no watcher of an
edge has missed or repeated a change.
"""

import argparse
import asyncio
import random
import sys
import tempfile
import threading
import time
from collections import Counter
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from types import SimpleNamespace

from regatta_client import Client
from regatta_client import RegattaError
from testing.daemon import Certificate
from testing.daemon import Daemon
from testing.waiting import wait_until
from tests.following.clusters import Site
from tests.following.clusters import standing_still
from tests.following.clusters import wait_until_equal
from tests.following.clusters import write_anything
from tests.nemesis.network import Line

TABLES = "one", "two", "three"
SHORT_LOG = (
    "--raft.log-kept-bytes=1",
    "--raft.snapshot-entries=600",
    "--raft.compaction-overhead=400",
)


DELAY_S = 0.04  # of a line, each way


class Lines:
    """The lines between the nodes, on a loop in a thread of its own."""

    def __init__(self) -> None:
        self._loop = asyncio.new_event_loop()
        self._ends: dict[Line, tuple[Daemon, Daemon]] = {}
        threading.Thread(target=self._loop.run_forever, daemon=True).start()

    def to(self, caller: Daemon, called: Daemon) -> SimpleNamespace:
        """Return what has the port of a new line, in the place of *called*."""
        line = Line(called.port)
        line.delay_s, self._ends[line] = DELAY_S, (caller, called)
        starting = asyncio.start_server(partial(line.carry, b""), "127.0.0.1", 0)
        server = asyncio.run_coroutine_threadsafe(starting, self._loop).result()
        return SimpleNamespace(port=server.sockets[0].getsockname()[1])

    def isolate(self, node: Daemon, seconds: float) -> None:
        """Let nothing pass to and from a node for a while."""
        for line in [line for line, ends in self._ends.items() if node in ends]:
            self._loop.call_soon_threadsafe(line.block)
            self._loop.call_soon_threadsafe(self._loop.call_later, seconds, line.unblock)


def make_tree(site: Site, lines: Lines | None) -> list[Daemon]:
    """Return the core, the regions and the edges. Regions may follow each other, too."""

    def follow(node: Daemon, *leaders: Daemon) -> Daemon:
        ends = [lines.to(node, one) for one in leaders] if lines else leaders
        node.flags += (*site.following(*ends), "--raft.compare-interval=10s")
        return node

    core = site.node("core", *SHORT_LOG)
    regions = [site.node(f"region {number}", *SHORT_LOG) for number in range(3)]
    edges = []
    for number, region in enumerate(regions):
        others = regions[number + 1 :] + regions[:number]
        follow(region, core, *others)
        edges += [follow(site.node(f"edge {number} {one}"), region, *others) for one in range(3)]
    return [core, *regions, *edges]


def write(clients: list[Client], seed: int, stop: threading.Event, counts: Counter[str]) -> None:
    draw = random.Random(seed)
    while not stop.is_set():
        try:
            write_anything(draw.choice(clients).table(draw.choice(TABLES)), draw)
            counts["writes"] += 1
        except RegattaError as error:
            counts[f"writes with {type(error).__name__}"] += 1
            time.sleep(0.05)


def storm(site: Site, seconds: float, seed: int, lines: Lines | None) -> Counter[str]:
    """Run it; raise TimeoutError or AssertionError if something is wrong."""
    nodes, draw, counts = make_tree(site, lines), random.Random(seed), Counter[str]()
    site.start(*nodes)
    clients = [site.client(node, timeout_s=3) for node in nodes]
    for name in TABLES:
        clients[0].table(name).put("first", "1")
        wait_until_equal(clients[0], clients[-1], name)
    stop = threading.Event()
    writers = [
        threading.Thread(target=write, args=(some, seed + number, stop, counts))
        for number, some in enumerate((clients[:1], clients[1:]))
    ]
    with site.client(*nodes[-3:]).table(TABLES[0]).mirror() as mirror:
        for writer in writers:
            writer.start()
        try:
            rage(nodes, lines, draw, seconds, counts)
        finally:
            stop.set()
            for writer in writers:
                writer.join()
        site.start(*(node for node in nodes if not node.is_running()))
        for node in nodes:
            node.wait_until_serving()
        clients = [site.client(node) for node in nodes]  # the others wait before they call again
        for name in TABLES:
            clients[0].table(name).put("last", "1")
            for client in clients[1:]:
                expected = wait_until_equal(clients[0], client, name)
            counts["pairs"] += len(expected)
        wait_until(lambda: "last" in mirror, "the mirror")
        assert dict(mirror) == dict(clients[0].table(TABLES[0]).items())
    logged = [line for node in nodes for line in node.stderr.splitlines()]
    assert not (errors := [line for line in logged if "\tERROR\t" in line]), errors
    counts["tables copied anew"] = sum("is copied anew" in line for line in logged)
    counts["different hashes"] = len({client.hash() for client in clients})
    return counts


def rage(
    nodes: list[Daemon],
    lines: Lines | None,
    draw: random.Random,
    seconds: float,
    counts: Counter[str],
) -> None:
    """Kill, pause and start nodes; those near the core more often."""
    end_s = time.monotonic() + seconds
    while time.monotonic() < end_s:
        down = [node for node in nodes if not node.is_running()]
        node = draw.choice(draw.choice([nodes[:4], nodes]))
        if len(down) > 2 or node in down:
            draw.choice(down).launch()
        elif lines and draw.random() < 0.4:
            lines.isolate(node, draw.uniform(1, 15))
            counts["partitions"] += 1
        elif draw.random() < 0.7:
            node.kill_9()
            counts["kills"] += 1
        else:
            with standing_still(node):
                time.sleep(draw.uniform(0.5, 3))
            counts["pauses"] += 1
        time.sleep(draw.uniform(0.2, 1.5))


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.following.storm", description=__doc__)
    parser.add_argument("--seconds", type=float, default=1200)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--far", action="store_true")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as place, ExitStack() as stack:
        site = Site(Path(place), Certificate.make(Path(place)), stack)
        counts = storm(site, options.seconds, options.seed, Lines() if options.far else None)
    print(", ".join(f"{name}: {count:,}" for name, count in sorted(counts.items())))
    return counts["different hashes"] != 1


if __name__ == "__main__":
    sys.exit(main())
