"""`regatta bench`: measures a node's throughput and latency."""

import argparse
import os
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from regatta.base import limits
from regatta.base.printable import printable
from regatta.cli.arguments.parser import Parser, number
from regatta.cli.arguments.sizes import byte_count
from regatta.cli.arguments.times import seconds
from regatta.cli.client import target
from regatta.cli.client.connection import connected, serving
from regatta.cli.exits import FAILED, SUCCESS
from regatta.cli.output import results
from regatta.cli.output.text import print_notice, print_text

if TYPE_CHECKING:
    from regatta.cli.client._load_session import Tally
    from regatta.cli.client.load_generator import Load
    from regatta_client import Client

TABLE = "regatta-bench"
LOADS = ("read", "write", "mixed", "scan")
scanned_count = 100  # keys per scan
written_share = 0.1  # share of writes in the mixed workload
loaded_count = 1000  # pending writes while filling the table
connections_max = 1_000
keys_max = 10**12 - 1  # a key has twelve digits
PERCENTILES = (50, 90, 99, 99.9)

USAGE = "read | write | mixed | scan [--duration 10s] [flags]"
DESCRIPTION = f"""\
Send requests as fast as the node responds, and print the throughput and latency. The benchmark
creates the table `{TABLE}` and deletes it afterwards. Other processes on the node's machine
affect the result, above all this command, so prefer to run it on another machine. With a list of
nodes, the connections are spread over the nodes that respond."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    # Imported lazily, so that --help stays fast.
    import uvloop

    from regatta.cli.client import load_generator
    from regatta_client import InvalidArgument

    found = target.find(options)
    with connected(options, found) as client:
        try:
            fill(client, options)
            load = load_for(options, linearizable=not found.serializable)
            nodes = serving(found)
            if found.others:
                used = ", ".join(nodes.addresses[: options.connections])
                print_notice(f"regatta: measuring {printable(used)}")
            tally, took_s = uvloop.run(load_generator.run(nodes, load))
            print_result(tally, took_s, options)
        finally:
            with suppress(InvalidArgument):  # the table was never created
                client.tables.delete(TABLE)
    return FAILED if tally.failures else SUCCESS


def fill(client: "Client", options: argparse.Namespace) -> None:
    """Fill the benchmark table with keys."""
    value = os.urandom(options.value_bytes)
    with client.table(TABLE).batch(max_pending=loaded_count) as batch:
        for index in range(options.key_count):
            batch.put(key_of(index), value)


def load_for(options: argparse.Namespace, *, linearizable: bool) -> "Load":
    """Build the load that the options describe."""
    from regatta.cli.client.load_generator import Load, Workload
    from regatta.pb.regatta_pb2 import PutRequest, RangeRequest

    table, key, value = TABLE.encode(), key_of(0), os.urandom(options.value_bytes)
    asked = RangeRequest(table=table, key=key, linearizable=linearizable)
    if options.load == "scan":
        asked.range_end, asked.limit = b"\0", scanned_count
    put = PutRequest(table=table, key=key, value=value)
    written = {"write": 1.0, "mixed": written_share}.get(options.load, 0.0)
    return Load(
        calls=[
            (written, Workload("/regatta.v1.KV/Put", put.SerializeToString())),
            (1 - written, Workload("/regatta.v1.KV/Range", asked.SerializeToString())),
        ],
        key_count=options.key_count,
        connections=options.connections,
        streams=options.streams,
        duration_s=options.duration,
    )


def key_of(number: int) -> bytes:
    """Return the benchmark key with this number."""
    return b"key-%012d" % number


def print_result(tally: "Tally", took_s: float, options: argparse.Namespace) -> None:
    """Print the throughput, latencies and failures."""
    rate = tally.responded / took_s
    shown = {
        f"p{share}": tally.latency_s(share / 100) * 1000 for share in PERCENTILES if tally.responded
    }
    if results.is_json(options):
        facts = {"load": options.load, "calls": tally.responded, "calls_per_s": round(rate, 1)}
        latencies = {f"{name}_ms": round(value, 3) for name, value in shown.items()}
        results.print_result(options, facts | latencies | {"failures": tally.failures})
        return
    print_text(f"{options.load}: {rate:,.0f} requests per second")
    if shown:
        print_text("latency: " + ", ".join(f"{name} {ms:.2f} ms" for name, ms in shown.items()))
    for reason, failed in tally.failures.items():
        print_text(f"failed: {failed:,} requests: {reason}")


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta bench", USAGE, description=DESCRIPTION)
    found.add_argument("load", choices=LOADS, metavar=" | ".join(LOADS), help="workload to run")
    for name, default, most, text in (
        ("connections", 8, connections_max, "number of connections"),
        ("streams", 32, limits.streams_max, "concurrent requests per connection"),
        ("key-count", 100_000, keys_max, "number of keys in the table"),
    ):
        found.add_argument(
            f"--{name}",
            type=partial(number, most=most),
            default=default,
            metavar="N",
            help=f"{text} (default {default:,})",
        )
    found.add_alias("--keys", "--key-count")
    found.add_argument(
        "--value-bytes",
        type=partial(byte_count, most=limits.value_bytes_max),
        default=100,
        metavar="SIZE",
        help="size of each value, such as 4KiB (default 100)",
    )
    found.add_argument(
        "--duration", type=seconds, default=10.0, metavar="DURATION", help="run time (default 10s)"
    )
    results.add_flag(found)
    target.add_flags(found, reads=True)
    return found
