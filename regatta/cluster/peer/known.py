"""Stores which directories each peer had when it first connected.

A node with other directories has lost its votes and the entries that it acknowledged. It could undo
committed entries under its old id, so the other nodes refuse it.
"""

import asyncio
from collections.abc import Callable, Container, Iterable, Mapping
from pathlib import Path

from regatta.cluster.peer.identity import Identity, check
from regatta.cluster.peer.runs import KnownRuns, own_name, peer_run_in, peers_name, run_in
from regatta.cluster.peer.state_file import id_of, read, write
from regatta.pb.members_pb2 import Members
from regatta.pb.peer_pb2 import Handshake

file_name = "regatta.peers"
remedy = (
    "Bring it back from a copy of the directory: it tells this node's peers from others that have "
    "taken their place."
)


def delete_files(directory: Path) -> None:
    """Delete the files about peers. Raises OSError."""
    for name in (file_name, peers_name):
        (directory / name).unlink(missing_ok=True)


class KnownPeers:
    """The members, and the random id of each one's directories.

    The members are in the catalogue. A node that is new or was down may have an older list or none:
    any member sends it the newest one in the handshake.
    """

    def __init__(self, directory: Path, peers: Iterable[int]) -> None:
        """Read what is known of *peers*. Raises StartError if the file can't be read."""
        self._path = directory / file_name
        self._writing = asyncio.Lock()
        self._stored = dict(read(self._path, peer_in, remedy))
        # Empty for a peer that never connected.
        self.directories = {peer: self._stored.get(peer, b"") for peer in peers}
        self.members = Members()  # the newest ones that are known
        self.removed: frozenset[int] = frozenset()
        self.features = 0  # that each must have
        self.has_begun = False  # whether the cluster exists
        self.newer_caller = ""  # the last caller with a newer list of members
        self.runs = KnownRuns(directory)

    def update_members(self, own: Identity, index: int, members: Members) -> None:
        """Use the members as of entry *index* of the catalogue, unless *own* has newer ones.

        They have no directories for members that never connected.
        """
        if not members.members or index < own.members_as_of:
            return
        known, own.members_as_of, self.members = self.directories, index, members
        self.directories = {
            member.id: member.directory_id or known.get(member.id, b"")
            for member in members.members
            if member.id != own.node_id
        }
        self.removed, self.features = frozenset(members.removed), members.features
        self.has_begun = True

    def newer_members(self, own: Identity, handshake: Handshake) -> Members | None:
        """Return the members for a caller with an older list, None for others."""
        is_behind = (
            handshake.HasField("members_as_of") and handshake.members_as_of < own.members_as_of
        )
        return self.members if is_behind else None

    def check(self, own: Identity, handshake: Handshake) -> None:
        """Raise RefusedError if a peer must be refused; use its list of members if it is newer."""
        if proves_membership(own, handshake, self.directories):
            self.update_members(own, handshake.members_as_of, handshake.members)
        check(own, handshake, self)
        self.runs.check(handshake)
        self.update_members(own, handshake.members_as_of, handshake.members)

    async def persist(self, node: int, directory_id: bytes) -> None:
        """Store the directories of a peer durably. Raises OSError."""
        self.directories[node] = directory_id
        if self._stored.get(node) != directory_id:
            # A cancellation doesn't stop the thread, and two must not write at the same time.
            await asyncio.shield(self._store())

    async def _store(self) -> None:
        async with self._writing:
            known = {node: found for node, found in self.directories.items() if found}
            if known != self._stored:
                await asyncio.to_thread(self._write, known)
                self._stored = known

    def _write(self, known: Mapping[int, bytes]) -> None:
        lines = ((b"%d" % node, found.hex().encode()) for node, found in sorted(known.items()))
        write(self._path, lines)


def proves_membership(own: Identity, handshake: Handshake, known: Container[int]) -> bool:
    """Return whether a node that is not *known* proves that it belongs to this node's cluster.

    This node calls it since the flags name it. Its members include the id of this node's
    directories, which only members know.
    """
    return (
        handshake.node_id not in known
        and handshake.cluster_id == own.cluster_id
        and any(
            (member.id, member.directory_id) == (own.node_id, own.directory_id)
            for member in handshake.members.members
        )
    )


def peer_in(words: list[bytes]) -> tuple[int, bytes]:
    """Return a node and the id of its directories. Raises ValueError for anything else."""
    node, directory_id = words
    return int(node), id_of(directory_id)


# The files about a node and its peers, each with the parser of its lines.
FILES: dict[str, Callable[[list[bytes]], object]] = {
    file_name: peer_in,
    own_name: run_in,
    peers_name: peer_run_in,
}
