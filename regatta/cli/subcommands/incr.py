"""`regatta incr`: adds to a number."""

import os
from collections.abc import Sequence

from regatta.cli.arguments.parser import Parser
from regatta.cli.arguments.times import time_to_live
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS
from regatta.cli.formats import encoding
from regatta.cli.output.text import print_text

USAGE = "TABLE KEY [BY] [--ttl TIME] [flags]"
DESCRIPTION = """\
Add to a counter atomically, and print its new value. A missing key counts as 0. With --ttl, a
counter that is new or has no TTL gets that TTL, and any other keeps its deadline: so it counts
within a fixed window."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options = parser().parse_args(arguments)
    key = encoding.decoder(options)(options.pair_key)
    with connected(options) as client:
        table = client.table(os.fsencode(options.table))
        print_text(str(table.increment(key, options.by, ttl_s=options.ttl)))
    return SUCCESS


def parser() -> Parser:
    """Return what reads the command line."""
    found = Parser("regatta incr", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="its name")
    found.add_argument("pair_key", metavar="KEY", help="the key of the number")
    found.add_argument("by", nargs="?", type=int, default=1, metavar="BY", help="default: 1")
    found.add_argument(
        "--ttl", type=time_to_live, metavar="TIME", help="of a new counter, such as 15s or 1h"
    )
    encoding.add_flag(found)
    target.add_flags(found)
    return found
