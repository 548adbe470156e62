"""`regatta dump`: prints a table as lines of JSON, for `regatta load`."""

import os
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from regatta.base import clock
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS
from regatta.cli.formats.json_lines import field, to_json
from regatta.cli.output import progress_bar
from regatta.cli.output.text import write

if TYPE_CHECKING:
    from regatta_client import Table

USAGE = "TABLE [flags]"
DESCRIPTION = """\
Print all pairs of a table, as they are at one moment, as lines of JSON in the order of their keys.
`regatta load` puts them into a table again; `regatta backup` does more for whole nodes.

A pair that ends has "ttl_ms", the milliseconds that it has left. After a load it has as much from
then on."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options = parser().parse_args(arguments)
    with connected(options) as client:
        write(lines(client.table(os.fsencode(options.table))))
    return SUCCESS


def lines(table: "Table") -> Iterator[bytes]:
    """Yield a line for each pair, and show the progress."""
    with progress_bar.shown("dumping", table.count(), prints=True) as advance:
        for count, pair in enumerate(table.scan(), 1):
            facts: dict[str, object] = {**field("key", pair.key), **field("value", pair.value)}
            if pair.deadline_ms:
                facts["ttl_ms"] = max(pair.deadline_ms - int(clock.unix_time() * 1000), 1)
            yield to_json(facts).encode() + b"\n"
            advance(count, count)


def parser() -> Parser:
    """Return what reads the command line."""
    found = Parser("regatta dump", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="its name")
    target.add_flags(found, reads=True)
    return found
