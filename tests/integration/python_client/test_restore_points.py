"""Restores to a revision or a time, and under another name."""

import json
import random
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from regatta_client import BackupListener, Client, InvalidArgument, Table
from regatta_client.blocking import restore
from regatta_client.records import Marker, markers_in
from regatta_client.times import EPOCH, MILLISECOND
from testing.waiting import wait_until
from tests.integration.replication.clusters import write_anything

ONE_WAY = True
COPY = "copy"
HOUR_S = 3600


class Notes(BackupListener):
    """Records the notes and the chosen revisions."""

    def __init__(self) -> None:
        self.notes: list[str] = []
        self.revisions: dict[str, int] = {}

    def note(self, text: str) -> None:
        self.notes.append(text)

    def stops_at(self, table: str, revision: int) -> None:
        self.revisions[table] = revision


class Backup:
    """The backup directory of one table, which it restores under another name."""

    def __init__(self, db: Client, table: Table, directory: Path) -> None:
        self.db, self.name, self.directory = db, table.name.decode(), directory

    def take(self) -> int:
        """Take a full backup or add to it, and return its revision."""
        exists = (self.directory / "manifest.json").exists()
        return self.db.backup(self.directory, tables=[self.name], incremental=exists)[0].revision

    def restore(self, to: int | datetime | None, **options: Any) -> Table:
        self.db.restore(self.directory, to=to, as_name=COPY, **options)
        return self.db.table(COPY)

    def entry(self) -> dict[str, Any]:
        (found,) = json.loads((self.directory / "manifest.json").read_text())["tables"]
        return dict(found)

    def markers(self) -> list[Marker]:
        files = [self.directory / one["file_name"] for one in self.entry()["changes"]]
        return [marker for path in files for marker in markers_in(path)]

    def wait_for_later_time(self, time_ms: int) -> None:
        """Add to the backup until it covers a time after *time_ms*."""
        wait_until(lambda: self.take() and self.entry()["taken_ms"] > time_ms, "a later backup")


@pytest.fixture
def backup(db: Client, table: Table, tmp_path: Path) -> Iterator[Backup]:
    yield Backup(db, table, tmp_path)
    if db.table(COPY).name.decode() in {one.name for one in db.tables.list()}:
        db.tables.delete(COPY)


def at(time_ms: int) -> datetime:
    return EPOCH + time_ms * MILLISECOND


def values(table: Table) -> dict[bytes, bytes]:
    return dict(table.items())


@pytest.mark.long
@pytest.mark.parametrize("seed", [1, 2])
def test_every_revision_of_a_chain_can_be_restored(backup: Backup, table: Table, seed: int) -> None:
    def state(table: Table) -> dict[bytes, tuple[bytes, bool]]:
        return {pair.key: (pair.value, bool(pair.deadline_ms)) for pair in table.scan()}

    draw, states = random.Random(seed), {backup.take(): state(table)}
    for _ in range(3):
        for _ in range(10):
            write_anything(table, draw)
            states[table.history_status().revision] = state(table)
        backup.take()
    for revision, expected in states.items():
        assert state(backup.restore(revision)) == expected, revision
    assert state(table) == states[max(states)]


def test_restore_to_time_stops_before_first_later_change(backup: Backup, table: Table) -> None:
    backup.take()
    backup.wait_for_later_time(backup.entry()["taken_ms"])
    before = values(table)
    right = table.put("price", "right").revision
    backup.take()
    (marker,) = backup.markers()
    assert marker.revision == right
    backup.wait_for_later_time(marker.written_ms)
    table.put("price", "wrong")
    backup.take()
    wrong_ms, notes = backup.markers()[-1].written_ms, Notes()
    assert values(backup.restore(at(marker.written_ms - 1))) == before
    assert backup.restore(at(wrong_ms - 1), listener=notes)["price"] == b"right"
    assert (notes.revisions, notes.notes) == ({COPY: right}, [])
    local = at(wrong_ms).astimezone().replace(tzinfo=None)
    assert backup.restore(local)["price"] == b"wrong"


def test_point_outside_the_backup_changes_nothing(db: Client, backup: Backup, table: Table) -> None:
    first = backup.take()
    with pytest.raises(ValueError, match=f"covers only revision {first}$"):
        db.restore(backup.directory, to=first + 1)
    table.put("key", "1")
    last = backup.take()
    table.put("key", "2")
    for revision in (0, first - 1, last + 1):
        with pytest.raises(ValueError, match=f"{revision}: .* only revisions {first} to {last}$"):
            db.restore(backup.directory, to=revision)
    for hours in (-1, 1):
        with pytest.raises(ValueError, match=r"covers only \d{4}-.* to \d{4}-"):
            db.restore(backup.directory, to=datetime.now(UTC) + timedelta(hours=hours))
    with pytest.raises(TypeError, match="to must be a revision"):
        db.restore(backup.directory, to="14:02")
    assert table["key"] == b"2"


@pytest.mark.long
def test_several_tables_are_restored_to_a_time_or_not_at_all(
    db: Client, table: Table, tmp_path: Path
) -> None:
    names, late = [table.name.decode(), "~other"], "~~late"
    other = db.table("~other")
    other.put("key", "right")
    db.backup(tmp_path, tables=names)
    time = at(max(manifest_table["taken_ms"] for manifest_table in manifest_tables(tmp_path)))
    wait_until(lambda: datetime.now(UTC) > time + timedelta(milliseconds=50), "a later time")
    for name in (*names, late):
        db.table(name).put("key", "wrong")
    db.backup(tmp_path, tables=[*names, late], incremental=True)
    with pytest.raises(ValueError, match=f"{late}: cannot restore to"):
        db.restore(tmp_path, to=time)
    with pytest.raises(ValueError, match="a revision belongs to one table, not 3"):
        db.restore(tmp_path, to=other.revision)
    with pytest.raises(ValueError, match="as_name applies to one table, not 2"):
        db.restore(tmp_path, tables=names, as_name=COPY)
    assert table["key"] == other["key"] == b"wrong"
    db.restore(tmp_path, tables=names, to=time)
    assert (table.get("key"), other["key"]) == (None, b"right")
    db.tables.delete("~other")
    db.tables.delete(late)


def test_rollback_undoes_a_restore(db: Client, backup: Backup, table: Table) -> None:
    backup.take()
    early = table.put("key", "1").revision
    last = table.put("key", "2").revision
    backup.take()
    db.restore(backup.directory, to=early)
    assert table["key"] == b"1"
    table.rollback(last)
    assert table["key"] == b"2"


@pytest.mark.long
def test_backup_follows_a_large_delete_and_its_rollback(backup: Backup, table: Table) -> None:
    backup.take()
    with table.batch() as batch:
        for number in range(11_000):
            batch.put(f"many/{number}", "")
    filled, before = table.history_status().revision, values(table)
    table.delete_range(prefix="many/")
    backup.take()
    assert values(backup.restore(filled)) == before
    assert table.rollback(filled).is_staged
    backup.take()
    assert backup.entry()["changes"] == []  # the log does not have the changes of the switch
    assert values(backup.restore(None)) == before


def manifest_tables(directory: Path) -> list[dict[str, Any]]:
    return list(json.loads((directory / "manifest.json").read_text())["tables"])


@pytest.mark.long
def test_keys_keep_the_ttl_that_they_had_at_the_point(backup: Backup, table: Table) -> None:
    backup.take()
    written = table.put("lease", "", ttl_s=HOUR_S).revision
    table.touch("lease", 5 * HOUR_S)
    renewed = table.history_status().revision
    table.put("brief", "", ttl_s=3)
    wait_until(lambda: not table.exists("brief"), "the expiry")
    backup.take()
    _, renewal, _, expiry = backup.markers()
    assert renewal.revision == renewed
    assert expiry.written_ms > renewal.written_ms > 0
    for to, hours in ((written, 1), (renewed, 5), (at(renewal.written_ms), 5)):
        began_ms = (datetime.now(UTC) - EPOCH) // MILLISECOND
        lease = backup.restore(to).get("lease")
        # The backup was taken 3 s later, so counting from its time would leave less.
        assert -2000 < lease.deadline_ms - began_ms - hours * HOUR_S * 1000 < HOUR_S * 1000
    assert not backup.restore(at(expiry.written_ms)).exists("brief")


@pytest.mark.long
def test_interrupted_restore_resumes_only_for_the_same_point(
    backup: Backup, table: Table, monkeypatch: pytest.MonkeyPatch
) -> None:
    backup.take()
    count = table.count()
    revisions = [table.put(f"{at:03}", random.randbytes(50_000)).revision for at in range(200)]
    backup.take()
    messages = restore.messages

    def interrupt(to: int) -> None:
        def first_half(*arguments: Any) -> Iterator[Any]:
            found = list(messages(*arguments))
            yield from found[: len(found) // 2]

        with monkeypatch.context() as patch:
            patch.setattr(restore, "messages", first_half)
            with pytest.raises(InvalidArgument, match=r"truncated|bytes of records"):
                backup.restore(to)

    interrupt(revisions[150])
    notes = Notes()
    assert backup.restore(revisions[150], listener=notes).count() == count + 151
    assert ["resuming after" in note for note in notes.notes] == [True]
    interrupt(revisions[150])
    notes = Notes()
    assert backup.restore(revisions[10], listener=notes).count() == count + 11
    assert notes.notes == []


@pytest.mark.long
def test_only_the_files_before_the_point_must_be_intact(backup: Backup, table: Table) -> None:
    backup.take()
    first = table.put("key", "1").revision
    table.put("key", "2")
    backup.take()
    last = table.put("key", "3").revision
    table.put("key", "4")
    backup.take()
    (backup.directory / backup.entry()["changes"][-1]["file_name"]).write_bytes(b"less")
    assert backup.restore(first)["key"] == b"1"
    with pytest.raises(ValueError, match="corrupted"):
        backup.restore(last)


@pytest.mark.long
def test_backup_of_older_version_gains_points(backup: Backup, table: Table) -> None:
    first = backup.take()
    entry = backup.entry()
    del entry["ends"], entry["is_followed"]
    (backup.directory / "manifest.json").write_text(json.dumps({"tables": [entry]}))
    with pytest.raises(ValueError, match="can only be restored whole"):
        backup.restore(first)
    before = values(table)
    assert values(backup.restore(None)) == before
    middle = table.put("key", "1").revision
    table.put("key", "2")
    backup.take()
    assert values(backup.restore(first)) == before
    assert backup.restore(middle)["key"] == b"1"
