"""A core, 3 regions and 9 edges, killed and paused at random under load.

    python -m tests.following.storm [--seconds=1200] [--seed=1]

Exits with 1 unless all end up with the same pairs, revisions and deadlines, and no watcher of an
edge has missed or repeated a change.
"""

import argparse
import random
import sys
import tempfile
import threading
import time
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

from regatta_client import Client
from regatta_client import RegattaError
from testing.daemon import Certificate
from testing.daemon import Daemon
from tests.following.clusters import Site
from tests.following.clusters import standing_still
from tests.following.clusters import wait_until_equal
from tests.following.clusters import write_anything

TABLES = "one", "two", "three"
SHORT_LOG = (
    "--raft.log-kept-bytes=1",
    "--raft.snapshot-entries=600",
    "--raft.compaction-overhead=400",
)


def make_tree(site: Site) -> list[Daemon]:
    """Return the core, the regions and the edges. Regions may follow each other, too."""
    core = site.node("core", *SHORT_LOG)
    regions = [site.node(f"region {number}", *SHORT_LOG) for number in range(3)]
    edges = []
    for number, region in enumerate(regions):
        others = regions[number + 1 :] + regions[:number]
        region.flags += site.following(core, *others)
        edges += [site.node(f"edge {number} {one}", leaders=(region, *others)) for one in range(3)]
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


def storm(site: Site, seconds: float, seed: int) -> Counter[str]:
    """Run it; raise TimeoutError or AssertionError if something is wrong."""
    nodes, draw, counts = make_tree(site), random.Random(seed), Counter[str]()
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
            rage(nodes, draw, seconds, counts)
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
        time.sleep(2)
        assert dict(mirror) == dict(clients[0].table(TABLES[0]).items())
    lines = [line for node in nodes for line in node.stderr.splitlines()]
    assert not (errors := [line for line in lines if "\tERROR\t" in line]), errors
    counts["tables copied anew"] = sum("is copied anew" in line for line in lines)
    counts["different hashes"] = len({client.hash() for client in clients})
    return counts


def rage(nodes: list[Daemon], draw: random.Random, seconds: float, counts: Counter[str]) -> None:
    """Kill, pause and start nodes; those near the core more often."""
    end_s = time.monotonic() + seconds
    while time.monotonic() < end_s:
        down = [node for node in nodes if not node.is_running()]
        node = draw.choice(draw.choice([nodes[:4], nodes]))
        if len(down) > 2 or node in down:
            draw.choice(down).launch()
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
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as place, ExitStack() as stack:
        site = Site(Path(place), Certificate.make(Path(place)), stack)
        counts = storm(site, options.seconds, options.seed)
    print(", ".join(f"{name}: {count:,}" for name, count in sorted(counts.items())))
    return counts["different hashes"] != 1


if __name__ == "__main__":
    sys.exit(main())
