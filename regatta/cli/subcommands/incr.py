"""`regatta incr`: increments a counter."""

import os
from collections.abc import Sequence

from regatta.cli.arguments.parser import Parser
from regatta.cli.arguments.times import ttl
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS
from regatta.cli.formats import encoding
from regatta.cli.output import results

USAGE = "TABLE KEY [BY] [--ttl DURATION] [flags]"
DESCRIPTION = """\
Add to a counter atomically, and print its new value. A missing key counts as 0. With --ttl, a
counter that is new or has no TTL gets that TTL. Any other counter keeps its expiry time, so it
counts within a fixed window."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    key = encoding.decoder(options)(options.pair_key)
    with connected(options) as client:
        table = client.table(os.fsencode(options.table))
        value = table.increment(key, options.by, ttl_s=options.ttl)
    results.print_result(options, {"value": value, "revision": table.revision}, str(value))
    return SUCCESS


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta incr", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="table name")
    found.add_argument("pair_key", metavar="KEY", help="key of the counter")
    found.add_argument(
        "by", nargs="?", type=int, default=1, metavar="BY", help="amount to add (default 1)"
    )
    found.add_argument(
        "--ttl", type=ttl, metavar="DURATION", help="TTL of a new counter, such as 15s or 1h"
    )
    results.add_flag(found)
    encoding.add_flag(found)
    target.add_flags(found)
    return found
