"""Runs: those recorded in a node's directories, and those that its peers know."""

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
    """A node's log directory, from which the node can be started."""

    def __init__(self, place: Path) -> None:
        place.mkdir(exist_ok=True)
        self.place, self.anchor = place, place / "regatta.lock"
        self.anchor.touch()

    def start(self, name: str) -> Handshake:
        """Begin a run with a unique *name*, and return its handshake."""
        runs, boot_id = OwnRuns(self.place, self.anchor), name.encode().rjust(16)
        own = Identity(7, 2, b"directories of 2", boot_id)
        own = replace(own, run=runs.next_number, earlier_runs=runs.ids)
        runs.begin(boot_id)
        return Handshake.FromString(own.handshake(1, 5))

    def copy(self, place: Path) -> "Directory":
        shutil.copytree(self.place, place)
        return Directory(place)


def hear(known: KnownRuns, handshake: Handshake) -> None:
    """Accept *handshake*. Raises RefusedError if it must be rejected."""
    known.check(handshake)
    asyncio.run(known.persist(handshake))


def test_later_run_is_accepted_after_missed_runs(tmp_path: Path) -> None:
    known, node = KnownRuns(tmp_path), Directory(tmp_path / "node")
    for number in range(10):
        handshake = node.start(f"run {number}")
        if number % 3 == 0:
            hear(known, handshake)
            hear(known, handshake)  # another connection


@pytest.mark.parametrize("is_restarted", [False, True])
def test_old_copy_is_rejected_however_often_it_starts(
    tmp_path: Path, *, is_restarted: bool
) -> None:
    known, node = KnownRuns(tmp_path), Directory(tmp_path / "node")
    hear(known, node.start("first"))
    copy = node.copy(tmp_path / "copy")
    hear(known, node.start("second"))
    if is_restarted:
        known = KnownRuns(tmp_path)
    for number in range(5):
        with pytest.raises(RefusedError, match="restored from a backup"):
            hear(known, copy.start(f"copy {number}"))
    hear(known, node.start("third"))


def test_run_is_accepted_after_more_missed_runs_than_handshake_lists(tmp_path: Path) -> None:
    known, node = KnownRuns(tmp_path), Directory(tmp_path / "node")
    hear(known, node.start("first"))
    for number in range(announced_runs_max + 5):
        handshake = node.start(f"run {number}")
    assert len(handshake.earlier_runs) == 16 * announced_runs_max
    hear(known, handshake)


def test_nodes_without_run_numbers_are_accepted(tmp_path: Path) -> None:
    known, node = KnownRuns(tmp_path), Directory(tmp_path / "node")
    counted = node.start("first")
    hear(known, counted)
    older = [Handshake(node_id=2, boot_id=b"older version %d." % number) for number in range(2)]
    for handshake in older:
        hear(known, handshake)
    with pytest.raises(RefusedError, match="another process has since started as node 2"):
        hear(known, older[0])
    hear(known, node.start("second"))


def test_copied_directory_is_detected_but_renamed_one_is_not(tmp_path: Path) -> None:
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


def test_damaged_file_prevents_start(tmp_path: Path) -> None:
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
