"""Stores the directory id that each peer had when it first connected.

A node with a different directory id has lost its votes and the entries that it acknowledged. Under
its old node id it could undo committed entries, so its peers reject it.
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
    "Restore the file from a backup of the directory. The node needs it to detect peers that have "
    "lost their data."
)


def delete_files(directory: Path) -> None:
    """Delete the peer state files. Raises OSError."""
    for name in (file_name, peers_name):
        (directory / name).unlink(missing_ok=True)


class KnownPeers:
    """The members and their directory ids.

    The catalogue stores the member list. A node that is new or was down may have an older list or
    none, so every member sends it the newest list in the handshake.
    """

    def __init__(self, directory: Path, peers: Iterable[int]) -> None:
        """Load the stored state of *peers*. Raises StartError if the file cannot be read."""
        self._path = directory / file_name
        self._writing = asyncio.Lock()
        self._stored = dict(read(self._path, peer_in, remedy))
        # Empty for a peer that never connected.
        self.directories = {peer: self._stored.get(peer, b"") for peer in peers}
        self.members = Members()  # the newest known member list
        self.removed: frozenset[int] = frozenset()
        self.features = 0  # required of every member
        self.has_begun = False  # whether the cluster exists
        self.newer_caller = ""  # the last peer that connected with a newer member list
        self.runs = KnownRuns(directory)

    def update_members(self, own: Identity, index: int, members: Members) -> None:
        """Adopt the member list as of catalogue entry *index*, unless *own* has a newer list.

        The list has no directory ids for members that have never connected.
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
        """Return the member list if the peer's list is older, else None."""
        is_behind = (
            handshake.HasField("members_as_of") and handshake.members_as_of < own.members_as_of
        )
        return self.members if is_behind else None

    def check(self, own: Identity, handshake: Handshake) -> None:
        """Raise RefusedError if a peer must be rejected. Adopt its member list if that is newer."""
        if proves_membership(own, handshake, self.directories):
            self.update_members(own, handshake.members_as_of, handshake.members)
        check(own, handshake, self)
        self.runs.check(handshake)
        self.update_members(own, handshake.members_as_of, handshake.members)

    async def persist(self, node: int, directory_id: bytes) -> None:
        """Store a peer's directory id durably. Raises OSError."""
        self.directories[node] = directory_id
        if self._stored.get(node) != directory_id:
            # Cancellation does not stop the thread, and two threads must not write at once.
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

    This node dials it because the flags list its address. The proof is that its member list has
    this node's directory id, which only members know.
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
    """Parse a node id and its directory id. Raises ValueError for invalid input."""
    node, directory_id = words
    return int(node), id_of(directory_id)


# The state files of a node and its peers, each with its line parser.
FILES: dict[str, Callable[[list[bytes]], object]] = {
    file_name: peer_in,
    own_name: run_in,
    peers_name: peer_run_in,
}
