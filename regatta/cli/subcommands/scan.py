"""`regatta scan`: prints the keys and values of a table in key order."""

import os
from collections.abc import Sequence

from regatta.cli.arguments import past_reads, ranges
from regatta.cli.arguments.parser import Parser, number
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS
from regatta.cli.formats import encoding
from regatta.cli.output.pairs import KEYS, PAIRS, add_format_flag, print_pairs
from regatta.cli.output.text import print_text

USAGE = "TABLE [--prefix P | --start KEY [--end KEY]] [--limit N] [--keys] [flags]"
DESCRIPTION = """\
Print keys and values in key order, all from one revision. The output is streamed, so there is no
limit on its size or duration."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    chosen = ranges.chosen(options, encoding.decoder(options))
    max_age = target.max_age_of(options)
    with connected(options) as client, past_reads.snapshot_of(options) as at:
        table = client.table(os.fsencode(options.table))
        if options.count:
            count = table.count(**chosen, at=at, **max_age)
            print_text(str(min(count, options.limit or count)))
            return SUCCESS
        pairs = table.scan(
            **chosen,
            limit=options.limit or 0,
            keys_only=options.keys,
            at=at,
            **max_age,
        )
        print_pairs(pairs, options.format, KEYS if options.keys else PAIRS)
    return SUCCESS


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta scan", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="table name")
    ranges.add_flags(found)
    found.add_argument("--limit", type=number, metavar="N", help="print at most N keys")
    found.add_argument("--keys", action="store_true", help="print keys without their values")
    found.add_argument("--count", action="store_true", help="print only the number of keys")
    past_reads.add_flags(found)
    target.add_max_age(found)
    add_format_flag(found)
    encoding.add_flag(found)
    target.add_flags(found, reads=True)
    return found
