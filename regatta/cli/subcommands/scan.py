"""`regatta scan`: prints the pairs of a table in the order of their keys."""

import os
from collections.abc import Sequence

from regatta.cli.arguments import ranges
from regatta.cli.arguments.parser import Parser, number
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS
from regatta.cli.formats import encoding
from regatta.cli.output.pairs import KEYS, PAIRS, add_format_flag, print_pairs
from regatta.cli.output.text import print_text

USAGE = "TABLE [--prefix P | --from A [--to B]] [--limit N] [--keys] [--count] [flags]"
DESCRIPTION = """\
Print pairs in the order of their keys, as all of them are at one moment. They come as they are
read, however many there are."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options = parser().parse_args(arguments)
    chosen = ranges.chosen(options, encoding.decoder(options))
    with connected(options) as client:
        table = client.table(os.fsencode(options.table))
        if options.count:
            count = table.count(**chosen, max_age_s=options.max_age)
            print_text(str(min(count, options.limit or count)))
            return SUCCESS
        pairs = table.scan(
            **chosen, limit=options.limit or 0, keys_only=options.keys, max_age_s=options.max_age
        )
        print_pairs(pairs, options.format, KEYS if options.keys else PAIRS)
    return SUCCESS


def parser() -> Parser:
    """Return what reads the command line."""
    found = Parser("regatta scan", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="its name")
    ranges.add_flags(found)
    found.add_argument("--limit", type=number, metavar="N", help="the first N of them")
    found.add_argument("--keys", action="store_true", help="without the values")
    found.add_argument("--count", action="store_true", help="only how many there are")
    target.add_max_age(found)
    add_format_flag(found)
    encoding.add_flag(found)
    target.add_flags(found, reads=True)
    return found
