"""`regatta replicas`: creates and scales a cluster whose nodes have --raft.address-pattern."""

import argparse
import asyncio
import os
from collections.abc import Sequence
from dataclasses import astuple
from functools import partial

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.cli.arguments.node_settings import node_flags_in, raft_values
from regatta.cli.arguments.parser import Parser, number
from regatta.cli.arguments.times import seconds
from regatta.cli.exits import NO_RESPONSE, SUCCESS, CommandError
from regatta.cli.output import results
from regatta.cli.output.text import counted, print_notice
from regatta.cluster.replica_set.calls import ReplicaSetClient
from regatta.cluster.replica_set.scaling import create_cluster, scale
from regatta.config import FLAGS
from regatta.config.raft import peer_tls_settings
from regatta.config.replica_set import replica_set
from regatta.config.settings import PeerTlsSettings, ReplicaSet
from regatta.server.net.tls import mutual_tls

CURRENT_COUNT = "REGATTA_CURRENT_REPLICAS"
DESCRIPTION = """\
Create or scale a cluster whose nodes have --raft.address-pattern, such as the pods of a
StatefulSet."""
INIT = """\
Create the cluster once all COUNT nodes have reported that they have no data. Nothing happens if the
cluster exists."""
SCALE = "Remove the members from ordinal COUNT on. Run this command before you stop them."
NODE_FLAGS = """\
The command connects to the Raft ports, so give it the nodes' --raft.address-pattern, --raft.tls.*
flags, --raft.cluster-id and --memberlist.cluster-name."""
IF_RUNNING = (
    "succeed without a change if no member responds for 10 s, or if the --raft.tls.* files do not "
    f"exist yet; ignored if ${CURRENT_COUNT} exceeds COUNT"
)


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options, others = parser().parse_known_args(arguments)
    values = raft_values(node_flags_in(others))
    files = peer_tls_settings(values)
    options.if_running &= options.action == "scale" and options.count >= current_count()
    if options.if_running and files and is_unissued(files):
        outcome, text = "skipped", f"{files.cert_filename} does not exist yet: nothing was changed"
    else:
        outcome, text = asyncio.run(perform(client_of(replica_set(values), files), options))
    results.print_result(options, {"outcome": outcome, "replica_count": options.count}, text)
    return SUCCESS


def parser() -> Parser:
    """Build the parser for the arguments that are not node flags."""
    root = Parser(
        "regatta replicas", "ACTION COUNT [flags]", description=DESCRIPTION, others=FLAGS.by_name
    )
    for name, summary, description in (
        ("init", "create the cluster, unless it exists", INIT),
        ("scale", "remove the members beyond a number of replicas", SCALE),
    ):
        action = root.add_action(
            name, summary, "COUNT [node flags] [flags]", f"{description}\n\n{NODE_FLAGS}"
        )
        count = partial(number, most=limits.replica_set_max)
        action.add_argument("count", type=count, metavar="COUNT", help="number of replicas")
        action.add_argument(
            "--timeout",
            type=seconds,
            metavar="DURATION",
            help="fail after this time (default: never)",
        )
        action.add_argument(
            "--if-running",
            action="store_true",
            help=IF_RUNNING if name == "scale" else argparse.SUPPRESS,  # init ignores it
        )
        results.add_flag(action)
    return root


def current_count() -> int:
    """Return the number of replicas before this change, or 0 if it is unknown."""
    try:
        return int(os.environ.get(CURRENT_COUNT) or 0)
    except ValueError:
        raise StartError(f"{CURRENT_COUNT} must be a number", usage=True) from None


def is_unissued(files: PeerTlsSettings) -> bool:
    """Return whether none of the files exists, as before the installation that creates them."""
    return not any(map(os.path.lexists, astuple(files)))


def client_of(replicas: ReplicaSet | None, files: PeerTlsSettings | None) -> ReplicaSetClient:
    """Return a client for the replica set in the node flags. Raises StartError."""
    if replicas is None:
        remedy = "Give the value that the nodes have, such as kv-{}.kv-peers:5012."
        raise StartError("--raft.address-pattern must be set", remedy, usage=True)
    if files is None:
        return ReplicaSetClient(replicas, None)
    outgoing, _ = mutual_tls(files.cert_filename, files.key_filename, files.ca_filename)
    return ReplicaSetClient(replicas, outgoing)


async def perform(client: ReplicaSetClient, options: argparse.Namespace) -> tuple[str, str]:
    """Perform the action, and return its outcome as a word and as a line of text."""
    reasons = ["no node has responded"]
    report = partial(note_reason, reasons)
    try:
        async with asyncio.timeout(options.timeout):
            if options.action == "init":
                if await create_cluster(client, options.count, report):
                    return "created", "created the cluster"
                return "exists", "the cluster exists already"
            if await scale(client, options.count, report, if_running=options.if_running):
                count = counted(options.count, "replica")
                return "scaled", f"the cluster has no member beyond {count}"
            return "skipped", "no member of the cluster responds: nothing was changed"
    except TimeoutError:
        remedy = "Check that the nodes are running and reachable, and run the command again."
        raise CommandError(f"timed out: {reasons[0]}", remedy, exit_code=NO_RESPONSE) from None


def note_reason(last: list[str], reason: str) -> None:
    """Print a reason for waiting unless it is the *last* one, which it replaces."""
    if [reason] != last:
        print_notice(f"waiting: {reason}")
    last[:] = [reason]
