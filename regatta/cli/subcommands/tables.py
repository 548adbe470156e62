"""`regatta tables`: lists, creates, deletes and undeletes tables, and sets their options."""

import argparse
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.base.printable import printable
from regatta.cli.arguments.parser import Parser, number
from regatta.cli.arguments.times import span_s, ttl_s_max
from regatta.cli.client import quotas, refilling, table_listing, target
from regatta.cli.client.connection import connected
from regatta.cli.client.undo_guard import UNDO_HELP, UndoGuard
from regatta.cli.exits import SUCCESS
from regatta.cli.formats.encoding import as_utf8
from regatta.cli.output.commands import note_table
from regatta.cli.output.confirmation import can_confirm, check_can_confirm, is_confirmed
from regatta.cli.output.facts import add_format_flag, print_facts
from regatta.cli.output.text import print_notice
from regatta_client.errors import about

if TYPE_CHECKING:
    from regatta_client import Client

LIST, CREATE, DELETE, UNDELETE = "list", "create", "delete", "undelete"
RETAIN, RAISE = "set-retention", "raise-revision"
REFILL = "refill"
DEFAULT = "default"

USAGE = "[list [--deleted | --hidden] | ACTION NAME...] [flags]"
DESCRIPTION = f"""\
List tables, create empty tables, or delete tables with all their keys.

A table's old and deleted values stay readable for its retention time. set-retention changes that
time to the value of --to; a shorter one drops the older history. While the history of a deleted
table lasts, --deleted lists it, and undelete brings it back.
{UNDO_HELP}

raise-revision makes the revisions of tables continue above the number given by --above.

set-quota limits the size of tables or their number of keys, and quotas lists the limits.


refill reads the Kafka topic of a table again, with the node's current settings. The old table keeps
serving until the new one replaces it. Keys that the topic no longer has are lost."""
COPY_WARNING = (
    "regatta: warning: only this follower's copy of {} was deleted. It is copied again if the "
    "leader still has the table"
)


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    target.choose(options)
    check(options)
    with connected(options) as client:
        if options.deleted:
            table_listing.show_deleted(client, options.format)
        elif options.hidden:
            table_listing.show_hidden(client, options.format)
        elif options.action == LIST:
            table_listing.show(client, options.format)
        elif options.action == CREATE:
            change(options.names, client.tables.create)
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
            delete_all(client, options.names, is_sure=options.yes)
    return SUCCESS


def delete_all(client: "Client", names: Sequence[str], *, is_sure: bool) -> None:
    """Delete tables, after a warning for each that could not be undeleted."""
    guards = {name: UndoGuard(client.table(name.encode()), "undeleted") for name in names if name}
    if not is_sure:
        check_can_confirm()
        change(list(guards), lambda name: guards[name].protect(dry_run=True))
    if is_sure or is_confirmed(f"Delete {', '.join(names)} with all keys?"):
        change(list(guards), lambda name: guards[name].protect())
        change(names, lambda name: delete(client, name))
        for name, guard in guards.items():
            guard.print_promise(f"the deletion of {printable(name)}")


def delete(client: "Client", name: str) -> None:
    """Delete a table, and warn if the node may copy it from its leader cluster again."""
    was_copy = client.tables.delete(name)
    if was_copy:
        print_notice(COPY_WARNING.format(printable(name)))


def set_retention(client: "Client", options: argparse.Namespace) -> None:
    """Set the retention of tables. On a terminal, ask before switching their history off."""
    question = f"Switch off and drop the history of {', '.join(options.names)}?"
    must_ask = options.to == 0 and not options.yes and can_confirm()
    if must_ask and not is_confirmed(f"{question} This cannot be undone."):
        return
    kept_s = None if options.to == DEFAULT else options.to
    change(options.names, lambda name: client.table(name.encode()).set_retention(kept_s))


def check(options: argparse.Namespace) -> None:
    """Raise StartError unless the names and the flags fit the action."""
    quotas.check(options)
    if options.action != quotas.LIST and (options.action == LIST) is bool(options.names):
        remedy = "`regatta tables create NAME` creates a table; `regatta tables` lists all tables."
        raise StartError(
            "list takes no table names, and the other actions require them", remedy, usage=True
        )
    if (options.action == RAISE) is (options.above is None):
        remedy = "For example: `regatta tables raise-revision locks --above=5000`"
        raise StartError("raise-revision and --above must be used together", remedy, usage=True)
    if (options.action == RETAIN) is (options.to is None):
        remedy = "For example: `regatta tables set-retention users --to=7d`"
        raise StartError("set-retention and --to must be used together", remedy, usage=True)
    if options.force and options.action != REFILL:
        raise StartError(
            "--force applies only to refill", "To skip a question, use --yes.", usage=True
        )
    if options.deleted and options.action != LIST:
        raise StartError("--deleted applies only to list", "Omit it.", usage=True)
    if options.hidden and (options.deleted or options.action != LIST):
        raise StartError("--hidden applies only to list, without --deleted", "Omit it.", usage=True)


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


def change(names: Sequence[str], how: Callable[[str], object]) -> None:
    """Apply *how* to each table in turn; an error names the table that failed."""
    for name in names:
        note_table(name)
        with about(name):
            how(name)


def retention(text: str) -> float | str:
    """Parse a retention: seconds, 0 for off, or DEFAULT. Raises ArgumentTypeError."""
    if text == DEFAULT:
        return DEFAULT
    if text in ("off", "0"):
        return 0.0
    with suppress(ValueError):
        if 0.001 <= (found := span_s(text)) <= ttl_s_max:
            return found
    raise argparse.ArgumentTypeError(
        f"{text!r} is not off, default, or a duration with a unit, such as 90m or 7d"
    )


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta tables", USAGE, description=DESCRIPTION)
    found.add_argument(
        "action",
        nargs="?",
        choices=(LIST, CREATE, DELETE, UNDELETE, RETAIN, RAISE, quotas.SET, quotas.LIST, REFILL),
        default=LIST,
        metavar="ACTION",
        help="list (default), create, delete, undelete, set-retention, raise-revision, set-quota, "
        "quotas or refill",
    )
    found.add_argument("names", type=as_utf8, nargs="*", metavar="NAME", help="table names")
    found.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    found.add_argument(
        "--force", action="store_true", help="refill even if skipped records cost most keys"
    )
    found.add_argument(
        "--deleted", action="store_true", help="list the deleted tables that can be undeleted"
    )
    found.add_argument(
        "--hidden", action="store_true", help="list the new tables that are still being filled"
    )
    found.add_argument(
        "--to",
        type=retention,
        metavar="RETENTION",
        help="for set-retention: a duration such as 90m or 7d, off, or default",
    )
    found.add_argument(
        "--above",
        type=partial(number, most=limits.raised_revision_max),
        metavar="N",
        help="for raise-revision: later writes get revisions above N",
    )
    quotas.add_flags(found)
    add_format_flag(found)
    target.add_flags(found)
    return found
