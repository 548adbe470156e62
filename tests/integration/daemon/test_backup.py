"""Backup of tables during concurrent writes, and complete restore."""

import hashlib
import json
import os
import random
import resource
import signal
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import grpc
import pytest

from regatta.pb.maintenance_pb2 import (
    BackupRequest,
    ResetRequest,
    ResetResponse,
    RestoreInfo,
    RestoreMessage,
    RestoreResponse,
)
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.regatta_pb2 import (
    DeleteRangeRequest,
    DeleteTableRequest,
    DeleteTableResponse,
    PutRequest,
    RangeRequest,
)
from regatta.pb.replication_pb2 import SnapshotChunk
from regatta.tables.backups.snappy_frames import Unpacker
from testing.daemon import KV, Daemon, unary
from testing.nodes import cluster, hash_of, make_nodes, running
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.backup_commands import command, fill, run
from tests.integration.daemon.filling import FLAGS as SHORT_LOGS

pytestmark = pytest.mark.long
MIB = 1 << 20
SERVICE = "maintenance.v1.Maintenance"
Pairs = dict[bytes, bytes]


def pairs_of(node: Daemon, table: bytes) -> Pairs:
    with node.channel() as channel:
        request = RangeRequest(table=table, key=b"\0", range_end=b"\0", linearizable=True)
        pages = KV(channel).iterate_range(request, timeout=TIMEOUT_S)
        return {pair.key: pair.value for page in pages for pair in page.kvs}


def manifest(directory: Path) -> dict[str, Any]:
    found: dict[str, Any] = json.loads((directory / "manifest.json").read_text())
    return found


@contextmanager
def writing(node: Daemon, table: bytes, count: int) -> Iterator[list[tuple[int, bytes, bytes]]]:
    """Put and delete keys sequentially; yield the revision, key and value of each write."""
    done, writes = threading.Event(), []

    def write() -> None:
        chance = random.Random(1)
        with node.channel() as channel:
            stub = KV(channel)
            while not done.is_set():
                key = b"%06d" % chance.randrange(count)
                if chance.random() < 0.3:
                    gone = DeleteRangeRequest(table=table, key=key)
                    response, value = stub.delete_range(gone, timeout=TIMEOUT_S), b""
                else:
                    value = b"written %d" % len(writes)
                    put = PutRequest(table=table, key=key, value=value)
                    response = stub.put(put, timeout=TIMEOUT_S)
                writes.append((response.header.revision, key, value))

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield writes
    finally:
        done.set()
        thread.join()


def as_of(before: Pairs, writes: list[tuple[int, bytes, bytes]], index: int) -> Pairs:
    """Return the contents of a table after the writes up to revision *index*."""
    pairs = before.copy()
    for revision, key, value in writes:
        if revision <= index and value:
            pairs[key] = value
        elif revision <= index:
            pairs.pop(key, None)
    return pairs


@pytest.mark.parametrize("workers", [0, 2])
def test_restore_recovers_all_tables(stopped_daemon: Daemon, tmp_path: Path, workers: int) -> None:
    daemon = stopped_daemon
    daemon.flags = (f"--api.workers={workers}",)
    daemon.start()
    fill(daemon, b"orders", 300, 100)
    fill(daemon, b"b\xff", 3, 0)
    before, directory = hash_of(daemon), tmp_path / "backup"
    code, said = run("backup", daemon, directory)
    assert (code, said.splitlines()[-1]) == (0, "backed up 2 tables")
    listed = {table["name"]: table for table in manifest(directory)["tables"]}
    assert list(listed) == ["b\\xff", "orders"]
    content = (directory / listed["orders"]["file_name"]).read_bytes()
    assert listed["orders"]["file_name"] == "orders.bak"
    assert listed["orders"]["md5"] == hashlib.md5(content).hexdigest()
    fill(daemon, b"orders", 400, 10)
    with daemon.channel() as channel:
        delete = unary(channel, "regatta.v1.Tables", "Delete", DeleteTableResponse)
        delete(DeleteTableRequest(name="orders"), timeout=TIMEOUT_S)
    fill(daemon, b"b\xff", 1, 9)
    code, said = run("restore", daemon, directory)
    assert code == 0, said
    assert "orders: 300 keys, hash " in said
    assert hash_of(daemon) == before
    daemon.kill_9()
    daemon.start()
    assert hash_of(daemon) == before


def test_backup_is_consistent_at_one_index_during_writes(daemon: Daemon, tmp_path: Path) -> None:
    count = 1000
    fill(daemon, b"table", count, 20_000)
    before = pairs_of(daemon, b"table")
    with writing(daemon, b"table", count) as writes:
        code, said = run("backup", daemon, tmp_path / "backup")
        assert code == 0, said
        (table,) = manifest(tmp_path / "backup")["tables"]
        wait_until(lambda: writes[-1][0] > table["index"], "later writes")
        code, said = run("backup", daemon, tmp_path / "backup", "--incremental")
        assert code == 0, said
    (later,) = manifest(tmp_path / "backup")["tables"]
    assert any(revision <= table["index"] for revision, _, _ in writes)
    assert later["index"] > table["index"]
    assert len(later["changes"]) == 1
    expected = as_of(before, writes, later["index"])
    assert later["key_count"] == len(expected)
    code, said = run("restore", daemon, tmp_path / "backup")
    assert code == 0, said
    assert pairs_of(daemon, b"table") == expected
    later["changes"] = []
    later["key_count"] = table["key_count"]
    text = json.dumps({"tables": [later]})
    (tmp_path / "backup/manifest.json").write_text(text)
    code, said = run("restore", daemon, tmp_path / "backup")
    assert code == 0, said
    assert pairs_of(daemon, b"table") == as_of(before, writes, table["index"])


def test_restore_stops_at_a_revision_beside_the_original(daemon: Daemon, tmp_path: Path) -> None:
    directory = tmp_path / "backup"
    fill(daemon, b"orders", 3, 10)
    fill(daemon, b"users", 1, 10)
    assert run("backup", daemon, directory)[0] == 0
    first = manifest(directory)["tables"][0]["index"]
    before = pairs_of(daemon, b"orders")
    with writing(daemon, b"orders", 10) as writes:
        wait_until(lambda: len(writes) > 20, "writes")
    assert run("backup", daemon, directory, "--incremental")[0] == 0
    revision, last = writes[10][0], writes[-1][0]
    for flags, expected, words in (
        ([f"--to={revision}"], 2, "a revision belongs to one table, but the backup has 2"),
        (["--as=copy"], 2, "--as names one table, but the backup has 2"),
        (["--table=orders", "--as="], 2, "--as: the name is empty"),
        (["--table=orders", "--to=1"], 1, f"covers only revisions {first} to {last}"),
        (["--to=1h ago"], 1, "orders: cannot restore to 20"),
        (["--table=orders", "--as=copy", "--give-up"], 0, "copy: no restore is in progress"),
    ):
        code, said = run("restore", daemon, directory, *flags)
        assert (code, words in said) == (expected, True), said
    flags = ["--table=orders", f"--to={revision}", "--as=copy"]
    code, said = run("restore", daemon, directory, *flags)
    assert code == 0, said
    assert said.startswith("copy: ")
    assert f" as of revision {revision}, hash " in said
    assert pairs_of(daemon, b"copy") == as_of(before, writes, revision)
    assert pairs_of(daemon, b"orders") == as_of(before, writes, last)
    code, said = run("restore", daemon, directory, *flags, "--json")
    facts = json.loads(said.splitlines()[0])
    assert (facts["table"], facts["to_revision"]) == ("copy", revision)
    assert 10**13 < facts["index"] < 10**14


def loaded_by_upstream(path: Path) -> Pairs:
    """Load a file as Go Regatta does, which loses the record that crosses each 3 MiB boundary."""
    stream, records, pairs, batch, size = Unpacker(), b"", {}, {}, 0
    stream.add(path.read_bytes())
    while (found := stream.take()) is not None:
        records += found
    at = 0
    while at < len(records):
        (length,) = struct.unpack_from("<Q", records, at)
        command = Command.FromString(records[at + 8 : at + 8 + length])
        at += 8 + length
        assert command.type == Command.PUT
        if size + length < 3 * MIB:
            batch[command.kv.key], size = command.kv.value, size + length
            continue
        pairs.update(batch)
        batch, size = {}, 0
    return pairs | batch


def test_go_regatta_can_load_backup(daemon: Daemon, tmp_path: Path) -> None:
    fill(daemon, b"table", 500, 16_000)
    fill(daemon, b"large", 5, 2 * MIB)
    with writing(daemon, b"table", 500) as writes:
        before = pairs_of(daemon, b"table")
        code, said = run("backup", daemon, tmp_path / "backup", "--for-regatta")
        assert code == 0, said
    _, table = manifest(tmp_path / "backup")["tables"]
    found = loaded_by_upstream(tmp_path / "backup/table.bak")
    assert found == as_of(before, writes, table["index"])
    assert loaded_by_upstream(tmp_path / "backup/large.bak") == pairs_of(daemon, b"large")
    code, said = run("restore", daemon, tmp_path / "backup")
    assert code == 0, said
    assert pairs_of(daemon, b"table") == found


def position(node: Daemon, directory: Path) -> int:
    """Return the restore position of a backup that contains a single table."""
    (table,) = manifest(directory)["tables"]
    info = RestoreInfo(table=table["name"].encode(), asks=True)
    info.id = hashlib.md5(table["md5"].encode()).digest()
    with node.channel() as channel:
        call = channel.stream_unary(
            f"/{SERVICE}/Restore",
            request_serializer=RestoreMessage.SerializeToString,
            response_deserializer=RestoreResponse.FromString,
        )
        found: int = call(iter([RestoreMessage(info=info)]), timeout=TIMEOUT_S).position
        return found


def test_restore_to_cluster_resumes_after_interruptions(tmp_path: Path, daemon: Daemon) -> None:
    directory = tmp_path / "backup"
    fill(daemon, b"table", 2000, 20_000)
    assert run("backup", daemon, directory)[0] == 0
    with cluster(tmp_path, 3, *SHORT_LOGS) as nodes:
        fill(nodes[0], b"table", 10, 10)
        old = pairs_of(nodes[0], b"table")
        sending = subprocess.Popen(command("restore", nodes[0], directory))
        wait_until(lambda: position(nodes[0], directory) > 4 * MIB, "a partial restore")
        sending.kill()
        sending.wait()
        assert all(pairs_of(node, b"table") == old for node in nodes)
        sending = subprocess.Popen(
            command("restore", nodes[1], directory), stderr=subprocess.PIPE, text=True
        )
        wait_until(lambda: position(nodes[1], directory) > 16 * MIB, "further progress")
        nodes[2].kill_9()
        nodes[1].kill_9()
        time.sleep(0.5)
        for node in nodes[1:]:
            node.start()
        _, said = sending.communicate(timeout=TIMEOUT_S)
        assert sending.returncode == 0, said
        assert "resuming after" in said
        wait_until(lambda: {hash_of(node) for node in nodes} == {hash_of(daemon)}, "equal hashes")


def put_once_led(node: Daemon, key: bytes) -> None:
    """Put *key*; retry while the table has no leader, or one that has lost its majority."""

    def written() -> bool:
        try:
            put(PutRequest(table=b"table", key=key, value=b"1"), timeout=TIMEOUT_S)
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.UNAVAILABLE:
                raise
            return False
        return True

    with node.channel() as channel:
        put = KV(channel).put
        wait_until(written, "a leader")


IMPATIENT = """
import sys
from regatta.base import limits
limits.restore_idle_s_max = 1.0
from regatta.cli.main import main
sys.exit(main())
"""


class ImpatientDaemon(Daemon):
    """A node that quickly aborts a stalled restore."""

    def command(self) -> list[str]:
        """Return the command line."""
        return [sys.executable, "-c", IMPATIENT, *super().command()[3:]]


def test_stalled_restore_does_not_block_node_from_catching_up(
    tmp_path: Path, daemon: Daemon
) -> None:
    directory = tmp_path / "backup"
    fill(daemon, b"table", 1000, 20_000)
    assert run("backup", daemon, directory)[0] == 0
    nodes = make_nodes(tmp_path, 3, *SHORT_LOGS)
    for node in nodes:
        node.__class__ = ImpatientDaemon
    with running(nodes):
        fill(nodes[0], b"table", 10, 10)
        nodes[2].kill_9()
        fill(nodes[0], b"table", 1000, 1000)
        sending = subprocess.Popen(command("restore", nodes[0], directory))
        wait_until(lambda: position(nodes[0], directory) > 4 * MIB, "a partial restore")
        sending.kill()
        sending.wait()
        old = pairs_of(nodes[0], b"table")
        nodes[1].kill_9()
        # The majority now depends on a node that needs a snapshot transfer first.
        nodes[2].launch()
        put_once_led(nodes[0], b"new")
        nodes[2].wait_until_serving()
        assert pairs_of(nodes[2], b"table") == {**old, b"new": b"1"}
        assert position(nodes[0], directory) == 0
        nodes[1].start()
        wait_until(lambda: len({hash_of(node) for node in nodes}) == 1, "equal hashes")


def test_failed_backup_or_restore_leaves_no_partial_table(daemon: Daemon, tmp_path: Path) -> None:
    directory = tmp_path / "backup"
    fill(daemon, b"table", 600, 20_000)
    assert run("backup", daemon, directory)[0] == 0
    files, before = sorted(os.listdir(directory)), hash_of(daemon)

    usual = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (5 * MIB, usual[1]))  # the command inherits it
    try:
        code, said = run("backup", daemon, directory)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, usual)
    assert (code, said.count("\n")) == (1, 2), said
    assert "cannot write" in said
    assert sorted(os.listdir(directory)) == files
    fill(daemon, b"other", 1, 1)
    assert run("backup", daemon, directory, "--table=other")[0] == 0
    assert sorted(os.listdir(directory)) == sorted([*files, "other.bak"])
    assert run("restore", daemon, directory, "--table=table")[0] == 0
    with daemon.channel() as channel:
        delete = unary(channel, "regatta.v1.Tables", "Delete", DeleteTableResponse)
        delete(DeleteTableRequest(name="other"), timeout=TIMEOUT_S)
    assert run("backup", daemon, directory)[0] == 0
    assert len(os.listdir(directory)) == len(files)
    assert hash_of(daemon) == before
    (table,) = manifest(directory)["tables"]
    file = directory / table["file_name"]
    file.write_bytes(file.read_bytes()[:-9])
    code, said = run("restore", daemon, directory)
    assert code == 1
    assert f"table 'table' file '{file.name}' corrupted (checksum mismatch)" in said
    table["md5"] = hashlib.md5(file.read_bytes()).hexdigest()
    (directory / "manifest.json").write_text(json.dumps({"tables": [table]}))
    code, said = run("restore", daemon, directory)
    assert code == 1
    assert "table: the backup is damaged: it is truncated" in said
    assert hash_of(daemon) == before
    for word, flag, problem in (
        ("restore", "--table=none", (3, "has no table none")),
        ("backup", "--table=none", (3, "none: table not found")),
    ):
        code, said = run(word, daemon, directory, flag)
        assert (code, problem[1] in said) == (problem[0], True), said
    for word, *flags in (("restore",), ("restore", "--give-up"), ("backup", "--list")):
        code, said = run(word, daemon, tmp_path / "other", *flags)
        assert (code, "no backup in" in said) == (1, True), said


def test_backup_retries_after_node_restart(daemon: Daemon, tmp_path: Path) -> None:
    directory = tmp_path / "backup"
    fill(daemon, b"table", 2000, 20_000)
    before = hash_of(daemon)
    directory.mkdir()
    taking = subprocess.Popen(command("backup", daemon, directory), stderr=subprocess.PIPE)
    part = directory / "table.bak.part"
    wait_until(lambda: part.exists() and part.stat().st_size > MIB, "a partial backup")
    taking.send_signal(signal.SIGSTOP)  # a slow start must not use up its attempts
    daemon.kill_9()
    daemon.start()
    taking.send_signal(signal.SIGCONT)
    _, said = taking.communicate(timeout=TIMEOUT_S)
    assert taking.returncode == 0, said
    assert b"retrying" in said
    assert sorted(os.listdir(directory)) == ["manifest.json", "table.bak"]
    fill(daemon, b"table", 10, 1)
    assert run("restore", daemon, directory)[0] == 0
    assert hash_of(daemon) == before


def test_table_deleted_during_backup_is_not_reported_as_data_loss(daemon: Daemon) -> None:
    fill(daemon, b"table", 2000, 20_000)
    with daemon.channel() as channel:
        call = channel.unary_stream(
            f"/{SERVICE}/Backup",
            request_serializer=BackupRequest.SerializeToString,
            response_deserializer=SnapshotChunk.FromString,
        )
        chunks = call(BackupRequest(table=b"table"))
        next(chunks)
        delete = unary(channel, "regatta.v1.Tables", "Delete", DeleteTableResponse)
        delete(DeleteTableRequest(name="table"), timeout=TIMEOUT_S)
        with pytest.raises(grpc.RpcError) as caught:
            list(chunks)
    assert caught.value.code() is grpc.StatusCode.NOT_FOUND
    assert caught.value.details() == "the table was deleted during the backup"
    assert "DATA_LOSS" not in daemon.stderr


def test_maintenance_service_rejects_invalid_requests(daemon: Daemon) -> None:
    fill(daemon, b"table", 1, 1)
    with daemon.channel() as channel:
        reset = unary(channel, SERVICE, "Reset", ResetResponse)
        restore = channel.stream_unary(
            f"/{SERVICE}/Restore",
            request_serializer=RestoreMessage.SerializeToString,
            response_deserializer=RestoreResponse.FromString,
        )
        info = RestoreMessage(info=RestoreInfo(table=b"table"))
        chunk = RestoreMessage(chunk=SnapshotChunk(data=b"nonsense"))
        for call, request, code, text in [
            (reset, ResetRequest(), "INVALID_ARGUMENT", "table must be set"),
            (reset, ResetRequest(table=b"none"), "NOT_FOUND", "table not found"),
            (reset, ResetRequest(table=b"table"), "FAILED_PRECONDITION", "no other node to"),
            (restore, iter([]), "INVALID_ARGUMENT", "first message should contain info"),
            (restore, iter([chunk]), "INVALID_ARGUMENT", "first message should contain info"),
            (restore, iter([info, info]), "INVALID_ARGUMENT", "chunk expected"),
            (restore, iter([info, chunk]), "INVALID_ARGUMENT", "the backup is damaged"),
            (
                restore,
                iter([RestoreMessage(info=RestoreInfo())]),
                *("INVALID_ARGUMENT", "table must be set"),
            ),
            (
                restore,
                iter([RestoreMessage(info=RestoreInfo(table=b"table", id=b"1"))]),
                *("INVALID_ARGUMENT", "id must be 16 bytes"),
            ),
        ]:
            with pytest.raises(grpc.RpcError) as caught:
                call(request, timeout=TIMEOUT_S)
            assert caught.value.code().name == code
            assert text in caught.value.details()
    assert len(pairs_of(daemon, b"table")) == 1


def test_interrupted_backup_leaves_no_files(daemon: Daemon, tmp_path: Path) -> None:
    fill(daemon, b"table", 2000, 20_000)
    directory = tmp_path / "backup"
    directory.mkdir()
    # The test process may have been started with SIGINT ignored.
    heeding = ("env", "--default-signal=INT")
    taking = subprocess.Popen(
        [*heeding, *command("backup", daemon, directory)], stdout=subprocess.DEVNULL
    )
    part = directory / "table.bak.part"
    wait_until(part.exists, "a partial backup")
    taking.send_signal(signal.SIGINT)
    taking.wait(timeout=TIMEOUT_S)
    assert os.listdir(directory) == []
