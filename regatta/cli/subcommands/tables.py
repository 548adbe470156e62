"""`regatta tables`: lists, creates, deletes and undeletes tables, and sets their options."""

import argparse
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from regatta.base import limits
from regatta.base.numbers import OFF
from regatta.base.printable import printable
from regatta.cli.arguments.parser import Parser, number
from regatta.cli.arguments.times import span_s, ttl_s_max
from regatta.cli.client import quotas, refilling, table_listing, target
from regatta.cli.client.connection import connected
from regatta.cli.client.undo_guard import UNDO_HELP, UndoGuard
from regatta.cli.exits import SUCCESS
from regatta.cli.formats.encoding import as_utf8
from regatta.cli.output import results
from regatta.cli.output.commands import note_table
from regatta.cli.output.confirmation import (
    add_yes_flag,
    can_confirm,
    check_can_confirm,
    is_confirmed,
)
from regatta.cli.output.facts import add_format_flag, print_facts
from regatta.cli.output.text import print_notice
from regatta_client.errors import about

if TYPE_CHECKING:
    from regatta_client import Client

LIST, CREATE, DELETE, UNDELETE = "list", "create", "delete", "undelete"
RETAIN, RAISE = "set-retention", "raise-revision"
REFILL = "refill"
DEFAULT = "default"
Result = TypeVar("Result")

DESCRIPTION = "List, create, delete and undelete tables, and set their retention and their quotas."
DELETE_HELP = f"""\
Delete tables with all their keys. The command asks for confirmation; without a terminal, it
requires --yes. A deleted table can be undeleted while its history lasts.
{UNDO_HELP}"""
UNDELETE_HELP = """\
Bring back deleted tables. That is possible while their history lasts: `regatta tables --deleted`
lists them."""
RETAIN_HELP = """\
Set for how long the old and deleted values of tables stay readable. A shorter time drops the older
history. On a terminal, the command asks before it switches the history off."""
REFILL_HELP = """\
Read the Kafka topics of tables again, with the node's current settings. The old table keeps serving
until the new one replaces it. Keys that the topic no longer has are lost."""
COPY_WARNING = (
    "regatta: warning: only this follower's copy of {} was deleted. It is copied again if the "
    "leader still has the table"
)


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    target.choose(options)
    if options.action == quotas.SET:
        quotas.check(options)
    with connected(options) as client:
        if options.action == LIST:
            show(client, options)
        elif options.action == CREATE:
            ids = change(options.names, client.tables.create)
            results.print_result(options, [{"name": name, "id": ids[name]} for name in ids])
        elif options.action == UNDELETE:
            undelete(client, options.names, options.format)
        elif options.action == RETAIN:
            set_retention(client, options)
        elif options.action in (quotas.SET, quotas.LIST):
            quotas.run(client, options)
        elif options.action == RAISE:
            raise_revisions(client, options.names, options.above, options.format)
        elif options.action == REFILL:
            refilling.refill(
                client, options.names, options.format, is_sure=options.yes, force=options.force
            )
        else:
            delete_all(client, options)
    return SUCCESS


def show(client: "Client", options: argparse.Namespace) -> None:
    """List the tables that the flags select."""
    if options.deleted:
        table_listing.show_deleted(client, options.format)
    elif options.hidden:
        table_listing.show_hidden(client, options.format)
    else:
        table_listing.show(client, options.format)


def delete_all(client: "Client", options: argparse.Namespace) -> None:
    """Delete tables, after a warning for each that could not be undeleted."""
    names, is_sure = options.names, options.yes
    guards = {name: UndoGuard(client.table(name.encode()), "undeleted") for name in names if name}
    if not is_sure:
        check_can_confirm()
        change(list(guards), lambda name: guards[name].protect(dry_run=True))
    if is_sure or is_confirmed(f"Delete {', '.join(names)} with all keys?"):
        change(list(guards), lambda name: guards[name].protect())
        copies = change(names, lambda name: delete(client, name))
        results.print_result(options, [{"name": name, "was_copy": copies[name]} for name in copies])
        for name, guard in guards.items():
            guard.print_promise(f"the deletion of {printable(name)}")


def delete(client: "Client", name: str) -> bool:
    """Delete a table. Warn and return true if it may be copied from the leader cluster again."""
    was_copy = client.tables.delete(name)
    if was_copy:
        print_notice(COPY_WARNING.format(printable(name)))
    return was_copy


def set_retention(client: "Client", options: argparse.Namespace) -> None:
    """Set the retention of tables. On a terminal, ask before switching their history off."""
    question = f"Switch off and drop the history of {', '.join(options.names)}?"
    must_ask = options.retention == 0 and not options.yes and can_confirm()
    if must_ask and not is_confirmed(f"{question} This cannot be undone."):
        return
    kept_s = None if options.retention == DEFAULT else options.retention
    change(options.names, lambda name: client.table(name.encode()).set_retention(kept_s))
    fields = {
        "retention_ms": None if kept_s is None else round(kept_s * 1000),
        "is_default_retention": kept_s is None,
    }
    results.print_result(options, [{"name": name, **fields} for name in options.names])


def undelete(client: "Client", names: Sequence[str], form: str | None) -> None:
    """Undelete tables, and print the revision and the key count of each."""
    rows = []
    for name in names:
        note_table(name)
        with about(name):
            rows.append({"name": name, **client.undelete_table(name.encode())._asdict()})
    print_facts(rows, form or "table")


def raise_revisions(client: "Client", names: Sequence[str], above: int, form: str | None) -> None:
    """Raise the revisions of tables, and print the resulting revision of each."""
    rows = []
    for name in names:
        with about(name):
            rows.append({"name": name, "revision": client.tables.raise_revision(name, above)})
    print_facts(rows, form or "table")


def change(names: Sequence[str], how: Callable[[str], Result]) -> dict[str, Result]:
    """Apply *how* to each table in turn, and return the results. An error names its table."""
    found = {}
    for name in names:
        note_table(name)
        with about(name):
            found[name] = how(name)
    return found


def retention(text: str) -> float | str:
    """Parse a retention: seconds, 0 for off, or DEFAULT. Raises ArgumentTypeError."""
    if text == DEFAULT:
        return DEFAULT
    if text in OFF:
        return 0.0
    with suppress(ValueError):
        if (found := span_s(text)) == 0 or 0.001 <= found <= ttl_s_max:
            return found
        raise argparse.ArgumentTypeError(
            f"{text!r} is out of range: use a duration from 1ms to 100 years, such as 7d, or off"
        )
    raise argparse.ArgumentTypeError(
        f"{text!r} is not off, default, or a duration with a unit, such as 90m or 7d"
    )


def parser() -> Parser:
    """Build the argument parser."""
    root = Parser("regatta tables", "[ACTION] [TABLE...] [flags]", description=DESCRIPTION)

    def action(name: str, summary: str, flags: str = "", description: str = "") -> Parser:
        added = root.add_action(name, summary, f"TABLE... {flags}[flags]", description)
        added.add_argument("names", type=as_utf8, nargs="+", metavar="TABLE", help="table names")
        return added

    add_list_flags(
        root.add_action(LIST, "list the tables", "[--deleted | --hidden] [flags]", is_default=True)
    )
    action(CREATE, "create empty tables")
    action(DELETE, "delete tables with all their keys", "[--yes] ", DELETE_HELP)
    action(UNDELETE, "bring back deleted tables", description=UNDELETE_HELP)
    retain = action(
        RETAIN, "set how long the history is kept", "--retention DURATION ", RETAIN_HELP
    )
    retain.add_argument(
        "--retention",
        type=retention,
        required=True,
        metavar="DURATION",
        help="a duration such as 90m or 7d; off; or default, the node's --history.retention",
    )
    retain.add_alias("--to", "--retention")
    summary = "limit the size of tables, or their number of keys"
    quotas.add_flags(action(quotas.SET, summary, "[--max-bytes SIZE] [--max-keys N] "))
    root.add_action(quotas.LIST, "list quotas and their usage", "[TABLE...] [flags]").add_argument(
        "names", type=as_utf8, nargs="*", metavar="TABLE", help="table names (default: all)"
    )
    action(RAISE, "make revisions continue above a number", "--above REVISION ").add_argument(
        "--above",
        type=partial(number, most=limits.raised_revision_max),
        required=True,
        metavar="REVISION",
        help="later writes get higher revisions",
    )
    action(
        REFILL, "read Kafka topics into their tables again", "[--yes] ", REFILL_HELP
    ).add_argument(
        "--force", action="store_true", help="refill even if skipped records cost most keys"
    )
    for name, added in root.actions.items():
        if name in (DELETE, RETAIN, REFILL):
            add_yes_flag(added)
        else:  # scripts may pass it to any action
            added.add_argument("--yes", action="store_true", help=argparse.SUPPRESS)
        add_format_flag(added)
        target.add_flags(added)
    return root


def add_list_flags(parser: Parser) -> None:
    """Add the flags that select which tables are listed."""
    kinds = parser.add_mutually_exclusive_group()
    kinds.add_argument(
        "--deleted", action="store_true", help="list the deleted tables that can be undeleted"
    )
    kinds.add_argument(
        "--hidden", action="store_true", help="list the new tables that are still being filled"
    )
