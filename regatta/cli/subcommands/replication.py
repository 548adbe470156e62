"""`regatta replication`: shows whom a node follows, holds tables, and promotes a follower."""

import os
from collections.abc import Sequence
from typing import TYPE_CHECKING

from regatta.base.printable import printable
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.connection import connected, one_node
from regatta.cli.exits import FAILED, SUCCESS
from regatta.cli.output.columns import print_rows
from regatta.cli.output.confirmation import is_confirmed
from regatta.cli.output.text import counted, print_text

if TYPE_CHECKING:
    from regatta_client import Client, Follower, ReplicationStatus

DESCRIPTION = "Show how a follower is doing, hold or release its tables, or promote it."
HOLD = """\
Keep tables as they are in this cluster and in those that follow it, until they are released. They
can be read, and writes to them are refused here."""
PROMOTE = """\
Have this cluster take the writes in the place of its leader, when that is lost for good. What it
never got is lost. Its followers stay with it; give all others its address."""
QUESTION = "Promote this cluster, and give up what it has not got from its leader?"
RELEASE = "Let held tables follow their leader again. They get all changes since they were held."
STATUS = """\
Show the cluster that a node follows, how far each table is behind it, and the nodes below
this one. The exit code is 1 if the leader or one of the tables is not followed now."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    given = parser().parse_args(arguments)
    found = target.find(given)
    with connected(given, one_node(found) if given.action == "status" else found) as client:
        if given.action == "status":
            return show(client.replication())
        if given.action == "promote":
            if given.yes or is_confirmed(QUESTION):
                promote(client, force=given.force)
            return SUCCESS
        is_hold = given.action == "hold"
        count = (client.hold if is_hold else client.release)(*map(os.fsencode, given.tables))
    print_text(f"{counted(count, 'table')} {'held' if is_hold else 'released'}")
    return SUCCESS


def promote(client: "Client", *, force: bool) -> None:
    """Promote the cluster, and print up to where its tables are the leader's."""
    rows = [(name, f"{revision:,}") for name, revision in client.promote(force=force).items()]
    print_text("this cluster takes the writes now")
    if rows:
        print_rows([("TABLE", "LAST REVISION OF THE LEADER"), *rows])


def show(status: "ReplicationStatus") -> int:
    """Print the status, and return the exit code."""
    print_leader(status)
    if status.followers:
        print_text("")
        head = "FOLLOWER", "CLUSTER", "TABLES", "LAG", "STATE"
        print_rows([head, *map(row_of, status.followers)])
    is_well = not (status.problem or any(table.waits_for for table in status.tables))
    return SUCCESS if is_well else FAILED


def row_of(follower: "Follower") -> Sequence[str]:
    """Return the line of a node below this one, indented by its depth."""
    state = "following"
    if follower.silent_s:
        state = f"silent for {follower.silent_s:.0f} s"
    elif follower.stopped_count:
        state = f"{counted(follower.stopped_count, 'table')} not followed"
    name = "  " * (follower.depth - 1) + follower.client
    return name, follower.cluster, f"{follower.table_count:,}", f"{follower.lag_s:.1f} s", state


def print_leader(status: "ReplicationStatus") -> None:
    """Print whom a node follows, and a line for each table."""
    if not status.leader:
        promoted = "this cluster was promoted, and takes the writes" * status.is_promoted
        print_text(printable(status.problem or promoted or "this node follows no other cluster"))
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
    text = "take the writes in the place of the leader"
    action = actions.add_parser("promote", help=text, description=PROMOTE)
    action.add_argument("--force", action="store_true", help="also if the leader answers")
    action.add_argument("--yes", "-y", action="store_true", help="don't ask")
    target.add_flags(action)
    return root
