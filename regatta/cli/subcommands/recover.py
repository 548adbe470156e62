"""`regatta recover`: starts a new cluster from a surviving node after the majority is lost."""

import argparse
import socket
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from glob import escape
from pathlib import Path

from regatta.base.errors import StartError
from regatta.base.files import exists, sync_directory
from regatta.base.printable import listed, table_name
from regatta.cli.arguments.node_settings import node_flags_in, raft_settings_of
from regatta.cli.arguments.parser import Parser
from regatta.cli.output import results
from regatta.cli.output.columns import print_rows
from regatta.cli.output.text import print_dry_run_warning, print_notice, print_text
from regatta.cluster.members import recovery
from regatta.cluster.members.recovery import NodeData
from regatta.cluster.peer import known
from regatta.config import FLAGS, RaftSettings
from regatta.config.flags import Address, parse_address
from regatta.storage.opening import open_stores
from regatta.storage.recovery_mark import mark, marked, unmark

connect_s = 2.0  # timeout for connecting to another node

DESCRIPTION = """\
After a majority of nodes is permanently lost, make a stopped, surviving node the only member of a
new cluster. Writes that this node never received are lost. Run the command with the flags that the
node is started with, but with a new --raft.cluster-id."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options, others = parser().parse_known_args(arguments)
    given = node_flags_in(others)
    if not (options.force_new_cluster or options.dry_run):
        raise StartError(
            "recovery requires --force-new-cluster",
            "Use --dry-run to see what data this node has.",
            usage=True,
        )
    if "raft.cluster-id" not in given and options.force_new_cluster:
        raise StartError(
            "--raft.cluster-id must be given",
            "Choose an ID that none of your clusters has used, so that nodes of the old cluster "
            "are rejected.",
            usage=True,
        )
    settings = raft_settings_of(given)
    source = source_of(settings, only_inspects=not options.force_new_cluster)
    is_begun = marked(settings.log_dir) is not None
    survivor = inspect_stores(settings.log_dir, source)
    if options.dry_run or not is_begun:  # otherwise an earlier run has printed it
        with results.text_aside(options):
            print_survivor(survivor, settings.node_id)
    if not is_begun:
        try:
            check_lost(survivor, settings, options)
        except StartError as error:
            if options.force_new_cluster:
                raise
            print_dry_run_warning(str(error))  # every survivor is inspected, to choose one
    fields = survivor_fields(survivor, settings.node_id) | {"is_recovered": not options.dry_run}
    if not options.dry_run:
        with results.text_aside(options):
            flags = recover(settings, source)
        fields |= {"directory": str(settings.data_dir), "flags": flags}
    results.print_result(options, fields)
    return 0


def parser() -> Parser:
    """Build the parser for the flags that are not node flags."""
    root = Parser("regatta recover", description=DESCRIPTION, others=FLAGS.by_name)
    root.add_argument("--force-new-cluster", action="store_true", help="perform the recovery")
    root.add_argument("--dry-run", action="store_true", help="only show what data this node has")
    root.add_argument(
        "--even-if-others-answer",
        action="store_true",
        help="proceed even if a majority of the old cluster is reachable",
    )
    root.add_argument(
        "--accept-missing-tables",
        action="store_true",
        help="proceed even if this node has not received some tables; they start empty",
    )
    results.add_flag(root)
    return root


# Locating the data.


def source_of(settings: RaftSettings, *, only_inspects: bool) -> Path:
    """Return the node's data directory. Raises StartError if it is missing or ambiguous."""
    target = settings.data_dir
    if not exists(settings.log_dir / "data.mdb"):
        raise StartError(
            f"no Raft log found in {settings.log_dir}",
            f"Give the {settings.log_flag} that the node was started with.",
            usage=True,
        )
    is_begun = marked(settings.log_dir) == settings.cluster_id
    if exists(target) and (is_begun or only_inspects):
        return target  # already moved by an earlier run, or only being inspected
    if exists(target):
        raise StartError(
            f"{target} already exists: cluster ID {settings.cluster_id} is not new",
            "Give a --raft.cluster-id that none of your clusters has used.",
            usage=True,
        )
    stem = escape(target.name.rsplit("-", 2)[0])
    found = sorted(target.parent.glob(f"{stem}-*-{settings.node_id}/data.mdb"))
    if not found:
        raise StartError(
            f"no data of node {settings.node_id} found in {target.parent}",
            "Give the --raft.node-id and --raft.state-machine-dir that the node was started with.",
            usage=True,
        )
    if len(found) > 1:
        raise StartError(
            f"found data of several clusters: {', '.join(str(path.parent) for path in found)}",
            "Move away all directories except the one to recover.",
            usage=True,
        )
    return found[0].parent


def inspect_stores(log_dir: Path, data_dir: Path) -> NodeData:
    """Inspect the stores of a stopped node."""
    stores = open_stores(log_dir, data_dir)
    try:
        return recovery.inspect_node(stores)
    finally:
        stores.close()


# Assessing the data loss.


def print_survivor(survivor: NodeData, node: int) -> None:
    """Print the last entry of each table, and warn about what may be lost."""
    others = [voter for voter in survivor.voters if voter != node]
    origin = f", from a cluster with nodes {listed(others)}," if others else ""
    print_text(f"Node {node}{origin} has this data:\n")
    rows = [("TABLE", "LAST ENTRY", "UNCONFIRMED")]
    rows += [
        (
            table_name(table.name) or "(the catalogue)",
            "MISSING" if table.is_missing else str(table.last),
            str(table.unconfirmed or ""),
        )
        for table in survivor.tables
    ]
    print_rows(rows)
    print_text(
        "\nLater entries of these tables, which only other nodes had, are LOST, even if they were"
        "\nacknowledged to clients. Unconfirmed entries are kept: this node cannot determine"
        "\nwhether they were acknowledged.\n"
    )


def survivor_fields(survivor: NodeData, node: int) -> dict[str, object]:
    """Return the JSON fields for what a node has. The catalogue's name is empty."""
    tables = [
        {
            "name": table.name.decode(errors="backslashreplace"),
            "last_index": table.last,
            "unconfirmed_count": table.unconfirmed,
            "is_missing": table.is_missing,
        }
        for table in survivor.tables
    ]
    return {"id": node, "voters": survivor.voters, "tables": tables}


def check_lost(survivor: NodeData, settings: RaftSettings, options: argparse.Namespace) -> None:
    """Raise StartError if the old cluster may still work, or this node lacks data."""
    node, voters = settings.node_id, survivor.voters
    if not voters or any(table.is_missing for table in survivor.tables if not table.name):
        raise StartError(f"node {node} has no cluster data yet", "Recover from another node.")
    if set(voters) == {node}:
        raise StartError(f"node {node} is already the only voter: start it normally", usage=True)
    reachable = reachable_nodes(addresses(survivor, settings))
    has_majority = 2 * len({node, *reachable}.intersection(voters)) > len(voters)
    if has_majority and not options.even_if_others_answer:
        raise StartError(
            f"nodes {listed(reachable)} are reachable: a majority of nodes {listed(voters)} is up",
            f"Start node {node} normally, and the cluster will resume. If other processes are "
            "using those addresses, add --even-if-others-answer.",
        )
    if reachable:
        print_notice(
            f"Nodes {listed(reachable)} are reachable: stop them permanently, or clients may read "
            "stale data from them."
        )
    missing = [table_name(other.name) for other in survivor.tables if other.is_missing]
    if missing and not options.accept_missing_tables:
        raise StartError(
            f"node {node} has not yet received these tables: {', '.join(missing)}",
            "Recover from another node if possible, or add --accept-missing-tables to start them "
            "empty.",
        )


def addresses(survivor: NodeData, settings: RaftSettings) -> dict[int, Address]:
    """Return the last known addresses of the other nodes."""
    found = dict(settings.initial_members)
    found |= {
        member.id: parse_address(member.address)
        for member in survivor.members.members
        if member.address
    }
    found.pop(settings.node_id, None)
    return found


def reachable_nodes(nodes: Mapping[int, Address]) -> list[int]:
    """Return the IDs of the *nodes* that accept a connection."""
    with ThreadPoolExecutor(max(len(nodes), 1)) as pool:
        responses = pool.map(is_reachable, nodes.values())
        return sorted(node for node, response in zip(nodes, responses, strict=True) if response)


def is_reachable(address: Address) -> bool:
    """Return whether a TCP connection to *address* succeeds."""
    try:
        socket.create_connection(address, timeout=connect_s).close()
    except OSError:
        return False
    return True


# Performing the recovery.


def recover(settings: RaftSettings, source: Path) -> list[str]:
    """Create the new cluster from the data in *source*, or resume doing so after a crash.

    Return the flags that the node needs in place of its previous ones.
    """
    target, node = settings.data_dir, settings.node_id
    mark(settings.log_dir, settings.cluster_id)
    if source != target:
        move(source, target)
    known.delete_files(settings.log_dir)  # the old peers cannot be members of the new cluster
    stores = open_stores(settings.log_dir, target)
    try:
        damaged = recovery.force_new_cluster(stores, node)
    finally:
        stores.close()
    unmark(settings.log_dir)
    for name in damaged:
        print_notice(f"table {table_name(name)} is missing writes: some of its pages are damaged")
    flags = [f"--raft.cluster-id={settings.cluster_id}"]
    if settings.replica_set is None:
        flags.append(f"--raft.initial-members={node}={settings.address}")
        then = "add new nodes with `regatta members add ID HOST:PORT`, using unused node IDs."
    else:
        then = "start the other replicas with the same cluster ID and empty directories."
    print_text(
        f"Node {node} is now the only member of cluster {settings.cluster_id}, with its data in"
        f"\n{target}."
        f"\nStart it with its previous flags, except for:\n  {' '.join(flags)}\nThen {then}"
    )
    return flags


def move(source: Path, target: Path) -> None:
    """Rename the data directory for the new cluster ID."""
    try:
        source.rename(target)
    except OSError as error:
        raise StartError(
            f"cannot rename {source} to {target}: {error.strerror}",
            "Rename it yourself, or mount it there, and run the command again.",
        ) from None
    sync_directory(target.parent)
