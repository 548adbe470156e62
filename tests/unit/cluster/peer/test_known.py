"""The stored state about a node's peers."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from regatta.base.errors import StartError
from regatta.cluster.peer.identity import Identity, RefusedError
from regatta.cluster.peer.known import KnownPeers, file_name
from regatta.cluster.peer.state_file import file_bytes_max, line_of
from regatta.pb.members_pb2 import Member, Members
from regatta.pb.peer_pb2 import Handshake

FIRST, SECOND = b"directories of 2", b"directories of 3"


def line(directory_id: bytes) -> bytes:
    """Return a line of the peers file for node 2."""
    return line_of([b"2", directory_id.hex().encode()])


def test_directory_ids_survive_restart(tmp_path: Path) -> None:
    async def meet() -> None:
        known = KnownPeers(tmp_path, [2, 3])
        assert known.directories == {2: b"", 3: b""}
        await asyncio.gather(known.persist(2, FIRST), known.persist(3, SECOND))

    asyncio.run(meet())
    assert KnownPeers(tmp_path, [2, 3, 4]).directories == {2: FIRST, 3: SECOND, 4: b""}


def test_persist_returns_only_when_id_is_durable(tmp_path: Path) -> None:
    async def meet() -> None:
        known = KnownPeers(tmp_path, [2])
        first = asyncio.create_task(known.persist(2, FIRST))
        await asyncio.sleep(0)
        await known.persist(2, FIRST)  # a second connection during the first one's handshake
        assert KnownPeers(tmp_path, [2]).directories == {2: FIRST}
        await first

    asyncio.run(meet())


def test_failed_write_is_retried_by_next_persist(tmp_path: Path) -> None:
    place = tmp_path / "raft"
    known = KnownPeers(place, [2])
    with pytest.raises(FileNotFoundError):
        asyncio.run(known.persist(2, FIRST))
    place.mkdir()
    asyncio.run(known.persist(2, FIRST))
    assert KnownPeers(place, [2]).directories == {2: FIRST}


def test_damaged_file_prevents_start(tmp_path: Path) -> None:
    asyncio.run(KnownPeers(tmp_path, [2]).persist(2, FIRST))
    path = tmp_path / file_name
    content = path.read_bytes()
    for position in range(len(content) - 1):
        changed = bytearray(content)
        changed[position] ^= 1
        path.write_bytes(changed)
        with pytest.raises(StartError, match="is damaged"):
            KnownPeers(tmp_path, [2])


@pytest.mark.parametrize(
    "content", [line(FIRST) * (file_bytes_max // 40), line(FIRST[1:]), b"\xff\n"]
)
def test_malformed_file_prevents_start(tmp_path: Path, content: bytes) -> None:
    (tmp_path / file_name).write_bytes(content)
    with pytest.raises(StartError, match="is damaged"):
        KnownPeers(tmp_path, [2])


# Member lists received from peers.

THIRD = b"directories of 4"
OWN = Identity(7, 1, b"directories of 1", b"a first run of 1")


def reported(
    node: int, directory_id: bytes, own: bytes, index: int = 9, cluster: int = 7
) -> Handshake:
    """Return a handshake that lists nodes 1, 3 and 4, with directory id *own* for node 1."""
    known = {1: own, 3: SECOND, 4: THIRD}
    members = Members(members=[Member(id=one, directory_id=id) for one, id in known.items()])
    responder = Identity(cluster, node, directory_id, b"a first run of x", members_as_of=index)
    return Handshake.FromString(responder.handshake(1, 5, members=members))


def known_before(place: Path, *peers: int) -> tuple[Identity, KnownPeers]:
    """Return a node that has had these peers since entry 5."""
    own, known = replace(OWN), KnownPeers(place, peers)
    members = [Member(id=peer) for peer in (own.node_id, *peers)]
    known.update_members(own, 5, Members(members=members))
    return own, known


def test_newer_member_list_from_peer_is_adopted(tmp_path: Path) -> None:
    own, known = known_before(tmp_path, 2, 3)
    known.check(own, reported(3, SECOND, OWN.directory_id))
    assert (own.members_as_of, known.directories) == (9, {3: SECOND, 4: THIRD})
    known.update_members(own, 7, Members(members=[Member(id=2)]))  # catching up on an older entry
    assert known.directories.keys() == {3, 4}
    response = known.newer_members(own, Handshake.FromString(OWN.handshake(1, 5)))
    assert response is not None
    assert len(response.members) == 3
    assert known.newer_members(own, Handshake()) is None  # an older version


def test_unknown_node_must_prove_membership(tmp_path: Path) -> None:
    own, known = known_before(tmp_path, 2)
    for unknown in (
        reported(4, THIRD, b"other directories"),  # its node 1 is a different node
        reported(4, THIRD, b""),
        reported(4, THIRD, OWN.directory_id, cluster=8),
        reported(4, THIRD, OWN.directory_id, index=4),  # it has since been removed
    ):
        with pytest.raises(RefusedError):
            known.check(own, unknown)
        assert known.directories.keys() == {2}
    known.check(own, reported(4, THIRD, OWN.directory_id))
    assert known.directories.keys() == {3, 4}


def test_member_list_from_peer_with_changed_directories_is_ignored(tmp_path: Path) -> None:
    own, known = known_before(tmp_path, 2, 3)
    known.directories[3] = SECOND
    with pytest.raises(RefusedError, match="other directories than before"):
        known.check(own, reported(3, b"new directories.", OWN.directory_id))
    assert known.directories.keys() == {2, 3}
