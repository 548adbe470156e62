"""`regatta replication`: shows whom a node follows, and holds and releases tables."""

import os
from collections.abc import Sequence
from typing import TYPE_CHECKING

from regatta.command.arguments.parser import Parser
from regatta.command.client import target
from regatta.command.client.connection import connected
from regatta.command.exits import FAILED
from regatta.command.exits import SUCCESS
from regatta.command.output.columns import print_rows
from regatta.command.output.text import print_text
from regatta.printable import printable

if TYPE_CHECKING:
    from regatta_client import ReplicationStatus

DESCRIPTION = "Show how a follower is doing, and hold or release its tables."
HOLD = """\
Keep tables as they are in this cluster and in those that follow it, until they are released. They
can be read, and writes to them are refused here."""
RELEASE = "Let held tables follow their leader again. They get all changes since they were held."
STATUS = """\
Show the cluster that a node follows, how far each table is behind it, and the nodes that follow
this one. The exit code is 1 if the leader or one of the tables is not followed now."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    given = parser().parse_args(arguments)
    with connected(given) as client:
        if given.action == "status":
            return show(client.replication())
        is_hold = given.action == "hold"
        count = (client.hold if is_hold else client.release)(*map(os.fsencode, given.tables))
    print_text(f"{count:,} table{'s' * (count != 1)} {'held' if is_hold else 'released'}")
    return SUCCESS


def show(status: "ReplicationStatus") -> int:
    """Print the status, and return the exit code."""
    print_leader(status)
    if status.followers:
        rows = [(one.client, f"{one.table_count:,}") for one in status.followers]
        print_text("")
        print_rows([("FOLLOWER", "TABLES"), *rows])
    is_well = not (status.problem or any(table.waits_for for table in status.tables))
    return SUCCESS if is_well else FAILED


def print_leader(status: "ReplicationStatus") -> None:
    """Print whom a node follows, and a line for each table."""
    if not status.leader:
        print_text("this node follows no other cluster")
    elif status.problem:
        print_text(printable(f"not connected to the leader: {status.problem}"))
    else:
        print_text(printable(f"following {status.leader}, as of {status.lag_s:.1f} s ago"))
    rows = [
        (
            *(table.name, f"{table.revision:,}"),
            f"{table.leader_revision:,}" if table.leader_revision else "?",
            *(f"{table.lag_s:.1f} s", table.waits_for or "followed"),
        )
        for table in status.tables
    ]
    if rows:
        print_rows([("TABLE", "REVISION", "LEADER", "LAG", "STATE"), *rows])


def parser() -> Parser:
    """Return what reads the command line."""
    root = Parser("regatta replication", description=DESCRIPTION)
    actions = root.add_subparsers(dest="action", required=True, metavar="ACTION")
    text = "show the leader, the lag of each table, and the followers"
    target.add_flags(actions.add_parser("status", help=text, description=STATUS))
    for name, text, description in (
        ("hold", "keep tables of a follower as they are", HOLD),
        ("release", "let them follow again", RELEASE),
    ):
        action = actions.add_parser(name, help=text, description=description)
        action.add_argument("tables", nargs="*", metavar="TABLE", help="all, if none is named")
        target.add_flags(action)
    return root
