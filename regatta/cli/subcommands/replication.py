"""`regatta replication`: shows replication status, holds tables, and promotes follower clusters."""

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

DESCRIPTION = "Show a follower cluster's status, hold or release its tables, or promote it."
HOLD = """\
Pause the replication of tables to this cluster and its follower clusters until they are released.
Held tables can be read, but this cluster rejects writes to them."""
PROMOTE = """\
Make this cluster accept writes in place of a leader cluster that is permanently lost. Writes that
it never received are lost. Its own follower clusters stay attached; point all others at it."""
QUESTION = "Promote this cluster, losing any writes not yet received from the leader cluster?"
RELEASE = "Resume the replication of held tables. They receive all changes made while held."
STATUS = """\
Show the node's leader cluster, the lag of each table, and the downstream follower nodes. The exit
code is 1 if replication from the leader cluster, or of any table, is currently not running."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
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
    """Promote the cluster, and print the last replicated revision of each table."""
    rows = [(name, f"{revision:,}") for name, revision in client.promote(force=force).items()]
    print_text("this cluster now accepts writes")
    if rows:
        print_rows([("TABLE", "LAST REVISION OF THE LEADER"), *rows])


def show(status: "ReplicationStatus") -> int:
    """Print the status, and return the exit code."""
    print_leader(status)
    if status.followers:
        print_text("")
        head = "FOLLOWER", "CLUSTER", "TABLES", "LAG", "STATE"
        print_rows([head, *map(row_of, status.followers)])
    is_healthy = not (status.problem or any(table.waits_for for table in status.tables))
    return SUCCESS if is_healthy else FAILED


def row_of(follower: "Follower") -> Sequence[str]:
    """Return the row for a downstream node, indented by its depth."""
    state = "following"
    if follower.silent_s:
        state = f"silent for {follower.silent_s:.0f} s"
    elif follower.stopped_count:
        state = f"{counted(follower.stopped_count, 'table')} not followed"
    name = "  " * (follower.depth - 1) + follower.client
    return name, follower.cluster, f"{follower.table_count:,}", f"{follower.lag_s:.1f} s", state


def print_leader(status: "ReplicationStatus") -> None:
    """Print the node's leader cluster, and a row for each table."""
    if not status.leader:
        promoted = "this cluster was promoted and accepts writes" * status.is_promoted
        print_text(printable(status.problem or promoted or "this node follows no other cluster"))
    elif status.problem:
        print_text(printable(f"not connected to the leader cluster: {status.problem}"))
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
    """Build the argument parser."""
    root = Parser("regatta replication", description=DESCRIPTION)
    actions = root.add_subparsers(dest="action", required=True, metavar="ACTION")
    text = "show the leader cluster, the lag of each table, and the follower nodes"
    target.add_flags(actions.add_parser("status", help=text, description=STATUS))
    for name, text, description in (
        ("hold", "pause the replication of tables to a follower cluster", HOLD),
        ("release", "resume the replication of held tables", RELEASE),
    ):
        action = actions.add_parser(name, help=text, description=description)
        action.add_argument("tables", nargs="*", metavar="TABLE", help="tables (default: all)")
        target.add_flags(action)
    text = "accept writes in place of the leader cluster"
    action = actions.add_parser("promote", help=text, description=PROMOTE)
    action.add_argument(
        "--force", action="store_true", help="promote even if the leader cluster responds"
    )
    action.add_argument("--yes", "-y", action="store_true", help="do not ask for confirmation")
    target.add_flags(action)
    return root
