"""`regatta members repair`: replaces a node's replica of a table with a snapshot.

A node takes its snapshot from the table's Raft leader. So a majority of the voters must agree
without that node, and one of them must lead, before anything is replaced.
"""

import argparse
import hashlib
import heapq
import math
import os
import time
from collections.abc import Container, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from itertools import groupby
from operator import itemgetter
from typing import TYPE_CHECKING, NamedTuple

from regatta.base import clock
from regatta.base.printable import listed, printable, table_name
from regatta.cli.client import health
from regatta.cli.client.connection import errors_explained
from regatta.cli.client.factory import client_of
from regatta.cli.client.target import Target
from regatta.cli.exits import NO_RESPONSE, WRONG_USAGE, CommandError
from regatta.cli.output import results
from regatta.cli.output.commands import command_line
from regatta.cli.output.text import print_notice, print_text

if TYPE_CHECKING:
    from regatta_client import Client, MemberStatus, Table

DESCRIPTION = """\
Replace a node's replica of a table with a snapshot from the other nodes, such as a replica that
differs. The table stays readable and writable.

The command first reads the table from every node, and changes nothing unless a majority of the
voters agree without the given node. It moves the Raft leadership to one of them, waits for the
snapshot, and compares the keys, values, revisions and expiry times again. It reaches the nodes at
their advertised client URLs, unless --address lists them."""
UNCHANGED = "Nothing was changed."
UNREADABLE = ("DATA_LOSS", "UNAVAILABLE", "DEADLINE_EXCEEDED")  # the fault of one replica
attempts_max = 10  # to read one revision from all nodes
poll_s = 0.2

Clients = Mapping[int, "Client"]  # by node ID


class ReplicaDigests(NamedTuple):
    """The replicas of a table at one revision."""

    revision: int
    digests: dict[int, bytes]  # by node; a replica that cannot be read has none


def repair(client: "Client", found: Target, options: argparse.Namespace) -> None:
    """Repair the tables in turn, and print the result. Raises CommandError or RegattaError."""
    node, members = options.id, {member.id: member for member in client.membership.list()}
    if not all(options.tables):
        remedy = "Is a shell variable empty?"
        raise CommandError("a table name is empty", remedy, exit_code=WRONG_USAGE)
    if node not in members:
        raise CommandError(
            f"node {node} is not a member of this cluster", "`regatta members list` shows the IDs."
        )
    if len(members) == 1:
        raise CommandError(
            f"node {node} is the only member, so there is no other replica to repair it from",
            "Use `regatta restore` with a backup.",
        )
    repaired = []
    with ExitStack() as stack:
        clients = connect(found, members, stack)
        if node not in clients:
            remedy = "Start it, or add its address to the list in --address."
            raise CommandError(f"cannot reach node {node}", remedy, exit_code=NO_RESPONSE)
        for name in options.tables:
            with errors_explained(found, name):
                repaired.append(repair_table(clients, members, os.fsencode(name), found, options))
    results.print_result(options, repaired)


def connect(found: Target, members: Mapping[int, "MemberStatus"], stack: ExitStack) -> Clients:
    """Return a client for each member that responds, and warn of the others.

    A node is identified by its own response: an address may lead to another node or cluster.
    """
    urls = [
        *found.addresses,
        *(member.client_url for member in members.values() if member.client_url),
    ]
    urls = list(dict.fromkeys(urls))
    with ThreadPoolExecutor(len(urls)) as pool:
        responses = dict(
            zip(urls, pool.map(lambda url: health.query_url(url, found), urls), strict=True)
        )
    clients: dict[int, Client] = {}
    for url, response in responses.items():
        node = int(health.sender_id(response) or 0)
        own, expected = response.members.get(node), members.get(node)
        is_member = own is not None and expected is not None and own.address == expected.address
        if is_member and node not in clients:
            clients[node] = stack.enter_context(client_of(found.at(url)))
    for node in sorted(members.keys() - clients.keys()):
        url = members[node].client_url
        problem = responses[url].problem if url else "it has not advertised a client URL yet"
        reason = printable(problem or f"another node responds at {url}")
        print_notice(f"regatta: warning: cannot reach node {node}: {reason}")
    return clients


def repair_table(
    clients: Clients,
    members: Mapping[int, "MemberStatus"],
    table: bytes,
    found: Target,
    options: argparse.Namespace,
) -> results.Fields:
    """Repair one replica, and return the JSON fields of the result."""
    from regatta_client.pb.maintenance_pb2 import ResetRequest, ResetResponse

    node, name = options.id, table_name(table)
    before = compare(clients, table, node, UNCHANGED)
    voters = [member.id for member in members.values() if member.role == "voter"]
    sources = majority(before, faulty_nodes(clients, table), voters, node, table)
    move_leadership(clients[node], table, [members[source] for source in sources], found.timeout_s)
    print_notice(f"regatta: node {node} is fetching a snapshot of {name}")
    # Unlike that of regatta.v1, this method never deletes keys, and no version ignores the table.
    clients[node]._nodes.call(
        *("/maintenance.v1.Maintenance/Reset", ResetRequest(table=table), ResetResponse),
        timeout_s=options.timeout or math.inf,
    )
    checked = {member_id: clients[member_id] for member_id in (node, *sources)}
    after = compare(checked, table, node, "The snapshot is installed, but not verified.")
    if len(after.digests) < len(checked) or len(set(after.digests.values())) > 1:
        raise CommandError(
            f"cannot confirm that node {node} now has the same {name} as {nodes_text(sources)}",
            "Run the command again. If it fails again, the node's disk may be at fault: replace "
            f"the node with `{command_line('members replace', str(node), 'NEW-ID', 'HOST:PORT')}`.",
        )
    if not results.is_json(options):
        print_text(
            f"{name}: node {node} has a new snapshot, equal to {nodes_text(sources)} at revision "
            f"{after.revision}"
        )
    return {
        "name": listed_name(table),
        "id": node,
        "had_differed": before.digests.get(node) != before.digests[sources[0]],
        "equal_to": sources,
        "revision": after.revision,
    }


def faulty_nodes(clients: Clients, table: bytes) -> set[int]:
    """Return the nodes that find fault with their replica, or have none yet.

    Their own comparison covers more than a client can read, such as the positions in topics.
    Raises CommandError if a node is too old to tell.
    """
    faulty = set()
    for node, client in sorted(clients.items()):
        status = client.status()
        replica = status.tables.get(listed_name(table))
        if replica is not None and replica.is_faulty is None:
            raise CommandError(
                f"node {node} runs a version ({printable(status.version)}) that does not report "
                f"whether its replica of {table_name(table)} is healthy",
                f"{UNCHANGED} Upgrade all nodes of the cluster, and run the command again.",
            )
        if replica is None or replica.is_faulty:
            faulty.add(node)
    return faulty


def compare(clients: Clients, table: bytes, node: int, outcome: str) -> ReplicaDigests:
    """Read all replicas at the newest revision of a node other than *node*, if there is one.

    Raises CommandError, which states *outcome*, if writes keep replacing that revision.
    """
    from regatta_client import OutOfRange

    for _ in range(attempts_max):
        revision = newest_revision(
            [clients[member_id] for member_id in sorted(clients, key=node.__eq__)], table
        )
        with ThreadPoolExecutor(len(clients)) as pool:
            reads = {
                member_id: pool.submit(digest_of, clients[member_id], table, revision)
                for member_id in clients
            }
        with suppress(OutOfRange):  # a node's history does not reach back to it
            digests = {member_id: read.result() for member_id, read in reads.items()}
            digests = {member_id: digest for member_id, digest in digests.items() if digest}
            return ReplicaDigests(revision, with_expiry_times(digests, clients, table))
    raise CommandError(
        f"cannot read one revision of {table_name(table)} from all nodes",
        f"{outcome} If the table's history is off, pause its writers, and run the command again.",
    )


def newest_revision(clients: Sequence["Client"], table: bytes) -> int:
    """Return a table's revision at the first node that can read it. Raises RegattaError."""
    from regatta_client import RegattaError, Snapshot

    snapshot = Snapshot()
    try:
        clients[0].table(table).get(b"\0", at=snapshot, linearizable=True)
    except RegattaError as error:
        if error.code not in UNREADABLE or len(clients) == 1:
            raise
        return newest_revision(clients[1:], table)
    return snapshot.revision


def digest_of(client: "Client", table: bytes, revision: int) -> bytes:
    """Return a digest of one replica; empty if it is damaged or unavailable.

    Expiry times are left out, since they have no history.
    """
    from regatta_client import RegattaError

    digest = hashlib.sha256()
    try:
        for pair in client.table(table).scan(at=revision, linearizable=True):
            numbers = len(pair.key), len(pair.value), pair.create_revision, pair.mod_revision
            digest.update(b"%d %d %d %d " % numbers + pair.key + pair.value)
    except RegattaError as error:
        if error.code not in UNREADABLE:
            raise
        return b""
    return digest.digest()


def with_expiry_times(
    digests: dict[int, bytes], clients: Clients, table: bytes
) -> dict[int, bytes]:
    """Return the digests, changed where otherwise equal replicas differ in an expiry time."""
    replicas = {
        node: clients[node].table(table)
        for node, digest in digests.items()
        if [*digests.values()].count(digest) > 1
    }
    digests = dict(digests)
    for key in disputed_keys([*replicas.values()]):
        # A renewal between the reads of two replicas also changes the second round.
        first, second = (
            {node: expiry_of(replica, key) for node, replica in replicas.items()} for _ in range(2)
        )
        if first == second:
            for node, expiry in first.items():
                digests[node] = hashlib.sha256(digests[node] + expiry).digest()
    return digests


def disputed_keys(replicas: Sequence["Table"]) -> Iterator[bytes]:
    """Yield the keys whose expiry times differ between replicas, or changed during the scans."""
    scans = [
        (
            (pair.key, pair.deadline_ms)
            for pair in replica.scan(keys_only=True, linearizable=True)
            if pair.deadline_ms
        )
        for replica in replicas
    ]
    for key, group in groupby(heapq.merge(*scans), itemgetter(0)):
        found = list(group)
        if found.count(found[0]) < len(replicas):
            yield key


def expiry_of(replica: "Table", key: bytes) -> bytes:
    """Return the current revision and expiry time of a key; empty if it does not exist."""
    pair = replica.get(key, linearizable=True)
    return b"" if pair is None else b"%d %d" % (pair.mod_revision, pair.deadline_ms)


def majority(
    found: ReplicaDigests, faulty: Container[int], voters: Sequence[int], node: int, table: bytes
) -> list[int]:
    """Return the voters that form a majority without *node*. Raises CommandError if none do."""
    groups: dict[bytes, list[int]] = {}
    for voter in sorted(found.digests.keys() & set(voters)):
        if voter == node or voter not in faulty:
            groups.setdefault(found.digests[voter], []).append(voter)
    largest = max(groups.values(), key=len, default=[])
    sources = [voter for voter in largest if voter != node]
    if 2 * len(sources) > len(voters):
        return sources
    problem = (
        f"no majority of {nodes_text(voters)} has equal, healthy replicas of {table_name(table)} "
        f"without node {node}"
    )
    outliers = sorted(found.digests.keys() - set(largest))
    if outliers and 2 * len(largest) > len(voters):
        line = command_line("members repair", str(outliers[0]), os.fsdecode(table))
        raise CommandError(problem, f"{UNCHANGED} Node {outliers[0]} differs: run `{line}`.")
    raise CommandError(
        problem,
        f"{UNCHANGED} Start the nodes that are down; `regatta status --all` shows them. Otherwise "
        "inspect the data yourself, and replace the node that is wrong.",
    )


def move_leadership(
    client: "Client", table: bytes, sources: Sequence["MemberStatus"], timeout_s: float
) -> None:
    """Wait until the node of *client* knows one of *sources* as the table's Raft leader."""
    successor = min(sources, key=lambda source: source.is_drained).id
    deadline_s = clock.monotonic() + timeout_s
    while True:
        replica = client.status().tables.get(listed_name(table))
        if replica is not None and int(replica.leader) in [source.id for source in sources]:
            return
        if clock.monotonic() > deadline_s:
            raise CommandError(
                f"node {successor} has not become the Raft leader of {table_name(table)}",
                "No replica was changed. See `regatta status --all`, and run the command again.",
                exit_code=NO_RESPONSE,
            )
        client.membership.transfer(successor, table.decode(errors="surrogateescape"))
        time.sleep(poll_s)


def listed_name(table: bytes) -> str:
    """Return the name of a table as a node's status has it."""
    return table.decode(errors="backslashreplace")


def nodes_text(nodes: Sequence[int]) -> str:
    """Return node IDs as a phrase for messages."""
    return f"node{'s' if len(nodes) > 1 else ''} {listed(nodes)}"
