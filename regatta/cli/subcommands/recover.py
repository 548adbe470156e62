"""`regatta recover`: when most nodes are lost for good, one that is left begins a new cluster."""

import argparse
import socket
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from glob import escape
from pathlib import Path

from regatta.base.errors import StartError
from regatta.base.files import sync_directory
from regatta.base.printable import listed, table_name
from regatta.cli.arguments.node_settings import raft_settings_of
from regatta.cli.arguments.parser import Parser
from regatta.cli.output.columns import print_rows
from regatta.cli.output.text import print_notice, print_text
from regatta.cluster.members import recovery
from regatta.cluster.members.recovery import NodeData
from regatta.cluster.peer import known
from regatta.config import FLAGS, RaftSettings
from regatta.config.flags import Address, parse_address
from regatta.storage.opening import open_stores
from regatta.storage.recovery_mark import mark, marked, unmark

connect_s = 2.0  # that another node has to answer

DESCRIPTION = """\
When most nodes of a cluster are lost for good, make a stopped node that is left the only one of a
new cluster. What that node never got is lost. Run it with the flags that the node is started with,
but for --raft.cluster-id: that is a new one."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options, others = parser().parse_known_args(arguments)
    given, words = FLAGS.read(others)
    if words:
        raise StartError(f'unexpected argument: "{words[0]}"', usage=True)
    if not (options.force_new_cluster or options.dry_run):
        raise StartError(
            "nothing is done without --force-new-cluster",
            "With --dry-run it says what this node has.",
            usage=True,
        )
    if "raft.cluster-id" not in given and not options.dry_run:
        raise StartError(
            "--raft.cluster-id must be given",
            "Choose a number that no cluster of yours has had: by it nodes of the old one are "
            "refused.",
            usage=True,
        )
    settings = raft_settings_of(given)
    source = source_of(settings, only_looks=options.dry_run)
    is_begun = marked(settings.log_dir) is not None
    survivor = look(settings.log_dir, source)
    if options.dry_run or not is_begun:  # else an earlier run has printed it
        print_survivor(survivor, settings.node_id)
    if options.dry_run:
        return 0
    if not is_begun:
        check_lost(survivor, settings, options)
    recover(settings, source)
    return 0


def parser() -> Parser:
    """Return what reads the flags that a node doesn't have."""
    root = Parser("regatta recover", description=DESCRIPTION, others=FLAGS.by_name)
    root.add_argument("--force-new-cluster", action="store_true", help="do it")
    root.add_argument("--dry-run", action="store_true", help="only say what this node has")
    root.add_argument(
        "--even-if-others-answer",
        action="store_true",
        help="also where most nodes of the old cluster can be reached",
    )
    root.add_argument(
        "--accept-missing-tables",
        action="store_true",
        help="also where tables were yet to be copied to this node: they begin empty",
    )
    return root


# Where the data is.


def source_of(settings: RaftSettings, *, only_looks: bool) -> Path:
    """Return where the node's data is. Raises StartError if that is not clear."""
    target = settings.data_dir
    if not (settings.log_dir / "data.mdb").exists():
        raise StartError(
            f"there is no log in {settings.log_dir}",
            f"Give the {settings.log_flag} that the node had.",
            usage=True,
        )
    is_begun = marked(settings.log_dir) == settings.cluster_id
    if target.exists() and (is_begun or only_looks):
        return target  # where an earlier run has moved it, or as it is
    if target.exists():
        raise StartError(
            f"{target} is there already: cluster {settings.cluster_id} is not new",
            "Give a --raft.cluster-id that no cluster of yours has had.",
            usage=True,
        )
    stem = escape(target.name.rsplit("-", 2)[0])
    found = sorted(target.parent.glob(f"{stem}-*-{settings.node_id}/data.mdb"))
    if not found:
        raise StartError(
            f"there is no data of node {settings.node_id} in {target.parent}",
            "Give the --raft.node-id and the --raft.state-machine-dir that the node had.",
            usage=True,
        )
    if len(found) > 1:
        raise StartError(
            f"there is data of several clusters: {', '.join(str(path.parent) for path in found)}",
            "Move away those that are not meant.",
            usage=True,
        )
    return found[0].parent


def look(log_dir: Path, data_dir: Path) -> NodeData:
    """Return what a stopped node has."""
    stores = open_stores(log_dir, data_dir)
    try:
        return recovery.inspect_node(stores)
    finally:
        stores.close()


# What is lost.


def print_survivor(survivor: NodeData, node: int) -> None:
    """Print what this node has, and so what may be lost."""
    others = [voter for voter in survivor.voters if voter != node]
    print_text(f"Node {node} has this of a cluster with nodes {listed(others)}:\n")
    rows = [("TABLE", "LAST ENTRY", "UNCONFIRMED")]
    rows += [
        (
            table_name(one.name) or "(the catalogue)",
            "MISSING" if one.is_missing else str(one.last),
            str(one.unconfirmed or ""),
        )
        for one in survivor.tables
    ]
    print_rows(rows)
    print_text(
        "\nLater entries of these tables, which only other nodes had, are LOST, also where clients"
        "\nwere told that they are written. Unconfirmed ones are kept: whether they were"
        "\nacknowledged can't be told here.\n"
    )


def check_lost(survivor: NodeData, settings: RaftSettings, options: argparse.Namespace) -> None:
    """Raise StartError if the old cluster still works, or another node has more."""
    node, voters = settings.node_id, survivor.voters
    if not voters:
        raise StartError(f"node {node} has nothing yet of any cluster", "Take another node.")
    if set(voters) == {node}:
        raise StartError(f"node {node} is alone already: start it", usage=True)
    there = answering(addresses(survivor, settings))
    is_most = 2 * len({node, *there}.intersection(voters)) > len(voters)
    if is_most and not options.even_if_others_answer:
        raise StartError(
            f"nodes {listed(there)} answer, so that most of nodes {listed(voters)} are there",
            f"Start node {node} as it was, and the cluster goes on. If these are not what they "
            "seem: --even-if-others-answer.",
        )
    if there:
        print_notice(
            f"Nodes {listed(there)} answer: stop them for good. Clients would read old data there."
        )
    missing = [table_name(one.name) for one in survivor.tables if one.is_missing]
    if missing and not options.accept_missing_tables:
        raise StartError(
            f"tables that were yet to be copied to node {node}: {', '.join(missing)}",
            "Take another node, if one is left. With --accept-missing-tables they begin empty.",
        )


def addresses(survivor: NodeData, settings: RaftSettings) -> dict[int, Address]:
    """Return where the other nodes were."""
    found = dict(settings.initial_members)
    found |= {one.id: parse_address(one.address) for one in survivor.members.members if one.address}
    found.pop(settings.node_id, None)
    return found


def answering(nodes: Mapping[int, Address]) -> list[int]:
    """Return which of *nodes* can be connected to."""
    with ThreadPoolExecutor(max(len(nodes), 1)) as pool:
        answers = pool.map(is_there, nodes.values())
        return sorted(node for node, answer in zip(nodes, answers, strict=True) if answer)


def is_there(address: Address) -> bool:
    """Tell whether a process listens there."""
    try:
        socket.create_connection(address, timeout=connect_s).close()
    except OSError:
        return False
    return True


# What is done.


def recover(settings: RaftSettings, source: Path) -> None:
    """Begin the new cluster with the data in *source*; after a crash, go on with that."""
    target, node = settings.data_dir, settings.node_id
    mark(settings.log_dir, settings.cluster_id)
    if source != target:
        move(source, target)
    known.delete_files(settings.log_dir)  # they can't be members of the new cluster
    stores = open_stores(settings.log_dir, target)
    try:
        damaged = recovery.force_new_cluster(stores, node)
    finally:
        stores.close()
    unmark(settings.log_dir)
    for name in damaged:
        print_notice(f"table {table_name(name)} lacks writes: pages of it are damaged")
    print_text(
        f"Node {node} is the only one of cluster {settings.cluster_id} now, with its data in"
        f"\n{target}."
        "\nStart it as before, but for:"
        f"\n  --raft.cluster-id={settings.cluster_id} "
        f"--raft.initial-members={node}={settings.address}"
        "\nThen take in new nodes with `regatta members add`, and ids that no node had."
    )


def move(source: Path, target: Path) -> None:
    """Give the data's directory the name that it has in the new cluster."""
    try:
        source.rename(target)
    except OSError as error:
        raise StartError(
            f"can't rename {source} to {target}: {error.strerror}",
            "Rename it yourself, or mount it there, and run the command again.",
        ) from None
    sync_directory(target.parent)
