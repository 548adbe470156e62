"""Measures the cost of an idle cluster with many tables, and how fast it elects new leaders.

python -m bench.cluster.idle --tables=1000
"""

import argparse
import tempfile
import time
from pathlib import Path
from urllib.request import urlopen

from regatta.pb.regatta_pb2 import CreateTableRequest, CreateTableResponse, PutRequest
from testing.daemon import KV, Daemon, unary
from testing.nodes import cluster

SETTLE_S, MEASURED_S = 6.0, 20.0
SYNCS = 'regatta_store_sync_seconds_count{environment="log"'


def make_tables(node: Daemon, count: int) -> None:
    """Create *count* tables, 64 at a time."""
    with node.channel() as channel:
        create = unary(channel, "regatta.v1.Tables", "Create", CreateTableResponse)
        for begin in range(0, count, 64):
            calls = [
                create.future(CreateTableRequest(name=f"table {number}"), timeout=60)
                for number in range(begin, min(count, begin + 64))
            ]
            for call in calls:
                call.result()


def write_all(node: Daemon, count: int) -> int:
    """Write a key to each table, with retries; return the number of failed attempts."""
    refused_count = 0
    with node.channel() as channel:
        put = KV(channel).put
        left = [
            PutRequest(table=b"table %d" % number, key=b"k", value=b"v") for number in range(count)
        ]
        while left:
            calls = [(request, put.future(request, timeout=60)) for request in left]
            left = [request for request, call in calls if call.exception() is not None]
            refused_count += len(left)
    return refused_count


def syncs_of(node: Daemon) -> float:
    """Return how often a node has synced its log."""
    with urlopen(f"http://127.0.0.1:{node.rest_port}/metrics", timeout=10) as response:
        lines = response.read().decode().splitlines()
    return sum(float(line.rpartition(" ")[2]) for line in lines if line.startswith(SYNCS))


def main() -> None:
    """Run the benchmark and print the results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--tables", type=int, default=200)
    options, flags = parser.parse_known_args()
    limits = "--tables.max-made-per-second=100000", "--log-level=WARN"
    with (
        tempfile.TemporaryDirectory() as folder,
        cluster(Path(folder), 3, *limits, *flags, short_elections=False) as nodes,
    ):
        begin_s = time.monotonic()
        make_tables(nodes[0], options.tables)
        print(f"{options.tables} tables created in {time.monotonic() - begin_s:.1f} s")
        time.sleep(SETTLE_S)
        before = [node.cpu_time_s() for node in nodes]
        time.sleep(MEASURED_S)
        for number, (node, used_s) in enumerate(zip(nodes, before, strict=True), 1):
            share = (node.cpu_time_s() - used_s) / MEASURED_S
            print(f"node {number}: {share:.1%} of a core, {node.resident_bytes() >> 20} MiB")
        nodes[0].kill_9()
        begin_s = time.monotonic()
        refused_count = write_all(nodes[1], options.tables)
        took_s = time.monotonic() - begin_s
        print(
            f"node 1 killed: all tables accept writes after {took_s:.1f} s; "
            f"Puts that failed in the meantime: {refused_count}"
        )
        begin_s, before = time.monotonic(), syncs_of(nodes[1])
        write_all(nodes[1], options.tables)
        took_s = time.monotonic() - begin_s
        syncs = syncs_of(nodes[1]) - before
        print(
            f"second pass: {options.tables / took_s:,.0f} Puts/s with {syncs / took_s:,.0f} syncs/s"
        )
        begin_s = time.monotonic()
        nodes[0].start()
        print(f"node 1 is serving {time.monotonic() - begin_s:.1f} s after its restart")


if __name__ == "__main__":
    main()
