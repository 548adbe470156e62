"""`regatta members`: lists and changes the members of a cluster."""

import argparse
import math
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from regatta.cli.arguments.parser import Parser, number
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS
from regatta.cli.formats.encoding import as_utf8
from regatta.cli.formats.json_lines import to_json
from regatta.cli.output.columns import print_rows
from regatta.cli.output.text import counted, print_notice, print_text

if TYPE_CHECKING:
    from regatta_client import MemberStatus
    from regatta_client.blocking.membership import Membership

MIB = 1 << 20
poll_s = 0.5
METAVARS = {"id": "ID", "new_id": "NEW-ID", "place": "HOST:PORT"}

DESCRIPTION = """\
List, add and remove cluster members. The command can be sent to any node. A change is applied to
the tables one at a time, and resumes after any interruption; `list` shows its progress."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    with connected(options) as client:
        if options.action == "transfer":
            count = client.membership.transfer(options.id, options.table)
            print_text(f"transferring leadership of {counted(count, 'table')} to node {options.id}")
            return SUCCESS
        if options.action == "list" and options.format == "json":
            if options.wait:
                wait(client.membership)
            print_text(to_json([member._asdict() for member in client.membership.list()]))
            return SUCCESS
        members = change(client.membership, options)
        print_members(members)
        if options.action in ("add", "replace"):
            print_text(how_to_start(members, options))
        if options.wait:
            wait(client.membership)
            print_text("all tables have applied the change")
    return SUCCESS


def parser() -> Parser:
    """Build the argument parser."""
    root = Parser("regatta members", description=DESCRIPTION)
    actions = root.add_subparsers(dest="action", required=True, metavar="ACTION")

    def action(name: str, text: str, *fields: str) -> argparse.ArgumentParser:
        added = actions.add_parser(name, help=text, description=text)
        for field in fields:
            kind = str if field == "place" else number
            added.add_argument(field, type=kind, metavar=METAVARS[field])
        target.add_flags(added)
        if name != "transfer":
            added.add_argument(
                "--wait", action="store_true", help="wait until all tables have applied the change"
            )
        return added

    action("list", "show all members and the progress of membership changes").add_argument(
        "-o", dest="format", choices=("text", "json"), default="text", help="output format"
    )
    added = action("add", "add a node; it votes once it has received all tables", "id", "place")
    added.add_argument("--learner", action="store_true", help="add it as a non-voting learner")
    action("remove", "remove a node permanently, or cancel adding it", "id")
    action("replace", "replace a member with a new node", "id", "new_id", "place")
    action("promote", "make a learner a voter, or cancel a pending removal", "id")
    action("drain", "move all table leadership off a node until it is undrained", "id")
    action("undrain", "allow a drained node to lead tables again", "id")
    moved = action("transfer", "transfer the leadership of one or all tables to a node", "id")
    moved.add_argument("--table", type=as_utf8, default="", help="table name (default: all tables)")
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
            str(one.id),
            role_of(one),
            "up" if one.is_there else "down",
            followed(one),
            str(one.led_count),
            *(one.version or "?", one.address or "?", one.client_url or "?"),
        )
        for one in members
    ]
    print_rows(rows)
    for one in members:
        if one.unfinished_count:
            print_text(f"node {one.id}: {unfinished(one)}")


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
        f"{one.id}={one.address}"
        for one in members
        if one.id != new_id and one.address not in ("", options.place)
    ]
    return (
        f"\nStart node {new_id} with empty directories and the other nodes' flags, except for:\n"
        f"  --raft.node-id={new_id} --raft.address={options.place} "
        f"--raft.initial-members={','.join(others)}"
    )


def wait(membership: "Membership") -> None:
    """Wait until all tables have applied the membership change, printing progress."""
    printed = ""
    while True:
        late = [one for one in membership.list() if one.unfinished_count or one.role == "leaving"]
        if not late:
            return
        text = "; ".join(f"node {one.id}: {one.unfinished_count} pending" for one in late)
        if text != printed:
            print_notice(text)
        printed = text
        time.sleep(poll_s)
