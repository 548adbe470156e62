"""The flag -o, and the result of a command as text or as JSON.

With -o json, standard output is one JSON document. -o jsonl prints the same, except that the items
of an array are lines of their own.
"""

import argparse
import sys
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, redirect_stdout

from regatta.cli.output.text import print_text

JSON = ("json", "jsonl")
FORMATS = ("text", *JSON)

Fields = Mapping[str, object]


def add_flag(
    parser: argparse.ArgumentParser,
    formats: Sequence[str] = FORMATS,
    *,
    default: str | None = "text",
    text: str = "",
) -> None:
    """Add -o, which selects the output format. *text* is added to its help."""
    parser.add_argument(
        "-o",
        dest="format",
        choices=formats,
        default=default,
        help=f"output format; {text}" if text else "output format",
    )


def is_json(options: argparse.Namespace) -> bool:
    """Return whether standard output is reserved for JSON."""
    return options.format in JSON


def print_result(
    options: argparse.Namespace, result: Fields | Sequence[Fields], text: str = ""
) -> None:
    """Print *result* if -o selects JSON, and otherwise *text*, unless it is empty."""
    if is_json(options):
        print_json(result, options.format)
    elif text:
        print_text(text)


def print_json(result: Fields | Sequence[Fields], form: str) -> None:
    """Print an object or an array in one of the formats in JSON."""
    from regatta.cli.formats.json_lines import to_json  # slow to import

    for item in result if form == "jsonl" and isinstance(result, Sequence) else [result]:
        print_text(to_json(item))


def text_aside(options: argparse.Namespace) -> AbstractContextManager[object]:
    """Send what a block prints for people to standard error, if -o selects JSON."""
    return redirect_stdout(sys.stderr) if is_json(options) else nullcontext()
