"""Checkpoints: what a start finds of data that was committed without a sync."""

import os
import shutil
import struct
from collections.abc import Callable
from pathlib import Path

import pytest
from lmdb.verify import verify

from regatta.base.errors import StartError
from regatta.storage import StateMachine, checkpoint
from regatta.storage._env import Environment
from regatta.storage.checkpoint import restore
from tests.unit.storage.storage import Applier, delete, put, running

BLOCK_BYTES = 4096
TRANSACTION = slice(144, 152)


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "data"


def pairs_in(path: Path) -> dict[bytes, bytes]:
    with running(StateMachine, path) as machine:
        return Applier(machine).pairs()


def churn(applier: Applier, rounds: int) -> None:
    """Write over, delete and write again, each round a transaction that frees and takes pages."""
    for number in range(rounds):
        applier.apply(*[put(b"%d" % i, b"%d" % number * 100) for i in range(200)])
        applier.apply(delete(b"0", b"\0"))


def test_a_start_finds_the_newest_checkpoint_and_nothing_newer(path: Path, tmp_path: Path) -> None:
    copies = []
    with running(StateMachine, path) as machine:
        applier = Applier(machine)
        for number in range(5):
            applier.apply(put(b"key", b"%d" % number))
            machine.environment.checkpoint()
            applier.apply(put(b"key", b"later"))
            copies.append(tmp_path / f"copy-{number}")
            shutil.copytree(path, copies[-1])
    assert [pairs_in(copy) for copy in copies] == [{b"key": b"%d" % i} for i in range(5)]


def test_no_page_of_a_checkpoint_is_used_again_before_the_next(path: Path, tmp_path: Path) -> None:
    with running(StateMachine, path) as machine:
        applier = Applier(machine)
        churn(applier, 5)
        applier.apply(*[put(b"%d" % i, b"kept" * 100) for i in range(300)])
        expected = applier.pairs()
        machine.environment.checkpoint()
        churn(applier, 30)
        shutil.copytree(path, tmp_path / "copy")
    restore(tmp_path / "copy")
    assert not verify(str(tmp_path / "copy"))  # type: ignore[no-untyped-call]
    assert pairs_in(tmp_path / "copy") == expected


def test_after_a_restored_start_its_checkpoint_stays_whole(path: Path, tmp_path: Path) -> None:
    with running(StateMachine, path) as machine:
        Applier(machine).apply(*[put(b"%d" % i, b"kept" * 100) for i in range(300)])
    for number in range(3):  # each time the process dies without a checkpoint of its own
        copy = tmp_path / f"copy-{number}"
        with running(StateMachine, path) as machine:
            applier = Applier(machine)
            assert len(applier.pairs()) == 300
            churn(applier, 20)
            shutil.copytree(path, copy)
        path = copy
    assert len(pairs_in(path)) == 300


def test_pages_are_used_again_after_the_next_checkpoints(path: Path) -> None:
    with running(StateMachine, path) as machine:
        applier = Applier(machine)
        sizes = []
        for _ in range(6):
            churn(applier, 10)
            machine.environment.checkpoint()
            sizes.append((path / "data.mdb").stat().st_size)
        assert sizes[-1] <= sizes[1] * 1.5


def newer_slot(content: bytes) -> int:
    """Return the number of the slot that was written last."""
    return max((0, 1), key=lambda slot: content[slot * BLOCK_BYTES + 8 :][TRANSACTION][::-1])


def flip(checkpoint: Path, *blocks: int) -> None:
    """Flip a bit of the record in each of these blocks."""
    content = bytearray(checkpoint.read_bytes())
    for block in blocks:
        content[block * BLOCK_BYTES + 100] ^= 1
    checkpoint.write_bytes(content)


@pytest.fixture
def killed(path: Path) -> Path:
    """Return the directory of a node that was killed after two checkpoints, and wrote meanwhile."""
    with running(StateMachine, path) as machine:
        applier = Applier(machine)
        for value in (b"older", b"newer"):
            applier.apply(put(b"key", value))
            machine.environment.checkpoint()
        churn(applier, 5)
        copy = path.with_name("killed")
        shutil.copytree(path, copy)
    return copy


@pytest.mark.parametrize("copies", [[0], [1]])
def test_one_rotten_copy_of_a_checkpoint_is_mended(
    killed: Path, copies: list[int], caplog: pytest.LogCaptureFixture
) -> None:
    whole = (killed / "checkpoint").read_bytes()
    slot = newer_slot(whole)
    flip(killed / "checkpoint", *[slot + 2 * copy for copy in copies])
    restore(killed)
    assert (killed / "checkpoint").read_bytes() == whole
    assert "mended" in caplog.text
    assert pairs_in(killed) == {b"key": b"newer"}


@pytest.mark.parametrize("newer", [False, True])
def test_a_slot_without_a_whole_copy_never_makes_the_other_one_count(
    killed: Path, newer: bool
) -> None:
    """The pages of the older state are used again already, and which one is older can't be told."""
    slot = newer_slot((killed / "checkpoint").read_bytes())
    if not newer:
        slot = 1 - slot
    before = (killed / "data.mdb").read_bytes()
    flip(killed / "checkpoint", slot, slot + 2)
    with pytest.raises(StartError, match=f"both copies of slot {slot}"):
        restore(killed)
    assert (killed / "data.mdb").read_bytes() == before
    flip(killed / "checkpoint", slot, slot + 2)
    assert pairs_in(killed) == {b"key": b"newer"}


def as_earlier(checkpoint: Path) -> None:
    """Have the file as an earlier version leaves it: one record a slot."""
    os.truncate(checkpoint, 2 * BLOCK_BYTES)


def test_a_file_of_an_earlier_version_is_taken_and_written_anew(killed: Path) -> None:
    as_earlier(killed / "checkpoint")
    restore(killed)
    content = (killed / "checkpoint").read_bytes()
    records = [content[block * BLOCK_BYTES :][: 8 + 152] for block in range(4)]
    assert len(content) == 4 * BLOCK_BYTES
    assert records == records[:1] * 4
    assert pairs_in(killed) == {b"key": b"newer"}


def test_a_rotten_slot_of_an_earlier_version_is_refused(killed: Path) -> None:
    as_earlier(killed / "checkpoint")
    flip(killed / "checkpoint", newer_slot((killed / "checkpoint").read_bytes()))
    with pytest.raises(StartError, match="can't be told"):
        restore(killed)


def test_what_was_being_written_at_a_power_cut_counts_only_whole(
    killed: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """Each sector is the old one or the new one; both slots have a record in any case."""
    content = (killed / "checkpoint").read_bytes()
    slot = newer_slot(content)
    older = content[(1 - slot) * BLOCK_BYTES :][:BLOCK_BYTES]
    for kept in (slot, slot + 2):
        torn = bytearray(content)
        torn[kept * BLOCK_BYTES : (kept + 1) * BLOCK_BYTES] = older
        (killed / "checkpoint").write_bytes(torn)
        copy = killed.with_name(f"torn-{kept}")
        shutil.copytree(killed, copy)
        assert pairs_in(copy) == {b"key": b"newer"}
        assert (copy / "checkpoint").read_bytes() != bytes(torn)
    assert "damaged" not in caplog.text


def spoil_both(path: Path) -> None:
    (path / "checkpoint").write_bytes(bytes(4 * BLOCK_BYTES))


def cut_short(path: Path) -> None:
    os.truncate(path / "checkpoint", 10)


def remove(path: Path) -> None:
    (path / "checkpoint").unlink()


def put_older_data_beside_it(path: Path) -> None:
    shutil.copy(path.parent / "older.mdb", path / "data.mdb")


@pytest.mark.parametrize(
    ("spoil", "problem"),
    [
        (spoil_both, "it is damaged"),
        (cut_short, "it is damaged"),
        (remove, "checkpoint is missing"),
        (put_older_data_beside_it, "is older"),
    ],
)
def test_a_start_without_a_good_checkpoint_is_refused(
    path: Path, spoil: Callable[[Path], None], problem: str
) -> None:
    with running(StateMachine, path) as machine:
        applier = Applier(machine)
        applier.apply(put(b"key"))
        machine.environment.checkpoint()
        shutil.copy(path / "data.mdb", path.parent / "older.mdb")
        for number in range(3):
            applier.apply(put(b"%d" % number))
    spoil(path)
    with pytest.raises(StartError, match=problem) as caught:
        Environment(path, checkpointed=True)
    assert "from a copy" in caught.value.remedy


def test_an_older_checkpoint_beside_newer_data_is_refused_and_does_no_harm(path: Path) -> None:
    """As a copy of a running node has it, whose files were read one after the other."""
    with running(StateMachine, path) as machine:
        applier = Applier(machine)
        churn(applier, 1)
        machine.environment.checkpoint()
        older = (path / "checkpoint").read_bytes()
        churn(applier, 1)
        machine.environment.checkpoint()
        churn(applier, 1)
        expected = applier.pairs()
    newest = (path / "checkpoint").read_bytes()
    (path / "checkpoint").write_bytes(older)
    with pytest.raises(StartError, match="older than data") as caught:
        Environment(path, checkpointed=True)
    assert "from a copy" in caught.value.remedy
    (path / "checkpoint").write_bytes(newest)
    assert pairs_in(path) == expected


def test_data_of_before_a_restart_is_refused_beside_a_later_checkpoint(
    killed: Path, tmp_path: Path
) -> None:
    """It may have more transactions than the checkpoint: others, with the same numbers."""
    shutil.copy(killed / "data.mdb", tmp_path / "earlier.mdb")
    for number in range(3):
        with running(StateMachine, killed) as machine:
            Applier(machine).apply(put(b"%d" % number))
    shutil.copy(killed / "data.mdb", tmp_path / "later.mdb")
    shutil.copy(tmp_path / "earlier.mdb", killed / "data.mdb")
    with pytest.raises(StartError, match="is older"):
        restore(killed)
    shutil.copy(tmp_path / "later.mdb", killed / "data.mdb")
    assert len(pairs_in(killed)) == 4


@pytest.mark.parametrize("kills", range(1, 4))
def test_a_note_that_a_kill_left_out_is_made_up_for(killed: Path, kills: int) -> None:
    for number in range(kills):
        copy = killed.with_name(f"killed-{number}")
        with running(StateMachine, killed) as machine:
            Applier(machine).apply(put(b"%d" % number))
            place = checkpoint.note_offset
            before = (killed / "data.mdb").read_bytes()[place : place + checkpoint.note.size]
            machine.environment.checkpoint()
            shutil.copytree(killed, copy)
        with (copy / "data.mdb").open("r+b") as file:
            file.seek(place)
            file.write(before)
        killed = copy
    assert len(pairs_in(killed)) == 1 + kills


def test_data_without_a_checkpoint_is_as_it_was_left(path: Path) -> None:
    """As an earlier version leaves it, which has synced everything."""
    with running(StateMachine, path) as machine:
        Applier(machine).apply(put(b"key"))
        shutil.copytree(path, path.parent / "fresh")
    (path.parent / "fresh" / "checkpoint").unlink(missing_ok=True)
    assert pairs_in(path.parent / "fresh") == {b"key": b"value"}


def test_a_checkpoint_of_lost_data_is_forgotten(path: Path) -> None:
    with running(StateMachine, path) as machine:
        Applier(machine).apply(put(b"key"))
    (path / "data.mdb").unlink()
    environment = Environment(path, checkpointed=True)
    assert environment.entry_count == 0
    assert not (path / "checkpoint").exists()
    environment.close()


def test_a_start_syncs_the_checkpoint_before_it_builds_on_it(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A killed process may have written it without a sync, and the pages of the older one go."""
    with running(StateMachine, path) as machine:
        Applier(machine).apply(put(b"key"))
    calls = []

    def noted(name: str) -> Callable[..., object]:
        original = getattr(os, name)

        def call(descriptor: int, *arguments: object) -> object:
            calls.append((name, Path(os.readlink(f"/proc/self/fd/{descriptor}")).name))
            return original(descriptor, *arguments)

        return call

    for name in ("fdatasync", "pwrite"):
        monkeypatch.setattr(os, name, noted(name))
    restore(path)
    assert calls == [
        ("fdatasync", "checkpoint"),
        ("pwrite", "data.mdb"),
        ("pwrite", "data.mdb"),
        ("fdatasync", "data.mdb"),
    ]


@pytest.mark.parametrize("also_replaced", [False, True])
def test_without_its_file_no_checkpoint_is_made(path: Path, also_replaced: bool) -> None:
    with running(StateMachine, path) as machine:
        applier = Applier(machine)
        applier.apply(put(b"key"))
        machine.environment.checkpoint()
        file = path / "checkpoint"
        file.rename(path / "moved")
        if also_replaced:
            shutil.copy(path / "moved", file)
        applier.apply(put(b"later"))
        with pytest.raises(OSError, match=r"replaced|No such file"):
            machine.environment.checkpoint()
        (path / "moved").rename(file)


def test_the_file_is_as_documented(path: Path) -> None:
    with running(StateMachine, path) as machine:
        Applier(machine).apply(put(b"key"))
    content = (path / "checkpoint").read_bytes()
    assert len(content) == 4 * BLOCK_BYTES
    for block in range(4):
        _, size = struct.unpack_from("<II", content, block * BLOCK_BYTES)
        assert size == 152
        meta = content[block * BLOCK_BYTES + 8 :][:size]
        assert meta[16:20] == (0xBEEFC0DE).to_bytes(4, "little")  # LMDB's
        assert meta == content[block % 2 * BLOCK_BYTES + 8 :][:size]  # each slot twice
