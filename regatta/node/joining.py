"""Connects a node to its cluster, after asking the other nodes whether it may join."""

import asyncio
import secrets
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, replace
from socket import socket

from regatta.base import limits
from regatta.base.errors import DataLoss, StartError
from regatta.cluster.members.members_record import Record, read as read_members
from regatta.cluster.peer import Identity, KnownPeers, PeerTls, Transport, identity
from regatta.cluster.peer.join_check import Directories, InactiveReceiver, PermissionCheck
from regatta.cluster.peer.runs import OwnRuns
from regatta.config import Settings
from regatta.config.flags import Address
from regatta.config.replica_set import FOUNDER_ID
from regatta.node.peer_addresses import addresses, own_member
from regatta.node.ports import suggesting_address
from regatta.node.replica_set import ReplicaSetNode
from regatta.pb.members_pb2 import MEMBERS
from regatta.server.net.listener import bind
from regatta.storage import ReadSnapshot
from regatta.storage.opening import Stores, lock_name
from regatta.tables.engine import Engine


@dataclass(slots=True)
class Joining:
    """What a node knows before it joins, and the sockets for other nodes."""

    own: Identity
    known: KnownPeers
    configured_addresses: dict[int, Address]  # of the other nodes, from the flags
    sockets: list[socket]  # that other nodes connect to
    runs: OwnRuns
    replica: ReplicaSetNode | None  # set with --raft.address-pattern
    joins: bool = False  # the cluster already exists, so the node must not bootstrap one


async def wait_for_permission(
    settings: Settings,
    stores: Stores,
    tls: PeerTls | None,
    report: Callable[[str], None],
    replica: ReplicaSetNode | None = None,
) -> Joining:
    """Wait until this node may join its cluster; *report* is called with the reasons for waiting.

    Raises StartError if the port is in use, or if a file about this node or its peers cannot be
    read or written.
    """
    raft, said = settings.raft, own_member(settings, stores)
    with suggesting_address("--raft.address=<this host>:5022"):
        sockets = await bind(*raft.listen_address)
    runs = await asyncio.to_thread(OwnRuns, raft.log_dir, raft.log_dir / lock_name)
    own = Identity(
        *(raft.cluster_id, raft.node_id, stores.node_id, secrets.token_bytes(identity.id_bytes)),
        *(said.address, said.client_url, said.name, said.etcd_url),
        etcd_table=said.etcd_table,
        run=runs.next_number,
        earlier_runs=runs.ids,
    )
    configured_addresses = {
        node: at for node, at in raft.initial_members.items() if node != own.node_id
    }
    known = await asyncio.to_thread(KnownPeers, raft.log_dir, configured_addresses)
    joining = Joining(own, known, configured_addresses, sockets, runs, replica)
    await ask_for_permission(joining, stores, tls, report)
    try:
        await asyncio.to_thread(runs.begin, own.boot_id)
    except OSError as error:
        raise StartError(
            f"cannot write to {raft.log_dir}: {error.strerror}", "Free some disk space."
        ) from None
    return joining


async def ask_for_permission(
    joining: Joining, stores: Stores, tls: PeerTls | None, report: Callable[[str], None]
) -> None:
    """Ask the other nodes whether this node may join, and whether the cluster exists."""
    with ReadSnapshot(stores.data) as snapshot:
        is_empty = not snapshot.groups()
        record = Record()
        with suppress(DataLoss):  # the engine reports it
            record = read_members(snapshot.members())
    own = replace(joining.own, asks_permission=True)
    joining.known.update_members(own, record.index, record.members)
    if joining.replica is not None:
        joining.replica.add_members(own, joining.known)
    state = Directories.EMPTY if is_empty else directories_state(joining)
    check = PermissionCheck(own, lambda: addresses_to_ask(joining), joining.known, tls, state)
    # Even if no member responds: the cluster has given the node its id.
    check.cluster_exists = joining.replica is not None and own.node_id != FOUNDER_ID
    async with responding(own, joining, tls):
        await check.run(report)
    joining.own.members_as_of = own.members_as_of
    joining.joins = is_empty and check.cluster_exists


def directories_state(joining: Joining) -> Directories:
    """Return whether directories with data are those of the last run."""
    # A standalone node records no runs, so nothing shows that its directories are the originals.
    was_standalone = not (joining.runs.ids or joining.known.directories)
    return Directories.COPIED if joining.runs.are_copied or was_standalone else Directories.KEPT


@asynccontextmanager
async def responding(own: Identity, joining: Joining, tls: PeerTls | None) -> AsyncIterator[None]:
    """Respond to the join checks of other nodes meanwhile, since all may start at once."""
    transport = Transport(own, {}, joining.known, InactiveReceiver(), tls)
    if joining.replica is not None:
        transport.respond_to_replica_set = joining.replica.responder.respond
    await transport.listen([bound.dup() for bound in joining.sockets])
    try:
        yield
    finally:
        await transport.close()


async def join_cluster(
    settings: Settings, engine: Engine, stores: Stores, joining: Joining, tls: PeerTls | None
) -> Transport:
    """Connect the engine to the other nodes."""
    queue_bytes_max = settings.raft.send_queue_bytes_max or limits.peer_queue_bytes_max
    peers = Transport(
        joining.own, member_addresses(joining), joining.known, engine.peers, tls, queue_bytes_max
    )

    def connect(record: Record) -> list[int]:
        joining.known.update_members(joining.own, record.index, record.members)
        peers.set_addresses(member_addresses(joining))
        return [member.id for member in joining.known.members.members]

    engine.peers.join(
        peers.send, peers.cork, peers.ask, connect, own_member(settings, stores), MEMBERS
    )
    engine.peers.comparer.begin(settings.raft.compare_interval_s)
    if joining.replica is not None:
        joining.replica.responder.reconciler = engine.peers.reconciler
        peers.respond_to_replica_set = joining.replica.responder.respond
    await peers.listen(joining.sockets)
    return peers


def member_addresses(joining: Joining) -> dict[int, list[tuple[str, int]]]:
    """Return the addresses of the other members, or those in the flags until members are known."""
    members = joining.known.members.members
    if not members:
        return flag_addresses(joining)
    return {
        member.id: addresses(member, joining.configured_addresses)
        for member in members
        if member.id != joining.own.node_id
    }


def addresses_to_ask(joining: Joining) -> dict[int, list[tuple[str, int]]]:
    """Return the addresses of all nodes that may know the current members.

    During a long outage of this node, all members that it knows may have been replaced, so the
    flags can name new ones.
    """
    found, removed = member_addresses(joining), joining.known.removed
    named = {
        node: address for node, address in flag_addresses(joining).items() if node not in removed
    }
    return named | found


def flag_addresses(joining: Joining) -> dict[int, list[tuple[str, int]]]:
    """Return the addresses of the other nodes in the flags."""
    return {node: [(at.host, at.port)] for node, at in joining.configured_addresses.items()}
