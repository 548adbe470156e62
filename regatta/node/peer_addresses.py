"""What a node announces to other nodes, and the addresses at which it reaches them."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from regatta import __version__
from regatta.cluster.peer import PeerTls, identity
from regatta.cluster.replica.cluster_config import ClusterConfig
from regatta.config import RaftSettings, Settings
from regatta.config.flags import Address
from regatta.config.settings import ApiSettings, EtcdSettings
from regatta.pb.members_pb2 import Member
from regatta.server.net.tls import mutual_tls
from regatta.storage.opening import Stores


def peer_tls(raft: RaftSettings) -> PeerTls | None:
    """Return the TLS settings between nodes, or None for plaintext. Raises StartError."""
    files = raft.tls
    if files is None:
        return None
    return mutual_tls(files.cert_filename, files.key_filename, files.ca_filename)


def cluster_config(raft: RaftSettings) -> ClusterConfig:
    """Return the initial members of a new cluster, and its Raft timing."""
    nodes = tuple(sorted(raft.initial_members))
    return ClusterConfig(
        nodes,
        raft.rtt_s,
        raft.heartbeat_rtt,
        raft.election_rtt,
        joins=raft.node_id not in nodes,
        can_grow=raft.takes_part,
    )


def own_member(settings: Settings, stores: Stores) -> Member:
    """Return the member record that this node announces."""
    return Member(
        id=settings.raft.node_id,
        address=str(settings.raft.address),
        client_url=client_url(settings, settings.api),
        name=settings.memberlist.node_name,
        directory_id=stores.node_id,
        features=identity.features,
        version=__version__,
        etcd_url=client_url(settings, settings.etcd) if settings.etcd else "",
        etcd_table=settings.etcd.table if settings.etcd else b"",
    )


def addresses(member: Member, configured_addresses: Mapping[int, Address]) -> list[tuple[str, int]]:
    """Return the addresses of a member: the one that it announces, and the one in the flags."""
    found: list[tuple[str, int]] = []
    if member.address:
        host, _, port = member.address.rpartition(":")
        found.append((host.strip("[]"), int(port)))
    if member.id in configured_addresses and configured_addresses[member.id] not in found:
        found.append(configured_addresses[member.id])
    return found


def client_url(settings: Settings, port: ApiSettings | EtcdSettings) -> str:
    """Return the URL of a port. If the node listens on all addresses, use its Raft host."""
    if port.advertise_address is not None:
        return str(port.advertise_address)
    endpoint = port.address
    if isinstance(endpoint.where, Path) or endpoint.where.host not in ("", "0.0.0.0", "::"):
        return str(endpoint)
    where = Address(settings.raft.address.host, endpoint.where.port)
    return str(replace(endpoint, where=where))
