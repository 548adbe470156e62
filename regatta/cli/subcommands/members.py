"""`regatta members`: lists and changes the members of a cluster."""

import argparse
import math
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from regatta.cli.arguments.parser import Parser, number
from regatta.cli.client import repairing, target
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS
from regatta.cli.formats.encoding import as_utf8
from regatta.cli.output import results
from regatta.cli.output.columns import print_rows
from regatta.cli.output.text import counted, print_notice, print_text

if TYPE_CHECKING:
    from regatta_client import MemberStatus
    from regatta_client.blocking.membership import Membership

MIB = 1 << 20
poll_s = 0.5
METAVARS = {"id": "ID", "new_id": "NEW-ID", "place": "HOST:PORT"}
HELP = {"id": "node ID", "new_id": "ID of the new node", "place": "Raft address of the new node"}

DESCRIPTION = """\
List, add and remove cluster members, or repair a member's replica of a table. The command can be
sent to any node. A change is applied to the tables one at a time, and resumes after any
interruption; `list` shows its progress."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    found = target.find(options)
    with connected(options, found) as client:
        if options.action == "repair":
            repairing.repair(client, found, options)
        elif options.action == "transfer":
            count = client.membership.transfer(options.id, options.table)
            text = f"transferring leadership of {counted(count, 'table')} to node {options.id}"
            results.print_result(options, {"id": options.id, "table_count": count}, text)
        else:
            change_and_print(client.membership, options)
    return SUCCESS


def change_and_print(membership: "Membership", options: argparse.Namespace) -> None:
    """Perform the action, and print the members. As JSON, they are printed after any wait."""
    members = change(membership, options)
    if not results.is_json(options):
        print_members(members)
    if options.action in ("add", "replace"):
        with results.text_aside(options):
            print_text(how_to_start(members, options))
    text = ""
    if options.wait:
        members, text = wait(membership), "all tables have applied the change"
    results.print_result(options, [member._asdict() for member in members], text)


def parser() -> Parser:
    """Build the argument parser."""
    root = Parser("regatta members", "ACTION [arguments] [flags]", description=DESCRIPTION)

    def action(name: str, text: str, *fields: str) -> Parser:
        added = root.add_action(
            name, text, " ".join([*map(METAVARS.__getitem__, fields), "[flags]"])
        )
        for field in fields:
            kind = str if field == "place" else number
            added.add_argument(field, type=kind, metavar=METAVARS[field], help=HELP[field])
        if name != "transfer":
            added.add_argument(
                "--wait", action="store_true", help="wait until all tables have applied the change"
            )
        return added

    action("list", "show all members and the progress of membership changes")
    added = action("add", "add a node; it votes once it has received all tables", "id", "place")
    added.add_argument("--learner", action="store_true", help="add it as a non-voting learner")
    action("remove", "remove a node permanently, or cancel adding it", "id")
    action("replace", "replace a member with a new node", "id", "new_id", "place")
    action("promote", "make a learner a voter, or cancel a pending removal", "id")
    action("drain", "move all table leadership off a node until it is undrained", "id")
    action("undrain", "allow a drained node to lead tables again", "id")
    moved = action("transfer", "transfer the leadership of one or all tables to a node", "id")
    moved.add_argument(
        "--table",
        type=as_utf8,
        default="",
        metavar="TABLE",
        help="table name (default: all tables)",
    )
    summary = "replace a node's replica of a table if it differs from the majority"
    repair = root.add_action("repair", summary, "ID TABLE... [flags]", repairing.DESCRIPTION)
    repair.add_argument("id", type=number, metavar="ID", help="the node whose replica is wrong")
    repair.add_argument("tables", nargs="+", metavar="TABLE", help="table names")
    for added in root.actions.values():
        results.add_flag(added)
        target.add_flags(added)
    return root


def change(membership: "Membership", options: argparse.Namespace) -> "list[MemberStatus]":
    """Perform the requested action, and return the resulting member list."""
    if options.action == "add":
        return membership.add(options.id, options.place, learner=options.learner)
    if options.action == "remove":
        return membership.remove(options.id)
    if options.action == "replace":
        return membership.replace(options.id, options.new_id, options.place)
    if options.action == "promote":
        return membership.promote(options.id)
    if options.action in ("drain", "undrain"):
        return membership.drain(options.id, undo=options.action == "undrain")
    return membership.list()


def print_members(members: "list[MemberStatus]") -> None:
    """Print a table of the members."""
    rows = [("ID", "ROLE", "STATE", "TABLES", "LEADS", "VERSION", "ADDRESS", "CLIENTS")]
    rows += [
        (
            str(member.id),
            role_of(member),
            "up" if member.is_there else "down",
            followed(member),
            str(member.led_count),
            *(member.version or "?", member.address or "?", member.client_url or "?"),
        )
        for member in members
    ]
    print_rows(rows)
    for member in members:
        if member.unfinished_count:
            print_text(f"node {member.id}: {unfinished(member)}")


def role_of(member: "MemberStatus") -> str:
    """Describe a member's role."""
    if member.replaces:
        return f"{member.role}, replacing {member.replaces}"
    return f"{member.role}, drained" if member.is_drained else member.role


def followed(member: "MemberStatus") -> str:
    """Format how many tables have applied the change, with any snapshot transfer progress."""
    count = f"{member.table_count + 1 - member.unfinished_count}/{member.table_count + 1}"
    if not member.copying_bytes:
        return count
    share = min(member.copied_bytes / member.copying_bytes, 1.0)
    return f"{count} ({int(100 * share)}% of {math.ceil(member.copying_bytes / MIB):,} MiB)"


def unfinished(member: "MemberStatus") -> str:
    """Describe the tables that have not applied the change yet, and what they wait for."""
    more = member.unfinished_count - len(member.unfinished)
    names = ", ".join(member.unfinished) + (f" and {more} more" if more else "")
    waits = f"; waiting for {member.waits_for}" if member.waits_for else ""
    return f"pending tables: {names}{waits}"


def how_to_start(members: "list[MemberStatus]", options: argparse.Namespace) -> str:
    """Return instructions for starting the new node."""
    new_id = options.new_id if options.action == "replace" else options.id
    others = [
        f"{member.id}={member.address}"
        for member in members
        if member.id != new_id and member.address not in ("", options.place)
    ]
    return (
        f"\nStart node {new_id} with empty directories and the other nodes' flags, except for:\n"
        f"  --raft.node-id={new_id} --raft.address={options.place} "
        f"--raft.initial-members={','.join(others)}"
    )


def wait(membership: "Membership") -> "list[MemberStatus]":
    """Print progress until all tables have applied the membership change; return the members."""
    printed = ""
    while True:
        members = membership.list()
        late = [member for member in members if member.unfinished_count or member.role == "leaving"]
        if not late:
            return members
        text = "; ".join(f"node {member.id}: {member.unfinished_count} pending" for member in late)
        if text != printed:
            print_notice(text)
        printed = text
        time.sleep(poll_s)
