"""Checkpoints: what a startup recovers of data that was committed without a sync."""

import os
import shutil
import struct
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest
from lmdb.verify import verify

from regatta.base.errors import StartError
from regatta.storage import StateMachine, checkpoint
from regatta.storage._env import Environment
from regatta.storage.checkpoint import restore
from tests.unit.storage.storage import Applier, delete, keep_no_history, put, running

BLOCK_BYTES = 4096
TRANSACTION = slice(144, 152)


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "data"


def pairs_in(path: Path) -> dict[bytes, bytes]:
    with running(StateMachine, path) as machine:
        return Applier(machine).pairs()


def churn(applier: Applier, rounds: int) -> None:
    """Repeatedly write and delete keys, so that transactions free and reuse pages."""
    for number in range(rounds):
        applier.apply(*[put(b"%d" % i, b"%d" % number * 100) for i in range(200)])
        applier.apply(delete(b"0", b"\0"))


def test_startup_recovers_exactly_the_newest_checkpoint(path: Path, tmp_path: Path) -> None:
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


def test_lock_file_is_only_replaced_if_it_is_still_in_use(path: Path, tmp_path: Path) -> None:
    with running(StateMachine, path) as machine:
        Applier(machine).apply(put(b"key"))
    (kept := tmp_path / "kept").hardlink_to(path / "lock.mdb")
    assert pairs_in(path) == {b"key": b"value"}
    assert kept.samefile(path / "lock.mdb")
    with closing(Environment(path, read_only=True)):
        assert pairs_in(path) == {b"key": b"value"}
    assert not kept.samefile(path / "lock.mdb")


def test_kept_lock_file_is_not_allocated_again(path: Path, monkeypatch) -> None:
    """A full XFS rejects that, although the file needs no more space."""
    assert pairs_in(path) == {}
    monkeypatch.delattr(os, "posix_fallocate")
    assert pairs_in(path) == {}


def test_checkpoint_pages_are_not_reused_before_next_checkpoint(path: Path, tmp_path: Path) -> None:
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


def test_checkpoint_stays_intact_after_recovery(path: Path, tmp_path: Path) -> None:
    with running(StateMachine, path) as machine:
        Applier(machine).apply(*[put(b"%d" % i, b"kept" * 100) for i in range(300)])
    for number in range(3):  # each time, the process dies before its first checkpoint
        copy = tmp_path / f"copy-{number}"
        with running(StateMachine, path) as machine:
            applier = Applier(machine)
            assert len(applier.pairs()) == 300
            churn(applier, 20)
            shutil.copytree(path, copy)
        path = copy
    assert len(pairs_in(path)) == 300


def test_pages_are_reused_after_later_checkpoints(path: Path) -> None:
    with running(StateMachine, path) as machine:
        keep_no_history(machine)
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
    """Return the directory of a node that was killed while writing after two checkpoints."""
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
def test_one_damaged_copy_of_checkpoint_is_repaired(
    killed: Path, copies: list[int], caplog: pytest.LogCaptureFixture
) -> None:
    whole = (killed / "checkpoint").read_bytes()
    slot = newer_slot(whole)
    flip(killed / "checkpoint", *[slot + 2 * copy for copy in copies])
    restore(killed)
    assert (killed / "checkpoint").read_bytes() == whole
    assert "repaired a damaged copy" in caplog.text
    assert pairs_in(killed) == {b"key": b"newer"}


@pytest.mark.parametrize("newer", [False, True])
def test_startup_never_falls_back_to_other_slot_if_both_copies_are_damaged(
    killed: Path, newer: bool
) -> None:
    """The older state's pages are already reused, and it is unknown which slot is older."""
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
    """Convert the file to the layout of earlier versions: one record per slot."""
    os.truncate(checkpoint, 2 * BLOCK_BYTES)


def test_checkpoint_file_of_earlier_version_is_converted(killed: Path) -> None:
    as_earlier(killed / "checkpoint")
    restore(killed)
    content = (killed / "checkpoint").read_bytes()
    records = [content[block * BLOCK_BYTES :][: 8 + 152] for block in range(4)]
    assert len(content) == 4 * BLOCK_BYTES
    assert records == records[:1] * 4
    assert pairs_in(killed) == {b"key": b"newer"}


def test_damaged_slot_of_earlier_version_is_rejected(killed: Path) -> None:
    as_earlier(killed / "checkpoint")
    flip(killed / "checkpoint", newer_slot((killed / "checkpoint").read_bytes()))
    with pytest.raises(StartError, match="cannot determine the state"):
        restore(killed)


def test_torn_checkpoint_write_is_recovered(killed: Path, caplog: pytest.LogCaptureFixture) -> None:
    """Each sector is either old or new, so both slots always have a valid record."""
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
        (spoil_both, "both copies of slot 0 are damaged"),
        (cut_short, "the file is damaged"),
        (remove, "checkpoint is missing"),
        (put_older_data_beside_it, "is older"),
    ],
)
def test_startup_fails_without_valid_checkpoint(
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
    assert "from the same backup" in caught.value.remedy


def test_stale_checkpoint_is_rejected_without_changing_data(path: Path) -> None:
    """This happens when the files of a running node are copied one after the other."""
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
    assert "from the same backup" in caught.value.remedy
    (path / "checkpoint").write_bytes(newest)
    assert pairs_in(path) == expected


def test_data_from_before_restart_is_rejected_with_later_checkpoint(
    killed: Path, tmp_path: Path
) -> None:
    """The data may have higher transaction ids than the checkpoint, from a different history."""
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
def test_startup_repairs_checkpoint_note_lost_in_kill(killed: Path, kills: int) -> None:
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


def test_data_without_checkpoint_is_opened_unchanged(path: Path) -> None:
    """Earlier versions synced every commit and wrote no checkpoint."""
    with running(StateMachine, path) as machine:
        Applier(machine).apply(put(b"key"))
        shutil.copytree(path, path.parent / "fresh")
    (path.parent / "fresh" / "checkpoint").unlink(missing_ok=True)
    assert pairs_in(path.parent / "fresh") == {b"key": b"value"}


def test_checkpoint_of_missing_data_file_is_removed(path: Path) -> None:
    with running(StateMachine, path) as machine:
        Applier(machine).apply(put(b"key"))
    (path / "data.mdb").unlink()
    environment = Environment(path, checkpointed=True)
    assert environment.entry_count == 0
    assert not (path / "checkpoint").exists()
    environment.close()


def test_startup_syncs_checkpoint_before_using_it(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A killed process may not have synced it, and the older checkpoint's pages will be reused."""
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
def test_checkpoint_fails_if_its_file_was_moved(path: Path, also_replaced: bool) -> None:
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


def test_checkpoint_file_has_documented_layout(path: Path) -> None:
    with running(StateMachine, path) as machine:
        Applier(machine).apply(put(b"key"))
    content = (path / "checkpoint").read_bytes()
    assert len(content) == 4 * BLOCK_BYTES
    for block in range(4):
        _, size = struct.unpack_from("<II", content, block * BLOCK_BYTES)
        assert size == 152
        meta = content[block * BLOCK_BYTES + 8 :][:size]
        assert meta[16:20] == (0xBEEFC0DE).to_bytes(4, "little")  # LMDB's magic number
        assert meta == content[block % 2 * BLOCK_BYTES + 8 :][:size]  # each slot is stored twice
