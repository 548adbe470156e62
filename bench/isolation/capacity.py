"""Measures a large table after a cold start, and a cluster whose pages are evicted all the time."""

import re
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from bench.isolation.cold import GIB
from bench.isolation.nodes import TABLE, Node, Site, items_of, probing, scattered, seconds_of
from bench.isolation.options import Options, verdict
from bench.load.pairs import Family
from regatta.pb.regatta_pb2 import RangeRequest
from testing import page_cache, processes
from testing.daemon import KV
from testing.nodes import running, set_members
from testing.program import ProgramError

KEY_COUNTS, FILE_KEYS, READS = (10_000_000, 100_000_000), 5_000_000, 200_000
EVICTED_KEYS, EVICTED_READS = 300_000, 5_000
MIB = 2**20


@contextmanager
def peak_memory(node: Node) -> Iterator[list[int]]:
    """Sample a node's anonymous memory during the block, and afterwards hold its peak in MiB."""
    peak, stop = [0], threading.Event()

    def sample() -> None:
        while not stop.wait(0.05):
            peak[0] = max(peak[0], processes.own_bytes(node.process_id) // MIB)

    (thread := threading.Thread(target=sample)).start()
    try:
        yield peak
    finally:
        stop.set()
        thread.join()


def scan(node: Node, family: Family) -> None:
    """Read all keys and values, and check the ends of each page."""
    request, count = RangeRequest(table=TABLE.encode(), key=b"\0", range_end=b"\0"), 0
    with node.channel() as channel:
        for page in KV(channel).iterate_range(request):
            for index in 0, len(page.kvs) - 1:
                pair, number = page.kvs[index], count + index
                if (pair.key, pair.value) != (family.key(number), family.value(number)):
                    raise ProgramError(f"unexpected pair {number}: {pair}")
            count += len(page.kvs)
    if count != family.pair_count:
        raise ProgramError(f"the scan has {count:,} keys")


def capacity(given: Options) -> None:
    """Print the speed and the peak anonymous memory for two sizes of a table."""
    print("capacity: values of 100 bytes; a cold start before each step; anonymous memory in MiB\n")
    print("| keys | file, GiB | load, keys/s | reads/s | count, s | scan, s | MiB in each step |")
    print("|--:|--:|--:|--:|--:|--:|--:|")
    for count in map(given.scaled, KEY_COUNTS):
        family, numbers = Family(b"key-", count, 100), scattered(count, end=given.scaled(READS))
        with Site(given) as site:
            node, load_s = site.node(), 0.0
            with peak_memory(node) as peaks:
                for first in range(0, count, FILE_KEYS):
                    items = items_of(family, range(first, min(first + FILE_KEYS, count)))
                    load_s += node.load(TABLE, items)
            results = []
            for step in (
                partial(node.rate, family, numbers),
                partial(seconds_of, partial(node.count, TABLE, count)),
                partial(seconds_of, partial(scan, node, family)),
            ):
                node.restart_cold()
                with peak_memory(node) as peak:
                    results.append(step())
                peaks += peak
            print(
                f"| {count:,} | {node.data_file.stat().st_size / GIB:.1f} | {count / load_s:,.0f} "
                f"| {results[0]:,.0f} | {results[1]:.1f} | {results[2]:.1f} "
                f"| {', '.join(map(str, peaks))} |"
            )


def terms_of(nodes: list[Node]) -> list[list[str]]:
    """Return the Raft terms of all groups, at each node."""
    return [re.findall(r"^dragonboat_raftnode_term.*", node.metrics(), re.M) for node in nodes]


@contextmanager
def evicting(nodes: list[Node]) -> Iterator[list[int]]:
    """Evict both LMDB files of all nodes in turn during the block; counts the rounds."""
    files = [(path / "data.mdb", node.process_id) for node in nodes for path in node.environments()]
    rounds, stop = [0], threading.Event()

    def evict() -> None:
        for file in files:
            page_cache.evict_mapped(*file)
        rounds[0] += 1

    def repeat() -> None:
        while not stop.wait(0.05):
            evict()

    evict()  # raises here without the permission
    (thread := threading.Thread(target=repeat)).start()
    try:
        yield rounds
    finally:
        stop.set()
        thread.join()


def evicted(given: Options) -> None:
    """Serve cold reads and some writes at three nodes for 100 times --seconds."""
    family, duration_s = Family(b"key-", given.scaled(EVICTED_KEYS), 1000), 100 * given.seconds
    print(f"evicted: three nodes for {duration_s:g} s. Goal: no election\n")
    with Site(given) as site:
        nodes = [Node(site.new_directory(), site.certificate, *given.flags) for _ in range(3)]
        set_members(nodes, lambda _, called: nodes[called - 1].raft_port)
        site.enter_context(running(nodes))
        nodes[0].store_probed()
        nodes[0].client_policy = given.client_policy
        nodes[0].load(TABLE, items_of(family))
        last = family.key(family.pair_count - 1)
        for node in nodes:
            node.wait_for_key(TABLE, last)
        terms, count, size = terms_of(nodes), 0, given.scaled(EVICTED_READS)
        end_s = time.monotonic() + duration_s
        with evicting(nodes) as rounds, probing(nodes[0]) as (latencies,):
            while time.monotonic() < end_s:
                for node in nodes:
                    numbers = scattered(family.pair_count, count, count := count + size)
                    node.rate(family, numbers, linearizable=node is not nodes[0])
                    node.rate(family, numbers[: size // 50], puts=True)
        waited = sum(node.metric("regatta_uncached_reads_total") for node in nodes)
        faults = sum(node.metric("regatta_event_loop_page_faults_total") for node in nodes)
        print(
            f"{count:,} reads, of which {waited:,.0f} waited for the disk, and {count // 50:,} "
            f"writes; {rounds[0]:,} evictions of all pages; {faults:,.0f} faults of event loops\n"
            f"p99 of a key that is read 1,000 times a second: {latencies.ms(0.99):.1f} ms; "
            f"longest: {latencies.ms(1):.0f} ms\nno election: {verdict(terms_of(nodes) == terms)}"
        )
