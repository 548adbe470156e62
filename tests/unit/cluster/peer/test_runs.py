"""Which runs of a node its directories have had, and which one others know."""

import asyncio
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from regatta.base.errors import StartError
from regatta.cluster.peer.identity import Identity, RefusedError
from regatta.cluster.peer.runs import KnownRuns, OwnRuns, announced_runs_max, own_name
from regatta.pb.peer_pb2 import Handshake


class Directory:
    """The directory of a node's log, and what a node says that starts on it."""

    def __init__(self, place: Path) -> None:
        place.mkdir(exist_ok=True)
        self.place, self.anchor = place, place / "regatta.lock"
        self.anchor.touch()

    def start(self, name: str) -> Handshake:
        """Begin a run, and return its first words; all runs have names of their own."""
        runs, boot_id = OwnRuns(self.place, self.anchor), name.encode().rjust(16)
        own = Identity(7, 2, b"directories of 2", boot_id)
        own = replace(own, run=runs.next_number, earlier_runs=runs.ids)
        runs.begin(boot_id)
        return Handshake.FromString(own.handshake(1, 5))

    def copy(self, place: Path) -> "Directory":
        shutil.copytree(self.place, place)
        return Directory(place)


def hear(known: KnownRuns, handshake: Handshake) -> None:
    """Let *handshake* by. Raises RefusedError if it must not be."""
    known.check(handshake)
    asyncio.run(known.persist(handshake))


def test_one_run_follows_the_other_also_when_nobody_heard_some(tmp_path: Path) -> None:
    known, node = KnownRuns(tmp_path), Directory(tmp_path / "node")
    for number in range(10):
        handshake = node.start(f"run {number}")
        if number % 3 == 0:
            hear(known, handshake)
            hear(known, handshake)  # another connection


@pytest.mark.parametrize("is_restarted", [False, True])
def test_an_old_copy_is_refused_however_often_it_starts(
    tmp_path: Path, *, is_restarted: bool
) -> None:
    known, node = KnownRuns(tmp_path), Directory(tmp_path / "node")
    hear(known, node.start("first"))
    copy = node.copy(tmp_path / "copy")
    hear(known, node.start("second"))
    if is_restarted:
        known = KnownRuns(tmp_path)
    for number in range(5):
        with pytest.raises(RefusedError, match="brought back from a copy"):
            hear(known, copy.start(f"copy {number}"))
    hear(known, node.start("third"))


def test_who_was_away_for_very_many_runs_takes_the_next_one(tmp_path: Path) -> None:
    known, node = KnownRuns(tmp_path), Directory(tmp_path / "node")
    hear(known, node.start("first"))
    for number in range(announced_runs_max + 5):
        handshake = node.start(f"run {number}")
    assert len(handshake.earlier_runs) == 16 * announced_runs_max
    hear(known, handshake)


def test_nodes_that_do_not_count_their_runs_are_let_by(tmp_path: Path) -> None:
    known, node = KnownRuns(tmp_path), Directory(tmp_path / "node")
    counted = node.start("first")
    hear(known, counted)
    older = [Handshake(node_id=2, boot_id=b"older version %d." % number) for number in range(2)]
    for handshake in older:
        hear(known, handshake)
    with pytest.raises(RefusedError, match="another process has begun as node 2"):
        hear(known, older[0])
    hear(known, node.start("second"))


def test_a_copy_is_known_by_its_files_and_a_restart_is_none(tmp_path: Path) -> None:
    node = Directory(tmp_path / "node")
    assert not OwnRuns(node.place, node.anchor).are_copied  # it has no runs yet
    node.start("first")
    moved = tmp_path / "moved"
    node.place.rename(moved)
    node = Directory(moved)
    assert not OwnRuns(node.place, node.anchor).are_copied
    copy = node.copy(tmp_path / "copy")
    assert OwnRuns(copy.place, copy.anchor).are_copied
    copy.start("second")
    assert not OwnRuns(copy.place, copy.anchor).are_copied


def test_a_changed_file_stops_the_start(tmp_path: Path) -> None:
    node = Directory(tmp_path)
    node.start("first")
    path = tmp_path / own_name
    content = path.read_bytes()
    for position in range(len(content) - 1):
        changed = bytearray(content)
        changed[position] ^= 1
        path.write_bytes(changed)
        with pytest.raises(StartError, match="is damaged"):
            OwnRuns(node.place, node.anchor)
