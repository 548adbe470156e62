"""`regatta touch`: gives keys that end by themselves more time."""

import os
from collections.abc import Sequence

from regatta.command.arguments import ranges
from regatta.command.arguments.parser import Parser
from regatta.command.arguments.times import time_to_live
from regatta.command.client import target
from regatta.command.client.connection import connected
from regatta.command.client.connection import is_counted
from regatta.command.exits import NOT_FOUND
from regatta.command.exits import SUCCESS
from regatta.command.exits import Misread
from regatta.command.formats import encoding
from regatta.command.output.text import print_text

USAGE = "TABLE KEY... | --prefix P | --from A [--to B]  --ttl TIME [flags]"
DESCRIPTION = """\
Renew keys that were stored with --ttl, and print how many there are. They live at least as long as
--ttl says, from now on. Keys that never end stay so. The exit code is 3 if none was renewed."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options = parser().parse_args(arguments)
    decode = encoding.decoder(options)
    keys, chosen = [decode(key) for key in options.keys], ranges.chosen(options, decode)
    if bool(keys) == any(chosen.values()):
        raise Misread("name what is to be renewed: keys, or --prefix, or --from and --to")
    with connected(options) as client:
        table = client.table(os.fsencode(options.table))
        if keys:
            count = sum(table.touch(key, options.ttl) for key in keys)
        else:
            count = table.touch_range(**chosen, ttl_s=options.ttl)
            if not count and not is_counted(table, chosen):
                return SUCCESS
    print_text(str(count))
    return SUCCESS if count else NOT_FOUND


def parser() -> Parser:
    """Return what reads the command line."""
    found = Parser("regatta touch", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="its name")
    found.add_argument("keys", nargs="*", metavar="KEY", help="one or several")
    ranges.add_flags(found)
    found.add_argument(
        "--ttl", type=time_to_live, required=True, metavar="TIME", help="such as 15s or 1h"
    )
    encoding.add_flag(found)
    target.add_flags(found)
    return found
