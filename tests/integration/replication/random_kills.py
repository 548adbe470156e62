"""A core, 3 regions and 9 edges, killed and paused at random under load.

    python -m tests.integration.replication.random_kills [--seconds=1200] [--seed=1] [--far]

With --far, the links between them have latency and are partitioned from time to time.
Exits with 1 unless all end up with the same keys, revisions and expiry times, and no watcher on an
edge has missed or repeated a change.
"""

import argparse
import random
import sys
import tempfile
import threading
import time
from collections import Counter
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from types import SimpleNamespace

from regatta_client import Client, RegattaError
from testing.daemon import Certificate, Daemon
from testing.faults import Driver, isolated, killed, paused, under_load
from testing.network import Network
from testing.waiting import wait_until
from tests.integration.replication.clusters import Site, wait_until_equal, write_anything

TABLES = "one", "two", "three"
SHORT_LOG = (
    "--raft.log-kept-bytes=1",
    "--raft.snapshot-entries=600",
    "--raft.compaction-overhead=400",
)
DELAY_S = 0.04  # one-way latency of a link
DURATIONS_S = {killed: (2.0, 12.0), paused: (0.5, 3.0), isolated: (1.0, 15.0)}
REST_S = 0.2, 1.5
TARGETS = [*range(4)] * 4 + [*range(4, 13)]  # the core and the regions are chosen more often


def make_tree(site: Site, network: Network | None) -> list[Daemon]:
    """Return the core, the regions and the edges. Regions may follow each other, too."""
    nodes = [site.node("core", *SHORT_LOG)]
    nodes += [site.node(f"region {number}", *SHORT_LOG) for number in range(3)]
    nodes += [site.node(f"edge {number} {one}") for number in range(3) for one in range(3)]

    def follow(number: int, *leaders: int) -> None:
        ends = [SimpleNamespace(port=nodes[leader].port) for leader in leaders]
        if network:
            for leader, end in zip(leaders, ends, strict=True):
                end.port = network.add_line(number, leader, end.port, DELAY_S)
        nodes[number].flags += (*site.following(*ends), "--raft.compare-interval=10s")

    for region, *others in (1, 2, 3), (2, 3, 1), (3, 1, 2):
        follow(region, 0, *others)
        for edge in range(3 * region + 1, 3 * region + 4):
            follow(edge, region, *others)
    return nodes


def write(clients: list[Client], seed: int, counts: Counter[str], stop: threading.Event) -> None:
    draw = random.Random(seed)
    while not stop.is_set():
        try:
            write_anything(draw.choice(clients).table(draw.choice(TABLES)), draw)
            counts["writes"] += 1
        except RegattaError as error:
            counts[f"writes with {type(error).__name__}"] += 1
            time.sleep(0.05)


def storm(site: Site, seconds: float, seed: int, network: Network | None) -> Counter[str]:
    """Run the fault test; raise TimeoutError or AssertionError on failure."""
    nodes, counts = make_tree(site, network), Counter[str]()
    driver = Driver(dict(enumerate(nodes)), seed, network, TARGETS)
    faults = [killed] * 7 + [paused] * 3 + [isolated] * (7 if network else 0)
    driver.start()
    clients = [site.client(node, timeout_s=3) for node in nodes]
    for name in TABLES:
        clients[0].table(name).put("first", "1")
        wait_until_equal(clients[0], clients[-1], name)
    writers = [
        partial(write, some, seed + number, counts)
        for number, some in enumerate((clients[:1], clients[1:]))
    ]
    with site.client(*nodes[-3:]).table(TABLES[0]).mirror() as mirror:
        with under_load(writers):
            concurrency = 7 if network else 4
            driver.run(
                faults, seconds, durations_s=DURATIONS_S, rest_s=REST_S, concurrency=concurrency
            )
        counts.update(driver.counts)
        clients = [site.client(node) for node in nodes]  # the old clients are still backing off
        for name in TABLES:
            clients[0].table(name).put("last", "1")
            for client in clients[1:]:
                expected = wait_until_equal(clients[0], client, name)
            counts["pairs"] += len(expected)
        wait_until(lambda: "last" in mirror, "the mirror")
        assert dict(mirror) == dict(clients[0].table(TABLES[0]).items())
    logged = [line for node in nodes for line in node.stderr.splitlines()]
    assert not (errors := [line for line in logged if "\tERROR\t" in line]), errors
    counts["tables copied again"] = sum("again because" in line for line in logged)
    counts["different hashes"] = len({client.hash() for client in clients})
    return counts


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.integration.replication.random_kills", description=__doc__
    )
    parser.add_argument("--seconds", type=float, default=1200)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--far", action="store_true")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as place, ExitStack() as stack:
        network = stack.enter_context(closing(Network({}))) if options.far else None
        site = Site(Path(place), Certificate.make(Path(place)), stack)
        counts = storm(site, options.seconds, options.seed, network)
    print(", ".join(f"{name}: {count:,}" for name, count in sorted(counts.items())))
    return counts["different hashes"] != 1


if __name__ == "__main__":
    sys.exit(main())
