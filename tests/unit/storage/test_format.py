"""Stored and logged bytes don't change without a new format number."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta.base.errors import StartError
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import ReadSnapshot
from regatta.storage._env import Environment
from regatta.storage.opening import format_version, open_stores
from regatta.tables.history.revisions import RevisionMap
from tests.unit.storage import golden
from tests.unit.storage.storage import GROUP

ADVICE = (
    "what is stored or logged has changed: raise format_version in regatta/storage/opening.py, "
    "migrate the previous format, and run `python -m tests.unit.storage.golden`"
)


def lines(kind: str) -> list[str]:
    return [line for line in golden.PATH.read_text().splitlines() if line.startswith(kind)]


def types_in(command: Command) -> Iterator[int]:
    yield command.type
    for inner in command.sequence:
        yield from types_in(inner)


@pytest.mark.long
def test_stored_bytes_match_golden_file() -> None:
    assert golden.PATH.exists(), ADVICE
    assert golden.description() == lines(""), ADVICE


def test_golden_file_has_every_command_type() -> None:
    commands = [Command.FromString(bytes.fromhex(one.split()[-1])) for one in lines("command")]
    found = {kind for command in commands for kind in types_in(command)}
    assert found == set(Command.CommandType.values())


def test_golden_file_has_every_kind_of_record() -> None:
    # The x records only exist until their table's keys are deleted.
    letters = {bytes.fromhex(line.split()[2][:2]) for line in lines("record data/meta")}
    assert letters == {letter.encode() for letter in "cdeghimnoprtv"}
    assert lines(f"record data/meta {b'm'.hex()}00"), "the progress of a staged rollback"
    assert lines("record data/history 00"), "tombstones"
    flags = {bytes.fromhex(line.split()[3])[4] for line in lines("record data/history 80")}
    assert flags == {0, 1, 3, 4}, "undo records of writes, deletes, expiry and added TTLs"


def formats_in(*paths: Path) -> list[int]:
    found = []
    for path in paths:
        environment = Environment(path, checkpointed=True)
        found.append(int.from_bytes(environment.read_meta(b"format"), "little"))
        environment.close()
    return found


def directories(tmp_path: Path, log_format: int, data_format: int) -> tuple[Path, Path]:
    paths = tmp_path / "log", tmp_path / "data"
    stores = open_stores(*paths)
    stores.log.write_meta({b"format": log_format.to_bytes(4, "little")})
    stores.data.write_meta({b"format": data_format.to_bytes(4, "little")})
    stores.close()
    return paths


def test_rejecting_newer_format_changes_neither_directory(tmp_path: Path) -> None:
    paths = directories(tmp_path, 6, format_version + 1)
    with pytest.raises(StartError, match="written by a newer version"):
        open_stores(*paths)
    assert formats_in(*paths) == [6, format_version + 1]


@pytest.mark.parametrize("version", [7, 8])
def test_records_of_older_format_are_read_after_the_upgrade(tmp_path: Path, version: int) -> None:
    stored = golden.PATH.with_name(f"{version}.txt").read_text().splitlines()
    fields = [line.split(" ")[2:] for line in stored if line.startswith("record data/meta")]
    records = {bytes.fromhex(key[:-1]): bytes.fromhex(value) for key, value in fields}
    paths = directories(tmp_path, version, version)
    environment = Environment(paths[1], checkpointed=True)
    environment.write_meta(records)
    environment.close()
    stores = open_stores(*paths)
    with ReadSnapshot(stores.data) as snapshot:
        tables = [table for table in snapshot.groups() if table.name]
        staged = snapshot.restoring(GROUP + 1)  # in format 7, its record lacks the revision floor
    stores.close()
    assert {table.name for table in tables} == {b"own", b"topic", b"followed", b"promoted"}
    for table in tables:
        assert table.era.floor == table.era.changed == RevisionMap(table).newest
        assert table.era.floor_ms > golden.NOW_MS
    assert (staged.id, staged.key_count) == (golden.ID, 1)
    assert formats_in(*paths) == [format_version] * 2
