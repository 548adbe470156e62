"""Prints rows of named values, such as table listings, in the format selected by -o."""

import argparse
from collections.abc import Mapping, Sequence

from regatta.base.printable import printable
from regatta.cli.output import results
from regatta.cli.output.columns import aligned
from regatta.cli.output.text import write


def add_format_flag(parser: argparse.ArgumentParser) -> None:
    """Add -o, which selects the output format."""
    results.add_flag(parser, (*results.FORMATS, "table"), default=None)


def print_facts(rows: Sequence[Mapping[str, object]], form: str | None) -> None:
    """Print rows of named values. The `text` format prints only the first value of each row."""
    if form is not None and form in results.JSON:
        results.print_json(rows, form)
    elif form == "table" and rows:
        head = [name.upper().replace("_", " ") for name in rows[0]]
        cells = ([printable(str(fact)) for fact in row.values()] for row in rows)
        write(f"{line}\n".encode() for line in aligned([head, *cells]))
    else:
        write(f"{printable(str(next(iter(row.values()))))}\n".encode() for row in rows)
