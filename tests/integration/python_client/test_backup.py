"""The client's backups and restores. daemon/test_backup.py tests the commands that use them."""

import asyncio
import json
import random
import re
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import ClassVar

import cramjam
import pytest

from regatta_client import (
    AsyncClient,
    BackupListener,
    Client,
    CopiedTable,
    NotFound,
    Table,
    Watcher,
)
from regatta_client.blocking import restore
from regatta_client.frames import place_of
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S, wait_until


class Notes(BackupListener):
    """Records all callbacks."""

    def __init__(self) -> None:
        self.sizes: list[tuple[str, int, int]] = []
        self.notes: list[str] = []
        self.tables: list[CopiedTable] = []

    def progress(self, table: str, done_bytes: int, all_bytes: int) -> None:
        self.sizes.append((table, done_bytes, all_bytes))

    def note(self, text: str) -> None:
        self.notes.append(text)

    def finished(self, table: CopiedTable) -> None:
        self.tables.append(table)


@pytest.fixture
def filled(table: Table) -> Iterator[Table]:
    """A table that does not fit into one message."""
    with table.batch() as batch:
        for number in range(5000):
            batch.put(f"{number:05}", f"{number * 7919:0300}")
    yield table
    table.delete_range(everything=True)


@pytest.mark.smoke
def test_table_is_restored_from_full_and_incremental_backup(
    db: Client, filled: Table, tmp_path: Path
) -> None:
    name, notes = filled.name.decode(), Notes()
    (whole,) = db.backup(tmp_path, tables=[name], listener=notes)
    assert whole == (name, filled.count(), filled.revision)
    assert notes.sizes[-1] == (name, (tmp_path / f"{name}.bak").stat().st_size, 0)
    filled.delete_range(prefix="0")
    before = db.hash(filled.name)
    (changed,) = db.backup(tmp_path, tables=[name], incremental=True, listener=notes)
    assert notes.tables == [whole, changed]
    assert notes.sizes[-1][1] < 1000
    filled.put("since", "")
    (restored,) = db.restore(tmp_path, listener=notes)
    assert notes.tables[-1] == restored
    assert restored.key_count == changed.key_count == filled.count()
    assert notes.sizes[-1][1] == notes.sizes[-1][2]
    assert db.hash(filled.name) == before
    # The restore has replaced the table's log, so an incremental backup is not possible.
    db.backup(tmp_path, tables=[name], incremental=True, listener=notes)
    assert [note.endswith("taking a full backup") for note in notes.notes] == [True]
    assert sorted(path.suffix for path in tmp_path.iterdir()) == [
        ".bak",
        ".bak",
        ".changes",
        ".json",
    ]


@pytest.mark.long
def test_old_listener_names_still_work(db: Client, filled: Table, tmp_path: Path) -> None:
    class Old(Watcher):
        """As in programs that were written for version 0.6."""

        tables: ClassVar[list[CopiedTable]] = []

        def finished(self, table: CopiedTable) -> None:
            self.tables.append(table)

    taken = db.backup(tmp_path, tables=[filled.name.decode()], watcher=Old())
    assert Old.tables == taken
    restored = db.restore(tmp_path, watcher=Old())
    assert Old.tables == taken + restored


@pytest.mark.long
def test_go_regatta_backup_can_be_restored(db: Client, filled: Table, tmp_path: Path) -> None:
    db.backup(tmp_path, tables=[filled.name.decode()])
    before, path = db.hash(filled.name), tmp_path / "manifest.json"
    (table,) = json.loads(path.read_text())["tables"]
    known = {name: table[name] for name in ("name", "file_name", "md5")}
    path.write_text(json.dumps({"started": "", "finished": "", "tables": [known]}))
    filled.put("since", "")
    db.restore(tmp_path)
    assert db.hash(filled.name) == before
    (again,) = db.backup(tmp_path, incremental=True, tables=[filled.name.decode()])
    assert again.key_count == filled.count()


@pytest.mark.long
def test_backup_and_restore_work_with_asyncio(node: Daemon, filled: Table, tmp_path: Path) -> None:
    rewritten = []

    async def run() -> None:
        address, ca = f"localhost:{node.port}", node.certificate.certificate_path
        async with AsyncClient(address, ca=ca, timeout_s=TIMEOUT_S) as db:
            before, name = await db.hash(filled.name), filled.name.decode()
            await db.backup(tmp_path, tables=[name], rewrite=rewritten.append)
            await db.table(name).delete_range(everything=True)
            assert await db.give_up_restore(tmp_path) == [name]
            await db.restore(tmp_path)
            assert await db.hash(filled.name) == before
            with pytest.raises(LookupError):
                await db.restore(tmp_path, tables=["none"])

    asyncio.run(run())
    assert rewritten == [tmp_path / f"{filled.name.decode()}.bak.part"]


@pytest.mark.long
def test_new_backup_replaces_old_one_only_on_success(
    db: Client, filled: Table, tmp_path: Path
) -> None:
    name = filled.name.decode()
    db.backup(tmp_path, tables=[name])
    old = {path.name for path in tmp_path.iterdir()}
    with pytest.raises(NotFound, match="none: table not found"):
        db.backup(tmp_path, tables=[name, "none"])
    assert {path.name for path in tmp_path.iterdir()} == old
    db.backup(tmp_path, tables=[name])
    (new,) = {path.name for path in tmp_path.iterdir()} - {"manifest.json"}
    assert new not in old


@pytest.mark.long
def test_tables_can_be_deleted_and_recreated_during_backup(db: Client, tmp_path: Path) -> None:
    large, small = db.table("large"), db.table("small")
    small.put("key", "value")
    with large.batch() as batch:
        for number in range(2000):
            batch.put(str(number), bytes(20_000))

    class Deleting(Notes):
        def progress(self, table: str, done_bytes: int, all_bytes: int) -> None:
            if not self.sizes:
                db.tables.delete("small")
                db.tables.delete("large")
                large.put("new", "value")
            super().progress(table, done_bytes, all_bytes)

    notes = Deleting()
    taken = {table.name: table.key_count for table in db.backup(tmp_path, listener=notes)}
    assert taken["large"] == 1
    assert "small" not in taken
    assert notes.notes == [
        "large: the table was deleted during the backup; retrying",
        "small was deleted during the backup, and is skipped",
    ]


@pytest.mark.long
def test_damaged_backup_changes_nothing(db: Client, filled: Table, tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="no backup in"):
        db.restore(tmp_path)
    db.backup(tmp_path, tables=[filled.name.decode()])
    (path,) = tmp_path.glob("*.bak")
    content = bytearray(path.read_bytes())
    content[-1] ^= 1
    path.write_bytes(content)
    filled.put("since", "")
    with pytest.raises(ValueError, match="corrupted"):
        db.restore(tmp_path)
    with pytest.raises(LookupError, match="has no table none"):
        db.restore(tmp_path, tables=["none"])
    assert "since" in filled
    manifest = tmp_path / "manifest.json"
    for damaged in ("[" * 100_000, re.sub(r'"index": \d+', '"index": "x"', manifest.read_text())):
        manifest.write_text(damaged)
        with pytest.raises(ValueError, match="invalid manifest"):
            db.backup(tmp_path, incremental=True)


@pytest.mark.long
def test_restore_retry_period_starts_at_interruption(
    db: Client, node: Daemon, table: Table, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = SimpleNamespace(monotonic=time.monotonic, sleep=time.sleep)
    monkeypatch.setattr(restore, "clock", clock)
    with table.batch() as batch:
        for number in range(500):
            batch.put(str(number), random.randbytes(20_000))
    before = db.hash(table.name)
    db.backup(tmp_path, tables=[table.name.decode()])

    class Breaking(Notes):
        def progress(self, table: str, done_bytes: int, all_bytes: int) -> None:
            if not self.sizes:
                clock.monotonic = lambda: time.monotonic() + restore.patience_s + 1
                node.kill_9()
                node.start()
            super().progress(table, done_bytes, all_bytes)

    notes = Breaking()
    db.restore(tmp_path, listener=notes)
    assert notes.notes[0].endswith("retrying")
    assert db.hash(table.name) == before


def test_restore_resumes_at_frame_containing_position(tmp_path: Path) -> None:
    files = [tmp_path / "1", tmp_path / "2"]
    for path in files:
        path.write_bytes(cramjam.snappy.compress(bytes(150_000)))
    first = len(b"\xff\x06\x00\x00sNaPpY")
    assert place_of(files, 0) == (0, first, 0)
    assert place_of(files, 65_535) == (0, first, 0)
    number, begin, reached = place_of(files, 140_000)
    assert (number, reached) == (0, 2 * 65_536)
    assert begin > first
    assert place_of(files, 150_000) == (1, first, 150_000)
    assert place_of(files, 300_000) == (2, 0, 300_000)


@pytest.mark.long
def test_concurrent_backup_to_same_directory_is_rejected(
    db: Client, filled: Table, tmp_path: Path
) -> None:
    name = filled.name.decode()

    class Second(BackupListener):
        """Starts a second backup during the first."""

        def finished(self, table: CopiedTable) -> None:
            with pytest.raises(ValueError, match=f"another backup is being written to {tmp_path}"):
                db.backup(tmp_path, tables=[name])

    db.backup(tmp_path, tables=[name], listener=Second())
    db.restore(tmp_path)
    db.backup(tmp_path, tables=[name])  # no other backup is running now
    assert {path.name for path in tmp_path.iterdir()} == {"manifest.json", f"{name}.1.bak"}


@pytest.mark.long
@pytest.mark.parametrize("harm", [Path.unlink, lambda path: path.write_bytes(b"less")])
def test_incremental_backup_replaces_missing_or_damaged_files(
    db: Client, filled: Table, tmp_path: Path, harm: Callable[[Path], object]
) -> None:
    name, notes = filled.name.decode(), Notes()
    db.backup(tmp_path, tables=[name])
    harm(tmp_path / f"{name}.bak")
    filled.put("since", "")
    db.backup(tmp_path, tables=[name], incremental=True, listener=notes)
    assert [note.endswith(": taking a full backup") for note in notes.notes] == [True]
    before = db.hash(filled.name)
    db.restore(tmp_path)
    assert db.hash(filled.name) == before


@pytest.mark.long
def test_restored_key_keeps_its_remaining_ttl(db: Client, table: Table, tmp_path: Path) -> None:
    name = table.name.decode()
    table.put("stays", "")
    table.put("ends", "1", ttl_s=10)
    db.backup(tmp_path, tables=[name])
    time.sleep(1)
    (again,) = db.backup(tmp_path, tables=[name], incremental=True)
    assert again.key_count == 5
    wait_until(lambda: not table.exists("ends"))
    time.sleep(1)
    db.restore(tmp_path)
    pair = table.get("ends")
    assert pair is not None
    assert 0 < pair.deadline_ms - time.time() * 1000 < 9900
    wait_until(lambda: not table.exists("ends"))
    assert list(table.keys()) == [b"a", b"ab", b"b", b"stays"]
