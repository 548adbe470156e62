"""Measures the disk space of tables, and what their compression costs.

    python -m bench.sizes [ROW]...

bench/README.md describes the rows. The exit code is 1 if any response was wrong.
"""

import argparse
import json
import os
import random
import shutil
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

import grpc
import lmdb

from bench.history.nodes import MIB, TIMEOUT_S, Node, Servers, items_of, shuffled, transactions
from bench.history.present import KEYS, filled_loads
from bench.history.turns import Comparison, sending
from bench.load.drive import client_module
from bench.load.packages import read_paragraphs
from bench.load.pairs import Family
from bench.load.table import LOAD_CPU, machine
from regatta.base import limits
from regatta.pb.regatta_pb2 import ListTablesRequest, ListTablesResponse
from testing import processes
from testing.daemon import unary
from testing.program import ProgramError

Items = list[tuple[bytes, bytes]]

COPIES, BATCH_KEYS = 8, 500
JSON_ROWS, RANDOM_VALUES = 1_000_000, 400_000
QUIET_S = 1.5
OFF = "--storage.compression=false"
HEAD = (
    "| data | node | raw, MiB | records, MiB | data file, MiB | ratio | log, MiB "
    "| load, CPU s | goal |\n"
    "|---|---|--:|--:|--:|--:|--:|--:|---|"
)
CITIES = "Berlin", "Prague", "Lisbon", "Osaka", "Denver", "Nairobi", "Lima", "Perth"
STATUSES = "pending", "paid", "shipped", "delivered", "returned"


@dataclass(frozen=True)
class Options:
    """The parsed command line."""

    before: Path | None
    scale: float
    rounds: int
    starts: int

    def scaled(self, count: int) -> int:
        """Return a number of keys, adjusted by --scale."""
        return max(round(count * self.scale), 100)


def package_items(given: Options) -> Items:
    """Return copies of the package index, each in the order of `apt-cache dumpavail`."""
    source = read_paragraphs().items()
    items = [(b"suite-%d/%b" % (copy, name), one) for copy in range(COPIES) for name, one in source]
    return items[: given.scaled(len(items))]


def json_items(given: Options) -> Items:
    """Return generated orders of about 400 bytes, with random ids and amounts, in key order."""
    chance = random.Random(1)

    def order(number: int) -> bytes:
        lines = [
            {
                "sku": f"SKU-{chance.randrange(10**6):06}",
                "quantity": chance.randint(1, 5),
                "unit_price": chance.randrange(100, 50_000) / 100,
            }
            for _ in range(chance.randint(1, 4))
        ]
        fields = {
            "order_id": number,
            "customer_id": chance.randbytes(16).hex(),
            "status": chance.choice(STATUSES),
            "created_at": time.strftime("%FT%TZ", time.gmtime(1.7e9 + chance.randrange(10**8))),
            "currency": "EUR",
            "shipping": {"city": chance.choice(CITIES), "postcode": chance.randrange(10**5)},
            "is_gift": chance.random() < 0.1,
            "lines": lines,
        }
        return json.dumps(fields).encode()

    return [(b"order/%010d" % number, order(number)) for number in range(given.scaled(JSON_ROWS))]


def random_items(given: Options) -> Items:
    """Return incompressible values of 1,000 bytes, in key order."""
    chance = random.Random(1)
    return [(b"key-%012d" % n, chance.randbytes(1000)) for n in range(given.scaled(RANDOM_VALUES))]


def wait_until_quiet(node: Node) -> int:
    """Wait until a node has converted its records, and return their stored size."""
    call = unary(node.channel, "regatta.v1.Tables", "List", ListTablesResponse)
    previous, size = -1, 0
    while size != previous:
        time.sleep(QUIET_S)
        tables = call(ListTablesRequest(with_sizes=True), timeout=TIMEOUT_S).tables
        previous, size = size, sum(table.size.stored_bytes for table in tables)
    return size


def used_bytes(directory: Path) -> int:
    """Return the size of all files below *directory*."""
    return sum(path.stat().st_size for path in directory.rglob("*"))


def measure_space(given: Options, title: str, items: Items, goal: float | None) -> None:
    """Load *items* into a new node of each version, and print the sizes of its directories."""
    raw = sum(len(key) + len(value) for key, value in items)
    checkouts = {"this version": None} | ({"before": given.before} if given.before else {})
    for name, checkout in checkouts.items():
        with Servers((1, 1)) as servers:
            node = servers.regatta(checkout=checkout)
            begun_s = processes.tree_cpu_s(node.daemon.process_id)
            for request in transactions(items, batch_keys=BATCH_KEYS):
                node.kv.txn(request, timeout=TIMEOUT_S)
            stored = wait_until_quiet(node)
            used_s = processes.tree_cpu_s(node.daemon.process_id) - begun_s
            node.check(sorted(items))
            node.daemon.stop()
            log, data = (used_bytes(path) for path in node.daemon.environments())
        has_goal = goal is not None and checkout is None
        verdict = f"{goal}: {'met' if data <= (goal or 0) * raw else 'missed'}" * has_goal
        records = f"{stored / MIB:.0f}" if stored else ""
        print(
            f"| {title} | {name} | {raw / MIB:.0f} | {records} | {data / MIB:.0f} "
            f"| {data / raw:.3f} | {log / MIB:.0f} | {used_s:.1f} | {verdict} |"
        )


def space(given: Options) -> None:
    """Print the disk space of each data set."""
    print(HEAD)
    if shutil.which("apt-cache"):
        items = package_items(given)
        measure_space(given, "package index", items, 0.6)
        measure_space(given, "the same in key order", sorted(items), None)
        random.Random(1).shuffle(items)
        measure_space(given, "the same in random order", items, None)
    else:
        print("| package index | skipped: it needs apt-cache |")
    measure_space(given, "JSON rows", json_items(given), None)
    measure_space(given, "random values of 1,000 bytes", random_items(given), 1.45)


def per_key(given: Options) -> None:
    """Print the space of an incompressible value with a key of 20 bytes, without the history."""
    print("| value | loaded in key order | loaded in random order |\n|---|---|---|")
    for size in (100, 200, 1000, 2500, 10_000):
        chance, count = random.Random(1), given.scaled(min(200_000, 100_000_000 // size))
        cells = []
        for numbers in (range(count), shuffled(count)):
            with Servers((1, 1)) as servers:
                node = servers.regatta("--history.retention=0s")
                items = [(b"key-%016d" % n, chance.randbytes(size)) for n in numbers]
                for request in transactions(items, batch_keys=min(BATCH_KEYS, 2_000_000 // size)):
                    node.kv.txn(request, timeout=TIMEOUT_S)
                node.check(sorted(items))
                node.daemon.stop()
                cells.append(
                    f"{record_page_bytes(node.daemon.environments()[1]) / count:,.0f} bytes"
                )
        print(f"| {size:,} bytes | {' | '.join(cells)} |")


def record_page_bytes(directory: Path) -> int:
    """Return the size of the pages that hold the keys and values of a stopped node."""
    with lmdb.open(str(directory), readonly=True, lock=False, max_dbs=3) as environment:
        database = environment.open_db(b"data", create=False)
        with environment.begin() as txn:
            found = txn.stat(database)
    return sum(found[f"{kind}_pages"] for kind in ("branch", "leaf", "overflow")) * found["psize"]


def major_faults(nodes: Iterable[Node]) -> int:
    """Return how often the nodes have read a page from the disk."""
    return sum(processes.major_faults(node.daemon.process_id) for node in nodes)


def read(given: Options) -> None:
    """Compare cached reads of the package index with and without compression."""
    if not shutil.which("apt-cache"):
        print("read: skipped: it needs apt-cache")
        return
    values = tuple(read_paragraphs().values())
    family = Family(b"key-", given.scaled(COPIES * len(values)), max(map(len, values)), values)
    comparison = Comparison(f"read: one of {family.pair_count:,} package records, 8x32")
    flags: dict[str, Sequence[str]] = {"compressed": (), "uncompressed": (OFF,)}
    evicted_count = 0
    for _ in range(given.starts):
        with Servers((8, 32)) as servers:
            loads, nodes = {}, {}
            for name in random.sample(list(flags), len(flags)):
                nodes[name] = servers.regatta(*flags[name])
                nodes[name].write(items_of(family))
                wait_until_quiet(nodes[name])
            # Some virtual machines evict idle pages, so both nodes are filled before any read.
            for name, node in nodes.items():
                client = servers.load(node.daemon, shuffled(family.pair_count), values=values)
                client.run(TIMEOUT_S, family.pair_count)  # maps all pages
                client.finish(TIMEOUT_S)
                loads[name] = sending(node.daemon, client)
            time.sleep(limits.cold_s)  # until the nodes stop checking their pages
            faults = major_faults(nodes.values())
            comparison.measure(loads, given.rounds)
            evicted_count += major_faults(nodes.values()) > faults
    comparison.report([("compressed", "uncompressed", None)])
    if evicted_count:
        print(f"\nnot all pages were cached in {evicted_count} of {given.starts} starts")
    more_us = comparison.difference_us("compressed", "uncompressed")
    print(f"\n{more_us:.2f} µs more; goal 2: {'met' if more_us <= 2 else 'missed'}")


def small(given: Options) -> None:
    """Compare reads and Puts of 100-byte values with another checkout."""
    if given.before is None:
        print("small: skipped: it needs --before")
        return
    family = Family(b"key-", given.scaled(KEYS), 100)
    checkouts = {"this version": None, "before": given.before}
    for puts in (False, True):
        for shape in ((8, 32), (64, 1)):
            kind = "Put" if puts else "read"
            comparison = Comparison(f"\n{kind} of 100 bytes, {shape[0]}x{shape[1]}")
            for _ in range(given.starts):
                with Servers(shape) as servers:
                    names = random.sample(list(checkouts), len(checkouts))
                    nodes = {name: servers.regatta(checkout=checkouts[name]) for name in names}
                    loads = filled_loads(servers, nodes, family, puts=puts)
                    comparison.measure(loads, given.rounds)
            comparison.report([("this version", "before", 1.0)])


ROWS: dict[str, Callable[[Options], None]] = {
    "space": space,
    "per-key": per_key,
    "read": read,
    "small": small,
}


def main() -> int:
    """Run the benchmark and return the exit code."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    add = parser.add_argument
    add("rows", nargs="*", metavar="ROW", help=f"any of {', '.join(ROWS)}; by default all")
    add("--before", type=Path, help="another built checkout")
    add("--scale", type=float, default=1.0, help="factor for the numbers of keys")
    add("--rounds", type=int, default=40, help="turns of each node (%(default)s)")
    add("--starts", type=int, default=3, help="of each node, for read and small (%(default)s)")
    arguments = vars(parser.parse_intermixed_args())
    rows, given = arguments.pop("rows") or list(ROWS), Options(**arguments)
    if unknown := [row for row in rows if row not in ROWS]:
        parser.error(f"unknown row {unknown[0]!r}; choose from {', '.join(ROWS)}")
    if min(given.scale, given.rounds, given.starts) <= 0:
        parser.error("--scale, --rounds and --starts must be positive")
    errors = ProgramError, client_module().WrongResponse, grpc.RpcError
    os.sched_setaffinity(0, {LOAD_CPU})
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
    print(machine())
    for row in rows:
        print()
        try:
            ROWS[row](given)
        except errors as error:
            print(f"bench.sizes: {row}: {error}", file=sys.stderr)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
