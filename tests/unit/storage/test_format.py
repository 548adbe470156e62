"""Stored and logged bytes don't change without a new format number."""

import pickle
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta.base.errors import StartError
from regatta.pb.mvcc_pb2 import Command, StoredKeyValue
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from regatta.storage import ReadSnapshot, StateMachine
from regatta.storage._env import Environment
from regatta.storage.opening import format_version, open_stores
from regatta.storage.table_meta import KeySpaceState
from regatta.tables.history.revisions import newest_revision
from tests.unit.storage import golden, key_spaces
from tests.unit.storage.storage import GROUP, Applier, dump, running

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
    commands = [Command.FromString(bytes.fromhex(line.split()[-1])) for line in lines("command")]
    found = {kind for command in commands for kind in types_in(command)}
    assert found == set(Command.CommandType.values())


def test_golden_file_has_every_kind_of_record() -> None:
    # The x records only exist until their table's keys are deleted.
    letters = {bytes.fromhex(line.split()[2][:2]) for line in lines("record data/meta")}
    assert letters == {letter.encode() for letter in "bcdeghilmnoprtuvyz"}
    assert lines(f"record data/meta {b'm'.hex()}00"), "the progress of a staged rollback"
    assert lines("record data/history 00"), "tombstones"
    flags = {bytes.fromhex(line.split()[3])[4] for line in lines("record data/history 80")}
    assert lines("record data/data 80"), "the expiry index"
    assert lines("record data/data c0"), "the lease index"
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
        assert table.era.floor == table.era.changed == newest_revision(table)
        assert table.era.floor_ms > golden.NOW_MS
    assert (staged.id, staged.key_count) == (golden.ID, 1)
    assert formats_in(*paths) == [format_version] * 2


DATABASES = "data", "meta", "history"
LOAD = """
import lmdb, pickle, sys
environment = lmdb.open(sys.argv[1], max_dbs=3)
for name, records in pickle.load(sys.stdin.buffer).items():
    with environment.begin(environment.open_db(name.encode()), write=True) as transaction:
        transaction.cursor().putmulti(records.items())
"""


def load_golden_data(tmp_path: Path, version: int) -> dict[str, dict[bytes, bytes]]:
    """Create a node's directories with all data records of a golden file; return the records."""
    stored: dict[str, dict[bytes, bytes]] = {name: {} for name in DATABASES}
    for line in golden.PATH.with_name(f"{version}.txt").read_text().splitlines():
        if line.startswith("record data/"):
            _, place, key, value = line.split(" ")
            stored[place.removeprefix("data/")][bytes.fromhex(key[:-1])] = bytes.fromhex(value)
    stores = open_stores(tmp_path / "log", tmp_path / "unused")
    own = {b"format": version.to_bytes(4, "little"), b"node": stores.node_id}
    stores.log.write_meta(own)
    stores.close()
    stored["meta"].pop(b"checkpointed", None)  # the first start creates the checkpoint
    (tmp_path / "data").mkdir(mode=0o700)
    records = pickle.dumps(stored | {"meta": stored["meta"] | own})
    subprocess.run([sys.executable, "-c", LOAD, tmp_path / "data"], input=records, check=True)
    return stored


def test_directory_of_format_9_opens_with_all_its_records(tmp_path: Path) -> None:
    stored = load_golden_data(tmp_path, 9)
    stores = open_stores(tmp_path / "log", tmp_path / "data")
    with ReadSnapshot(stores.data) as snapshot:
        tables = {table.name: table for table in snapshot.groups() if table.name}
        for table in tables.values():
            pairs = key_spaces.stored_pairs(snapshot, table.table_id)
            prefix = table.table_id.to_bytes(8)
            assert table.meta.key_space == KeySpaceState()
            assert table.key_count == len(pairs)
            assert {prefix + pair.key: without_key(pair) for pair in pairs} == {
                key: StoredKeyValue.FromString(value[4:])
                for key, value in stored["data"].items()
                if key.startswith(prefix)
            }
        everything = RangeRequest(key=b"\0", range_end=b"\0")
        scan = snapshot.scan(tables[b"own"].table_id, everything, revision=8)
        scan.finish_page()
        earlier = RangeResponse.FromString(scan.take_page()[0]).kvs
    stores.close()
    assert set(tables) == {b"own", b"topic", b"followed", b"promoted", b"staged"}
    assert [pair.key for pair in earlier] == [b"counter", b"plain", b"short", b"window"]
    assert formats_in(tmp_path / "log", tmp_path / "data") == [format_version] * 2
    for name, records in zip(DATABASES, dump(tmp_path / "data", DATABASES), strict=True):
        assert stored[name].items() <= records.items()


def test_compressed_record_of_format_23_is_read(tmp_path: Path) -> None:
    load_golden_data(tmp_path, 23)
    stores = open_stores(tmp_path / "log", tmp_path / "data")
    with ReadSnapshot(stores.data) as snapshot:
        table = snapshot.find(b"etcd")
        pairs = {pair.key: pair.value for pair in key_spaces.stored_pairs(snapshot, table.table_id)}
    stores.close()
    assert pairs[b"long"] == golden.LONG_VALUE
    assert table.stored_bytes < table.byte_count


def without_key(pair: StoredKeyValue) -> StoredKeyValue:
    rest = StoredKeyValue.FromString(pair.SerializeToString())
    rest.ClearField("key")
    return rest


def test_table_of_format_9_can_get_a_key_space(tmp_path: Path) -> None:
    load_golden_data(tmp_path, 9)
    open_stores(tmp_path / "log", tmp_path / "data").close()
    with running(StateMachine, tmp_path / "data") as machine:
        applier = Applier(machine, b"own")
        before = applier.key_values()
        ((code, _, _),) = applier.apply(key_spaces.etcd_put(b"plain"))
        with ReadSnapshot(machine.environment) as snapshot:
            table = applier.state()
            plain, *others = key_spaces.stored_pairs(snapshot, table.table_id)
    assert code == 0
    assert table.meta.key_space == KeySpaceState(changed=table.local_revision)
    assert (plain.key, plain.create_revision, plain.version) == (b"plain", 1, 2)
    assert list(map(key_spaces.as_key_value, others)) == before[1:]
