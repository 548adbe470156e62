"""The client's choice of where a restore stops, and the stream that it sends, in made-up chains."""

import random
from datetime import datetime
from pathlib import Path

import pytest

from regatta.base.errors import InvalidArgument
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.tables.backups import snappy_frames
from regatta.tables.backups.backup_stream import RecordReader
from regatta_client import BackupListener
from regatta_client.backup_files import File, FileEnd, SavedTable, md5_of
from regatta_client.restore_points import RestorePoint, points_for
from regatta_client.restore_stream import id_of, messages
from regatta_client.times import EPOCH, MILLISECOND

START_MS = 1_800_000_000_000
Write = tuple[int, int | None]  # revision and time; None if an older node accepted it


class Chain:
    """A backup in which each write puts its revision as a key. It begins at revision 10."""

    def __init__(self, directory: Path, value_bytes: int = 1, *, is_followed: bool = False) -> None:
        self._directory, self._value_bytes, self._is_followed = directory, value_bytes, is_followed
        self._files: list[File] = []
        self._ends: list[FileEnd] = []
        self._key_count = 0
        self.add([(10, None)], 10, 100, has_markers=False)

    def add(self, writes: list[Write], end: int, end_ms: int, *, has_markers: bool = True) -> None:
        records = b""
        for revision, time_ms in writes:
            written_ms = 0 if time_ms is None else START_MS + time_ms
            if has_markers:
                records += record(type=Command.DUMMY, leader_index=revision, written_ms=written_ms)
            value = random.Random(revision).randbytes(self._value_bytes // 2) * 2
            records += record(table=b"table", kv=KeyValue(key=b"%d" % revision, value=value))
        path = self._directory / f"file-{len(self._files)}"
        frames = snappy_frames.pack(records, 1 << 20)
        path.write_bytes(snappy_frames.stream_identifier + b"".join(frames))
        self._key_count += len(writes)
        self._files.append(File(path.name, md5_of(path)))
        self._ends.append(FileEnd(path.name, end, START_MS + end_ms, self._key_count, has_markers))

    def point(self, to: int | datetime) -> RestorePoint:
        first, *changes = self._files
        table = SavedTable(
            *("table", first.file_name, first.md5),
            changes=changes,
            ends=self._ends,
            is_followed=self._is_followed,
        )
        return points_for(self._directory, [table], to)[0]

    def restored(self, to: int | datetime, position: int = 0) -> list[tuple[int, int]]:
        """Return the keys that a node reads from *position* on, each with the position after it."""
        first, *chunks = messages(self._directory, "", self.point(to), position, BackupListener())
        reader, found = RecordReader(first.info.position, position), []
        for message in chunks:
            reader.add(message.chunk.data)
            while steps := reader.take():
                for step in steps:
                    found += [
                        (int(kv.key), step.next) for kv in Command.FromString(step.command).batch
                    ]
        reader.check_end(first.info.end if first.info.HasField("end") else None)
        return found

    def keys(self, to: int | datetime, position: int = 0) -> list[int]:
        return [key for key, _ in self.restored(to, position)]


def record(**fields: object) -> bytes:
    encoded = Command(**fields).SerializeToString()
    return len(encoded).to_bytes(8, "little") + encoded


def at(time_ms: int) -> datetime:
    return EPOCH + (START_MS + time_ms) * MILLISECOND


def test_revision_selects_the_changes_up_to_it(tmp_path: Path) -> None:
    chain = Chain(tmp_path)
    chain.add([(12, 110), (13, 120)], 15, 200)
    chain.add([], 16, 300)
    chain.add([(17, 310), (19, 320)], 19, 400)
    for revision in range(10, 20):
        assert chain.keys(revision) == [one for one in (10, 12, 13, 17, 19) if one <= revision]
    counts = [chain.point(revision).key_count for revision in range(10, 20)]
    assert counts == [1, 1, None, 3, 3, 3, 3, None, None, 5]
    times = [chain.point(revision).time_ms - START_MS for revision in (10, 12, 14, 18)]
    assert times == [100, 110, 120, 310]
    assert id_of(chain.point(17)) == id_of(chain.point(18)) != id_of(chain.point(19))


@pytest.mark.parametrize("has_later_write", [True, False])
@pytest.mark.parametrize("file_count", [1, 2])
def test_revision_that_a_promotion_has_skipped_is_rejected(
    tmp_path: Path, file_count: int, has_later_write: bool
) -> None:
    chain, promoted = Chain(tmp_path, is_followed=True), 10**13
    writes = [(12, 110)]
    if file_count == 2:
        chain.add([writes.pop()], 12, 150)
    chain.add(writes + [(promoted + 2, 160)] * has_later_write, promoted + 3, 200)
    for lost in 13, 1_000_000:
        with pytest.raises(ValueError, match=r"was skipped by .* restore to revision 12 "):
            chain.point(lost)
    assert chain.keys(11) == [10]
    assert chain.keys(12) == chain.keys(promoted) == [10, 12]


def test_time_selects_no_change_after_a_later_one(tmp_path: Path) -> None:
    chain = Chain(tmp_path)
    chain.add([(11, 110), (12, 130), (13, 120)], 13, 200)
    assert chain.keys(at(100)) == chain.keys(at(109)) == [10]
    assert chain.keys(at(110)) == chain.keys(at(125)) == [10, 11]
    assert chain.keys(at(130)) == chain.keys(at(200)) == [10, 11, 12, 13]
    assert (chain.point(at(125)).revision, chain.point(at(125)).time_ms) == (11, START_MS + 125)
    for time_ms in (99, 201):
        with pytest.raises(ValueError, match=r"covers only .*\.100\S+ to .*\.200"):
            chain.point(at(time_ms))


def test_time_next_to_a_write_without_time_is_rejected(tmp_path: Path) -> None:
    chain = Chain(tmp_path)
    chain.add([(11, 110), (12, None), (13, 150), (14, None)], 14, 200)
    for time_ms, revision in ((110, 11), (149, 11), (150, 13), (199, 13)):
        with pytest.raises(ValueError, match=f"the changes after revision {revision} have no time"):
            chain.point(at(time_ms))
    assert chain.keys(at(109)) == [10]
    assert chain.keys(at(200)) == [10, 11, 12, 13, 14]
    assert chain.keys(12) == [10, 11, 12]


def test_changes_that_reached_a_follower_late_are_found(tmp_path: Path) -> None:
    chain = Chain(tmp_path, is_followed=True)
    chain.add([(11, 110)], 11, 200)
    chain.add([(12, 120), (13, 250)], 13, 300)
    for time_ms in (150, 200, 249):
        assert chain.keys(at(time_ms)) == [10, 11, 12]
        assert not chain.point(at(time_ms)).may_lag
    assert chain.point(at(260)).may_lag


def test_file_without_markers_has_no_points(tmp_path: Path) -> None:
    chain = Chain(tmp_path)
    chain.add([(11, 110), (12, 120)], 12, 200)
    chain.add([(13, 210), (14, 220)], 14, 300, has_markers=False)
    chain.add([(15, 310), (16, 320)], 16, 400)
    with pytest.raises(ValueError, match=r"covers only revisions 10 to 12, 14 to 16$"):
        chain.point(13)
    with pytest.raises(ValueError, match=r"covers only .*\.200\S+, .*\.300"):
        chain.point(at(250))
    assert chain.keys(15) == chain.keys(at(315)) == [10, 11, 12, 13, 14, 15]


def test_lead_of_later_files_is_kept(tmp_path: Path) -> None:
    chain = Chain(tmp_path)
    assert chain.point(10).revision_lead == 0
    chain.add([], (START_MS + 200) * 1000 + 77, 200)
    assert chain.point(10).revision_lead == 77


@pytest.mark.parametrize("value_bytes", [30_000, 65_486, 200_000])
@pytest.mark.quick_cases(1)
def test_cut_stream_resumes_at_every_position(tmp_path: Path, value_bytes: int) -> None:
    chain = Chain(tmp_path, value_bytes)
    chain.add([(revision, 110) for revision in range(11, 24)], 23, 200)
    for revision in (11, 12, 22):
        found = chain.restored(revision)
        assert [key for key, _ in found] == list(range(10, revision + 1))
        for position in {position for _, position in found}:
            assert chain.keys(revision, position) == [key for key, end in found if end > position]


def test_stream_that_ends_at_another_record_is_rejected() -> None:
    records = record(kv=KeyValue(key=b"key"))
    reader = RecordReader(0, 0)
    reader.add(b"".join(snappy_frames.pack(records, 1000)))
    reader.take()
    reader.check_end(len(records))
    with pytest.raises(InvalidArgument, match="should have 99 bytes of records, but has 15"):
        reader.check_end(99)
