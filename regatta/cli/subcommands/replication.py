"""`regatta replication`: shows and controls replication between clusters."""

import argparse
import os
from collections.abc import Sequence
from typing import TYPE_CHECKING

from regatta.base.printable import printable
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import rewinding, target
from regatta.cli.client.connection import connected, one_node
from regatta.cli.exits import FAILED, SUCCESS
from regatta.cli.output import results
from regatta.cli.output.columns import print_rows
from regatta.cli.output.commands import with_connection
from regatta.cli.output.confirmation import add_yes_flag, is_confirmed
from regatta.cli.output.replication_status import as_object, print_status
from regatta.cli.output.text import counted, print_notice

if TYPE_CHECKING:
    from regatta_client import Client

DESCRIPTION = """\
Show the lag of follower clusters, hold or release their tables, or change which cluster accepts
the writes."""
HOLD = """\
Pause the replication of tables to this cluster and its follower clusters until they are released.
Held tables can be read, but this cluster rejects writes to them."""
PROMOTE = """\
Make this cluster accept writes in place of a leader cluster that is permanently lost. Writes that
it never received are lost. Its own follower clusters stay attached; point all others at it."""
QUESTION = "Promote this cluster, losing any writes not yet received from the leader cluster?"
RELEASE = """\
Resume the replication of held tables. They receive all changes made while held, or with --net only
the difference to the leader's current contents, in one step."""
STATUS = """\
Show the node's leader cluster, the lag of each table, and all follower nodes below its cluster. The
exit code is 1 if replication from the leader cluster, or of any table, is currently not running,
or if no cluster or more than one accepts writes."""
SWITCHOVER = """\
Move the writes from the leader cluster to this follower cluster, and make the leader follow it.
Writes pause briefly, and none is lost. If the command is interrupted, run it again."""
INTERRUPTED = (
    "regatta: a switchover that has begun continues: see `regatta replication status`, or run the "
    "command again"
)
PARTIAL_WARNING = (
    "regatta: warning: this cluster has --replication.tables. Once it follows again, it deletes "
    "its copy of every table that the flag does not select, and its followers lose theirs"
)
HIDING_WARNING = (
    "regatta: warning: table {} is local here, so the leader's table of that name is not promoted"
)
TTL_WARNING = (
    "regatta: warning: table {} has keys with a TTL. While it is held, they do not expire here, "
    "and its locks can be neither acquired nor renewed through this cluster"
)


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    found = target.find(options)
    is_local = options.action in ("status", "rewind", "adopt")  # they compare a node's responses
    with connected(options, one_node(found) if is_local else found) as client:
        return ACTIONS[options.action](client, options)


def status(client: "Client", options: argparse.Namespace) -> int:
    """Print the node's status."""
    found = client.replication()
    if results.is_json(options):
        results.print_result(options, as_object(found))
    else:
        print_status(found)
    is_stopped = any(table.waits_for for table in found.tables)
    return FAILED if found.problem or found.errors or is_stopped else SUCCESS


def hold(client: "Client", options: argparse.Namespace) -> int:
    """Hold tables, and warn about those with TTLs."""
    count = client.hold(*map(os.fsencode, options.tables))
    fields = {"table_count": int(count), "ttl_tables": count.ttl_tables}
    results.print_result(options, fields, f"{counted(count, 'table')} held")
    for name in count.ttl_tables:
        print_notice(TTL_WARNING.format(printable(name)))
    return SUCCESS


def release(client: "Client", options: argparse.Namespace) -> int:
    """Release tables."""
    count = client.release(*map(os.fsencode, options.tables), net=options.net)
    results.print_result(options, {"table_count": count}, f"{counted(count, 'table')} released")
    return SUCCESS


def switchover(client: "Client", options: argparse.Namespace) -> int:
    """Move the writes to the cluster."""
    if client.replication().is_partial:
        print_notice(PARTIAL_WARNING)
    try:
        done = client.switchover(*options.advertise)
    except KeyboardInterrupt:
        print_notice(with_connection(INTERRUPTED))
        raise
    text = "this cluster already accepts writes"
    if done.former_leader:
        text = (
            f"this cluster now accepts writes, and {printable(done.former_leader)} follows it\n"
            f"{counted(done.table_count, 'table')} moved; writes paused for {done.paused_s:.2f} s"
        )
    fields = {"former_leader": done.former_leader, "table_count": done.table_count}
    results.print_result(options, fields | {"paused_ms": round(done.paused_s * 1000)}, text)
    return SUCCESS


def promote(client: "Client", options: argparse.Namespace) -> int:
    """Promote the cluster, and print the last replicated revision of each table."""
    found = client.replication()
    for name in found.hiding_tables:
        print_notice(HIDING_WARNING.format(printable(name)))
    for table in found.tables:
        if table.revision < table.leader_revision:
            lost = f"from revision {table.revision:,} to {table.leader_revision:,}"
            print_notice(
                printable(f"regatta: warning: table {table.name} lacks the changes {lost}")
            )
    if options.yes or is_confirmed(QUESTION):
        revisions = client.promote(force=options.force)
        tables = [{"name": name, "revision": revision} for name, revision in revisions.items()]
        results.print_result(options, {"tables": tables}, "this cluster now accepts writes")
        if revisions and not results.is_json(options):
            rows = [(name, f"{revision:,}") for name, revision in revisions.items()]
            print_rows([("TABLE", "LAST REVISION OF THE LEADER"), *rows])
    return SUCCESS


ACTIONS = {
    "status": status,
    "hold": hold,
    "release": release,
    "switchover": switchover,
    "promote": promote,
    "rewind": rewinding.rewind,
    "adopt": rewinding.adopt,
}


def parser() -> Parser:
    """Build the argument parser."""
    root = Parser("regatta replication", "ACTION [flags]", description=DESCRIPTION)
    with_tables = ("hold", "release", "rewind")
    parsers = {
        name: root.add_action(
            name, text, "[TABLE...] [flags]" if name in with_tables else "[flags]", description
        )
        for name, text, description in (
            ("status", "show the leader cluster, the lag of each table, and the followers", STATUS),
            ("hold", "pause the replication of tables to a follower cluster", HOLD),
            ("release", "resume the replication of held tables", RELEASE),
            ("switchover", "move the writes to a follower cluster, losing none", SWITCHOVER),
            ("promote", "accept writes in place of a leader cluster that is lost", PROMOTE),
            ("rewind", "save and discard writes that the leader lacks", rewinding.DESCRIPTION),
            ("adopt", "follow a leader cluster that was rebuilt from a backup", rewinding.ADOPT),
        )
    }
    for name in with_tables:
        parsers[name].add_argument(
            "tables", nargs="*", metavar="TABLE", help="tables (default: all)"
        )
    parsers["release"].add_argument(
        "--net", action="store_true", help="skip values that were overwritten during the hold"
    )
    parsers["switchover"].add_argument(
        "--advertise",
        action="append",
        default=[],
        metavar="URL",
        help="address at which the leader cluster reaches this one; may be repeated "
        "(default: each node's --api.advertise-address)",
    )
    parsers["promote"].add_argument(
        "--force", action="store_true", help="promote even if the leader cluster responds"
    )
    add_yes_flag(parsers["promote"])
    parsers["promote"].add_alias("-y", "--yes")
    for name in ("rewind", "adopt"):
        rewinding.add_arguments(parsers[name])
    for action in parsers.values():
        results.add_flag(action)
        target.add_flags(action)
    return root
