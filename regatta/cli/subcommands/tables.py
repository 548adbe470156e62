"""`regatta tables`: lists, creates and deletes tables."""

import re
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.cli.arguments.parser import Parser, number
from regatta.cli.client import target
from regatta.cli.client.connection import connected, table_exists
from regatta.cli.exits import SUCCESS
from regatta.cli.formats.encoding import as_utf8
from regatta.cli.formats.json_lines import field
from regatta.cli.output.confirmation import is_confirmed
from regatta.cli.output.facts import add_format_flag, print_facts
from regatta.cli.output.text import is_terminal, write
from regatta_client.errors import about

if TYPE_CHECKING:
    from regatta_client import Client

ESCAPED = re.compile(rb"\\x([89a-f][0-9a-f])")
LIST, CREATE, DELETE, RAISE = "list", "create", "delete", "raise-revision"

USAGE = "[list | create NAME... | delete NAME... | raise-revision NAME...] [flags]"
DESCRIPTION = """\
List tables, create empty tables, or delete tables with all their keys.
raise-revision makes the revisions of tables continue above the number given by --above."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    if (options.action == LIST) is bool(options.names):
        remedy = "`regatta tables create NAME` creates a table; `regatta tables` lists all tables."
        raise StartError(
            "list takes no table names, and the other actions require them", remedy, usage=True
        )
    if (options.action == RAISE) is (options.above is None):
        remedy = "For example: regatta tables raise-revision locks --above=5000"
        raise StartError("raise-revision and --above must be used together", remedy, usage=True)
    with connected(options) as client:
        if options.action == LIST:
            show(client, options.format)
        elif options.action == CREATE:
            change(options.names, client.tables.create)
        elif options.action == RAISE:
            raise_revisions(client, options.names, options.above, options.format)
        elif options.yes or is_confirmed(f"Delete {', '.join(options.names)} with all keys?"):
            change(options.names, client.tables.delete)
    return SUCCESS


def show(client: "Client", form: str | None) -> None:
    """Print all tables. A pipe receives the exact name bytes, for use in other commands."""
    tables = client.tables.list()
    if form in (None, "text") and not is_terminal():
        write(stored_name(client, table.name) + b"\n" for table in tables)
        return
    rows: list[dict[str, object]] = [table._asdict() for table in tables]
    if form in ("json", "jsonl"):
        for row, table in zip(rows, tables, strict=True):
            name = field("name", stored_name(client, table.name))
            row |= {} if "name" in name else name
    print_facts(rows, form)


def raise_revisions(client: "Client", names: Sequence[str], above: int, form: str | None) -> None:
    """Raise the revisions of tables, and print the resulting revision of each."""
    rows = []
    for name in names:
        with about(name):
            rows.append({"name": name, "revision": client.tables.raise_revision(name, above)})
    print_facts(rows, form or "table")


def stored_name(client: "Client", listed: str) -> bytes:
    """Return the bytes of a table's name.

    Nodes list invalid UTF-8 bytes as backslash escapes, but a name may also contain such text.
    """
    text = listed.encode()
    data = ESCAPED.sub(lambda match: bytes([int(match[1], 16)]), text)
    if data.decode(errors="backslashreplace") != listed or data == text:
        return text
    return data if table_exists(client.table(data)) else text


def change(names: Sequence[str], how: Callable[[str], object]) -> None:
    """Apply *how* to each table in turn; an error names the table that failed."""
    for name in names:
        with about(name):
            how(name)


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta tables", USAGE, description=DESCRIPTION)
    found.add_argument(
        "action",
        nargs="?",
        choices=(LIST, CREATE, DELETE, RAISE),
        default=LIST,
        metavar="ACTION",
        help="list (default), create, delete or raise-revision",
    )
    found.add_argument("names", type=as_utf8, nargs="*", metavar="NAME", help="table names")
    found.add_argument("--yes", action="store_true", help="delete without asking for confirmation")
    found.add_argument(
        "--above",
        type=partial(number, most=limits.raised_revision_max),
        metavar="N",
        help="for raise-revision: later writes get revisions above N",
    )
    add_format_flag(found)
    target.add_flags(found)
    return found
