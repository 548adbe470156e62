"""`regatta members`: nodes are taken into a cluster and out of it."""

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
from regatta.cli.output.columns import print_rows
from regatta.cli.output.text import print_notice, print_text

if TYPE_CHECKING:
    from regatta_client import MemberStatus
    from regatta_client.blocking.membership import Membership

MIB = 1 << 20
poll_s = 0.5
METAVARS = {"id": "ID", "new_id": "NEW-ID", "place": "HOST:PORT"}

DESCRIPTION = """\
Take nodes into a cluster and out of it. Any node can be asked. All tables follow one after the
other, and go on whatever stops meanwhile; `list` shows how far they are."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options = parser().parse_args(arguments)
    with connected(options) as client:
        if options.action == "transfer":
            count = client.membership.transfer(options.id, options.table)
            print_text(f"tables that node {options.id} is to lead now: {count}")
            return SUCCESS
        members = change(client.membership, options)
        print_members(members)
        if options.action in ("add", "replace"):
            print_text(how_to_start(members, options))
        if options.wait:
            wait(client.membership)
    return SUCCESS


def parser() -> Parser:
    """Return what reads the command line."""
    root = Parser("regatta members", description=DESCRIPTION)
    actions = root.add_subparsers(dest="action", required=True, metavar="ACTION")

    def action(name: str, text: str, *fields: str) -> argparse.ArgumentParser:
        added = actions.add_parser(name, help=text, description=text)
        for field in fields:
            kind = str if field == "place" else number
            added.add_argument(field, type=kind, metavar=METAVARS[field])
        target.add_flags(added)
        if name != "transfer":
            added.add_argument("--wait", action="store_true", help="until all tables have followed")
        return added

    action("list", "show all members, and how far the tables have followed")
    added = action("add", "take a node in; it votes as soon as it has all tables", "id", "place")
    added.add_argument("--learner", action="store_true", help="it never votes")
    action("remove", "take a node out for ever, or give up adding it", "id")
    action("replace", "have a new node take the place of another one", "id", "new_id", "place")
    action("promote", "have a node vote that learns, or that was about to leave", "id")
    action("drain", "have others lead all tables, until the node is taken back", "id")
    action("undrain", "take a node back, which gets tables to lead again", "id")
    moved = action("transfer", "have a node lead a table, or all of them", "id")
    moved.add_argument("--table", type=as_utf8, default="", help="its name; without it, all tables")
    return root


def change(membership: "Membership", options: argparse.Namespace) -> "list[MemberStatus]":
    """Do what *options* say, and return the members as they are then."""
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
            "there" if one.is_there else "not there",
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
    """Return what a node is in its cluster."""
    if member.replaces:
        return f"{member.role}, for {member.replaces}"
    return f"{member.role}, drained" if member.is_drained else member.role


def followed(member: "MemberStatus") -> str:
    """Return how many tables have followed, and how far those are that are being copied."""
    count = f"{member.table_count + 1 - member.unfinished_count}/{member.table_count + 1}"
    if not member.copying_bytes:
        return count
    share = min(member.copied_bytes / member.copying_bytes, 1.0)
    return f"{count} ({int(100 * share)}% of {math.ceil(member.copying_bytes / MIB):,} MiB)"


def unfinished(member: "MemberStatus") -> str:
    """Return which tables have yet to follow, and why they don't."""
    more = member.unfinished_count - len(member.unfinished)
    names = ", ".join(member.unfinished) + (f" and {more} more" if more else "")
    waits = f"; waiting for {member.waits_for}" if member.waits_for else ""
    return f"still to follow: {names}{waits}"


def how_to_start(members: "list[MemberStatus]", options: argparse.Namespace) -> str:
    """Return the flags with which a new node finds the others."""
    new_id = options.new_id if options.action == "replace" else options.id
    others = [
        f"{one.id}={one.address}"
        for one in members
        if one.id != new_id and one.address not in ("", options.place)
    ]
    return (
        f"\nStart node {new_id} on its machine, with new directories, like the others but for:\n"
        f"  --raft.node-id={new_id} --raft.address={options.place} "
        f"--raft.initial-members={','.join(others)}"
    )


def wait(membership: "Membership") -> None:
    """Return once all tables have followed; print the progress."""
    printed = ""
    while True:
        late = [one for one in membership.list() if one.unfinished_count or one.role == "leaving"]
        if not late:
            print_text("all tables have followed")
            return
        text = "; ".join(f"node {one.id}: {one.unfinished_count} still to follow" for one in late)
        if text != printed:
            print_notice(text)
        printed = text
        time.sleep(poll_s)
