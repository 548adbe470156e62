"""`regatta dump`: exports a table as JSON lines, for `regatta load`."""

import os
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from regatta.base import clock
from regatta.cli.arguments import past_reads
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS
from regatta.cli.formats.json_lines import field, to_json
from regatta.cli.output import progress_bar
from regatta.cli.output.text import write

if TYPE_CHECKING:
    from regatta_client import Snapshot, Table

USAGE = "TABLE [flags]"
DESCRIPTION = """\
Print one revision of a table as JSON lines, in key order. `regatta load` imports the output.
To back up all tables of a node, use `regatta backup`.

Keys with a TTL have the field "ttl_ms", their remaining time in milliseconds. That time starts
again when the key is loaded."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    with connected(options) as client, past_reads.snapshot_of(options) as at:
        write(lines(client.table(os.fsencode(options.table)), at))
    return SUCCESS


def lines(table: "Table", at: "Snapshot | None") -> Iterator[bytes]:
    """Yield a JSON line for each key, showing progress."""
    with progress_bar.shown("dumping", table.count(at=at), prints=True) as advance:
        for count, pair in enumerate(table.scan(at=at), 1):
            facts: dict[str, object] = {**field("key", pair.key), **field("value", pair.value)}
            if pair.deadline_ms:
                facts["ttl_ms"] = max(pair.deadline_ms - int(clock.unix_time() * 1000), 1)
            yield to_json(facts).encode() + b"\n"
            advance(count, count)


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta dump", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="table name")
    past_reads.add_flags(found)
    target.add_flags(found, reads=True)
    return found
