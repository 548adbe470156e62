"""`regatta tables`: lists, creates and deletes tables."""

import re
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.cli.arguments.parser import Parser, number
from regatta.cli.client import target
from regatta.cli.client.connection import connected, exists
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
List tables, make empty ones, or delete some with all that they hold.
raise-revision makes the revisions of tables continue above the number in --above."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options = parser().parse_args(arguments)
    if (options.action == LIST) is bool(options.names):
        remedy = "`regatta tables create NAME` makes one, and `regatta tables` lists all."
        raise StartError("names go with create and delete", remedy, usage=True)
    if (options.action == RAISE) is (options.above is None):
        remedy = "For example: regatta tables raise-revision locks --above=5000"
        raise StartError("raise-revision and --above go together", remedy, usage=True)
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
    """Print all tables; into a pipe their names go byte for byte, as other commands take them."""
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
    """Raise the revisions of tables, and print the revision that each has then."""
    rows = []
    for name in names:
        with about(name):
            rows.append({"name": name, "revision": client.tables.raise_revision(name, above)})
    print_facts(rows, form or "table")


def stored_name(client: "Client", listed: str) -> bytes:
    """Return the bytes of a table's name.

    Nodes list a byte that is no UTF-8 as a backslash with xff, which may also be the name itself.
    """
    text = listed.encode()
    data = ESCAPED.sub(lambda match: bytes([int(match[1], 16)]), text)
    if data.decode(errors="backslashreplace") != listed or data == text:
        return text
    return data if exists(client.table(data)) else text


def change(names: Sequence[str], how: Callable[[str], object]) -> None:
    """Change tables one by one; an error names the one at which it stopped."""
    for name in names:
        with about(name):
            how(name)


def parser() -> Parser:
    """Return what reads the command line."""
    found = Parser("regatta tables", USAGE, description=DESCRIPTION)
    found.add_argument(
        "action",
        nargs="?",
        choices=(LIST, CREATE, DELETE, RAISE),
        default=LIST,
        metavar="ACTION",
        help="list (default), create, delete or raise-revision",
    )
    found.add_argument("names", type=as_utf8, nargs="*", metavar="NAME", help="of a table")
    found.add_argument("--yes", action="store_true", help="delete without a question")
    found.add_argument(
        "--above",
        type=partial(number, most=limits.raised_revision_max),
        metavar="N",
        help="later writes get higher revisions",
    )
    add_format_flag(found)
    target.add_flags(found)
    return found
