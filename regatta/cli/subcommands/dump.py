"""`regatta dump`: exports a table as JSON or CSV, for `regatta load`."""

import argparse
import os
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

from regatta.base import clock
from regatta.base.printable import printable
from regatta.cli.arguments import past_reads, ranges
from regatta.cli.arguments.moments import Moment
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS, CommandError
from regatta.cli.formats import encoding, spreadsheet_cells
from regatta.cli.formats._dumped_pages import BinaryRecord, as_csv, as_json_lines, as_spreadsheet
from regatta.cli.formats.encoding import readable
from regatta.cli.output import progress_bar, results
from regatta.cli.output.pairs import as_list
from regatta.cli.output.text import is_terminal, write
from regatta_client.times import unix_ms

if TYPE_CHECKING:
    from regatta_client import Snapshot, Table

USAGE = "TABLE [--prefix P | --start KEY [--end KEY]] [flags]"
DESCRIPTION = """\
Print one revision of a table as JSON lines or CSV, in key order. `regatta load` imports the
output. To back up all tables of a node, use `regatta backup`.

Keys with a TTL have the field "ttl_ms", their remaining time in milliseconds. That time starts
again when the key is loaded. With --at, a key that has expired since has the time that remained
then."""
FORMATS = {  # with the header
    "jsonl": (b"", as_json_lines),
    "json": (b"", as_json_lines),
    "csv": (b"key,value,ttl_ms\n", as_csv),
    "spreadsheet": (spreadsheet_cells.HEADER, as_spreadsheet),
}
RELEASED_FORMATS = {"json": "jsonl", "csv": "csv", "spreadsheet": "spreadsheet"}  # of --format


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    chosen = ranges.chosen(options, encoding.decoder(options))
    form = options.format or RELEASED_FORMATS[options.released_format]
    with connected(options) as client, past_reads.snapshot_of(options) as at:
        table = client.table(os.fsencode(options.table))
        try:
            found = chunks(table, chosen, at, options.at, form)
            write(as_array(found) if form == "json" else found)
        except BinaryRecord as error:
            raise CommandError(
                f"the key {readable(error.args[0]):.100} or its value is binary data, which CSV "
                "cannot represent",
                "The output is incomplete. Use -o jsonl to dump the table as JSON lines.",
            ) from None
        except spreadsheet_cells.TooLong as error:
            raise CommandError(
                f"the key {readable(error.args[0]):.100} or its value is too long for a cell of a "
                "spreadsheet",
                "The output is incomplete. Use -o csv for programs other than spreadsheets.",
            ) from None
    return SUCCESS


def as_array(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Convert chunks of JSON lines to a JSON array."""
    return as_list(chunk[:-1].replace(b"\n", b",\n") + b"\n" for chunk in chunks if chunk)


def time_of(table: "Table", moment: Moment | None) -> int | None:
    """Return the Unix milliseconds of a readable moment; None for the present, or if unknown."""
    from regatta_client import FailedPrecondition, OutOfRange

    if not isinstance(moment, int):
        return None if moment is None else unix_ms(moment)
    try:
        for change in table.history(until=moment, limit=1, keys_only=True):
            return change.time_ms or None
        return table.history_status().oldest_time_ms or None
    except (FailedPrecondition, OutOfRange):  # the newest revision is readable without a history
        return None


def chunks(
    table: "Table", chosen: ranges.Range, at: "Snapshot | None", moment: Moment | None, form: str
) -> Iterator[bytes]:
    """Yield the lines of the chosen keys in chunks, showing progress. Raises BinaryRecord."""
    from regatta_client.blocking.bulk import encoded_pages

    head, formatted = FORMATS[form]
    count, is_escaped = 0, form not in results.JSON and is_terminal()
    total = table.count(**chosen, at=at)
    if form == "spreadsheet" and total >= spreadsheet_cells.rows_max:
        raise CommandError(
            f"the table has {total:,} keys, but a spreadsheet has room for "
            f"{spreadsheet_cells.rows_max - 1:,}",
            "Use -o csv for programs other than spreadsheets.",
        )
    with progress_bar.shown("dumping", total, prints=True) as advance:
        read_ms = time_of(table, moment)
        yield head
        for page in encoded_pages(table, at, **chosen):
            now_ms = int(clock.unix_time() * 1000)
            for lines, key_count in formatted(page, now_ms, read_ms or now_ms):
                yield printable(lines.decode(), lines=True).encode() if is_escaped else lines
                count += key_count
                advance(count, count)


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta dump", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="table name")
    ranges.add_flags(found, has_aliases=False)
    results.add_flag(
        found,
        list(FORMATS),
        default=None,
        text="jsonl: JSON lines (default); json: an array; csv: the columns key, value and ttl_ms, "
        "for text only; spreadsheet: CSV in which cells such as 007 and =1+1 stay text in Excel "
        "and LibreOffice",
    )
    found.add_argument(
        "--format",
        dest="released_format",
        choices=list(RELEASED_FORMATS),
        default="json",
        help=argparse.SUPPRESS,
    )
    encoding.add_flag(found)
    past_reads.add_flags(found)
    target.add_flags(found, reads=True)
    return found
