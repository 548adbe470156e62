"""Connections between the nodes of a cluster: identities, frames and messages."""

from regatta.cluster.peer.identity import Identity
from regatta.cluster.peer.known import KnownPeers
from regatta.cluster.peer.transport import PeerTls, Transport

__all__ = ["Identity", "KnownPeers", "PeerTls", "Transport"]
