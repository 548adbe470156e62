"""Identifies peers in the handshake and rejects those that must not connect.

Nodes are identified by cluster id, node id and directory id, never by address. A node is rejected
if it belongs to another cluster or its directory id has changed.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Protocol

from google.protobuf.message import DecodeError

from regatta import __version__
from regatta.base.printable import listed
from regatta.pb.members_pb2 import (
    ADDED_TTLS,
    ANSWER_BOUNDS,
    CHECKED_TOPICS,
    COPIED_WRITES,
    DEADLINES,
    DECODED_TOPICS,
    DEFAULT_OPTIONS,
    EMPTY_PARTITIONS,
    FOLLOWING,
    HISTORY,
    HOLD_CONDITIONS,
    KEY_SPACES,
    LAST_BACKUP,
    MEMBERS,
    ORIGIN_CONDITIONS,
    PENDING_REFILLS,
    QUOTAS,
    REPLACED_PROMOTIONS,
    REPLACEMENTS,
    REVISION_FLOORS,
    REWIND_ORIGINS,
    ROLE_STATES,
    SHORT_REVISIONS,
    STAGING_PURPOSES,
    SWITCHOVERS,
    TABLE_META,
    TOPIC_ENDS,
    Members,
)
from regatta.pb.peer_pb2 import HAS_FORGOTTEN, NO_MEMBER, NOT_TALKED_TO, Handshake, Refusal

protocol_version = 1
# The features that this version supports.
features = MEMBERS | ANSWER_BOUNDS | TOPIC_ENDS | DEADLINES | FOLLOWING | TABLE_META
features |= ADDED_TTLS | REVISION_FLOORS | HISTORY | KEY_SPACES | SWITCHOVERS
features |= DECODED_TOPICS | QUOTAS | REPLACEMENTS | LAST_BACKUP | COPIED_WRITES | ROLE_STATES
features |= STAGING_PURPOSES | EMPTY_PARTITIONS | REPLACED_PROMOTIONS | ORIGIN_CONDITIONS
features |= DEFAULT_OPTIONS | HOLD_CONDITIONS | REWIND_ORIGINS | SHORT_REVISIONS | CHECKED_TOPICS
features |= PENDING_REFILLS
id_bytes = 16  # length of directory ids and run ids
# Version 0.6 sends no rejection kind, so its rejections are recognized by these phrases.
old_refusals = {
    "has other directories than before": HAS_FORGOTTEN,
    "is no member, and the others are": NO_MEMBER,
}


@dataclass(slots=True)
class Identity:
    """A node's identity. Only its run and `members_as_of` change."""

    cluster_id: int
    node_id: int
    directory_id: bytes  # random; identifies the data directories
    boot_id: bytes  # random; identifies this run
    address: str = ""  # where peers connect to it
    client_url: str = ""
    name: str = ""
    etcd_url: str = ""
    etcd_table: bytes = b""
    run: int = 0  # the number of this run, see runs.py
    earlier_runs: bytes = b""  # ids of earlier runs, newest first
    asks_permission: bool = False  # it has not joined the cluster yet
    members_as_of: int = 0  # catalogue log index of the newest member list that it knows

    def handshake(
        self,
        to: int,
        epoch: int,
        refusal: "RefusedError | None" = None,
        *,
        asks: bool = False,
        has_begun: bool = False,
        members: Members | None = None,
    ) -> bytes:
        """Return the handshake for node *to*, which must send *epoch* with each frame.

        *asks* opens a connection for requests instead of Raft messages. *has_begun* means that the
        cluster already exists. *members* updates a peer whose member list is older.
        """
        return Handshake(
            version=protocol_version,
            cluster_id=self.cluster_id,
            node_id=self.node_id,
            to_node_id=to,
            directory_id=self.directory_id,
            boot_id=self.boot_id,
            epoch=epoch,
            refusal=str(refusal or ""),
            asks=asks,
            features=features,
            address=self.address,
            client_url=self.client_url,
            name=self.name,
            etcd_url=self.etcd_url,
            etcd_table=self.etcd_table,
            release=__version__,
            is_removed=isinstance(refusal, RemovedError),
            refusal_kind=refusal.kind if refusal else NOT_TALKED_TO,
            asks_permission=self.asks_permission,
            run=self.run,
            earlier_runs=self.earlier_runs,
            has_begun=has_begun,
            members_as_of=self.members_as_of,
            members=members,
        ).SerializeToString()


class KnownMembers(Protocol):
    """What this node knows about the other members."""

    @property
    def directories(self) -> Mapping[int, bytes]:
        """Each member's directory id; empty for a member that has never connected."""

    @property
    def removed(self) -> Collection[int]:
        """The ids of removed members, which are never reused."""

    @property
    def features(self) -> int:
        """The features that every member must support."""


class RefusedError(Exception):
    """One side of a connection rejected the other."""

    def __init__(self, text: str, kind: Refusal | None = None) -> None:
        """*kind* tells the rejected node how to react, if it needs to."""
        super().__init__(text)
        self.kind = kind or NOT_TALKED_TO


class RemovedError(RefusedError):
    """The peer was removed from the cluster."""


class OwnRemovalError(RefusedError):
    """The peer reports that this node was removed from the cluster."""


class NotAMemberError(RefusedError):
    """The peer reports that this node is not a member."""


class LostStateError(RefusedError):
    """The peer reports that this node has lost votes and acknowledged entries."""


def read_handshake(data: bytes) -> Handshake:
    """Decode a handshake. Raises RefusedError if it is invalid."""
    try:
        handshake = Handshake.FromString(data)
    except DecodeError:
        raise RefusedError("invalid handshake: the peer is not a Regatta node") from None
    if handshake.HasField("request"):
        return handshake  # its sender may have no directories
    if not len(handshake.directory_id) == len(handshake.boot_id) == id_bytes:
        raise RefusedError("invalid handshake: missing directory id or run id")
    return handshake


def check(own: Identity, handshake: Handshake, members: KnownMembers) -> None:
    """Raise RefusedError unless *handshake* comes from a member and is addressed to this node."""
    if handshake.HasField("request"):
        raise RefusedError("invalid handshake: unexpected request")
    if (
        handshake.is_removed
        and handshake.cluster_id == own.cluster_id
        and handshake.to_node_id == own.node_id
    ):
        raise OwnRemovalError(
            f"node {handshake.node_id} reports that this node was removed from the cluster"
        )
    if handshake.refusal:
        raise refusal_of(own, handshake, members)
    if handshake.version != protocol_version:
        raise RefusedError(mismatch("protocol", protocol_version, handshake.version))
    if handshake.cluster_id != own.cluster_id:
        raise RefusedError(mismatch("cluster", own.cluster_id, handshake.cluster_id))
    if handshake.to_node_id != own.node_id:
        raise RefusedError(
            f"the connection is for node {handshake.to_node_id}, but this is node {own.node_id}"
        )
    if handshake.node_id == own.node_id:
        raise RefusedError(f"both nodes have id {own.node_id}")
    if handshake.node_id in members.removed:
        raise RemovedError(f"node {handshake.node_id} was removed from the cluster")
    if handshake.node_id not in members.directories:
        others = listed(sorted(members.directories))
        raise RefusedError(
            f"node {handshake.node_id} is no member, and the others are {others}: "
            f"run `regatta members add {handshake.node_id} HOST:PORT` to add it",
            NO_MEMBER,
        )
    if members.features & ~handshake.features:
        raise RefusedError(
            f"node {handshake.node_id} runs version {handshake.release or 'unknown'}, which lacks "
            "features that the cluster now uses: upgrade it"
        )
    known = members.directories[handshake.node_id]
    if known and handshake.directory_id != known:
        raise RefusedError(
            f"node {handshake.node_id} has other directories than before: "
            + mismatch("directories", known.hex(), handshake.directory_id.hex()),
            HAS_FORGOTTEN,
        )


def refusal_of(own: Identity, handshake: Handshake, members: KnownMembers) -> RefusedError:
    """Return the error for a peer's rejection of this node.

    The rejection's kind is trusted only if the peer is a member with an unchanged directory id.
    """
    text = f"rejected by node {handshake.node_id}: {handshake.refusal}"
    known = members.directories.get(handshake.node_id)
    if (
        (handshake.cluster_id, handshake.to_node_id) != (own.cluster_id, own.node_id)
        or known is None
        or (known and known != handshake.directory_id)
    ):
        return RefusedError(text)
    kinds = (kind for phrase, kind in old_refusals.items() if phrase in handshake.refusal)
    kind = handshake.refusal_kind or next(kinds, NOT_TALKED_TO)
    if kind == HAS_FORGOTTEN:
        return LostStateError(f"{text}; {replacement_remedy(own.node_id)}")
    return NotAMemberError(text) if kind == NO_MEMBER else RefusedError(text)


def replacement_remedy(node: int) -> str:
    """Return the remedy for a node that has lost votes and acknowledged entries."""
    return (
        "start the node with its most recent directories, or replace it: run `regatta members "
        f"replace {node} <new id> <host:port>` against another node"
    )


def mismatch(what: str, expected: object, came: object) -> str:
    """Return a phrase with the expected and the received value."""
    return f"expected {what} {expected}, got {came}"
