"""Runs the storage threads, and inspects their output with independent code."""

import os
import pickle
import struct
import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TypeVar

from regatta.base.wire import checksum
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.raft import Entry
from regatta.storage import (
    META_GROUP,
    Checkpointer,
    RaftLog,
    ReadSnapshot,
    StateMachine,
    TableState,
)
from regatta.storage._check import PageCheck, damage_error
from regatta.storage._env import Environment
from testing.waiting import TIMEOUT_S, wait_until

# In a snapshot chunk: the index of an entry, the size of its command and that of its outcome.
ENTRY_HEAD = struct.Struct("<Q2I")
GROUP = 10001  # group id of the first table

W = TypeVar("W", RaftLog, StateMachine)


@contextmanager
def in_thread(part: RaftLog | StateMachine | Checkpointer) -> Iterator[None]:
    """Run *part* in its own thread, and stop it on exit."""
    thread = threading.Thread(target=part.run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        part.close()
        thread.join(TIMEOUT_S)
        assert not thread.is_alive()


@contextmanager
def checkpointing(machine: StateMachine) -> Iterator[Checkpointer]:
    """Run a checkpointer for *machine*; it writes a final checkpoint on exit."""
    descriptor = os.eventfd(0)
    checkpointer = Checkpointer(machine, descriptor)
    try:
        with in_thread(checkpointer):
            yield checkpointer
    finally:
        os.close(descriptor)


@contextmanager
def running(make: type[W], path: Path) -> Iterator[W]:
    """Run a storage thread on the environment in *path*, which is created if necessary."""
    path.mkdir(exist_ok=True)
    environment = Environment(path, checkpointed=True)
    if make is RaftLog:
        RaftLog(environment, -1).replay()
    descriptor = os.eventfd(0)
    writer = make(environment, descriptor)
    try:
        with in_thread(writer):
            yield writer
    finally:
        if writer.failure is None:
            writer.checkpoint()
        environment.close()
        os.close(descriptor)


def keep_no_history(machine: StateMachine) -> None:
    """Make a state machine free replaced values and emptied tables at once."""
    machine.limit_history(0)


def settle(writer: RaftLog | StateMachine) -> None:
    """Flush the writer, and wait until all queued items are written or it has failed."""
    writer.flush()
    wait_until(lambda: writer.done == writer.queued or writer.failure)


class Applier:
    """Drives a state machine: creates a table, and assigns log indexes to commands."""

    def __init__(self, machine: StateMachine, table: bytes = b"table") -> None:
        self.machine = machine
        self.table = table
        states = {state.group: state.applied_index for state in self.groups()}
        self.next_index = states.get(GROUP, 0) + 1
        if META_GROUP not in states:
            create = Command(kv=KeyValue(key=table)).SerializeToString()
            machine.apply(META_GROUP, [Entry(1, 1, data=create)])
            settle(machine)
            assert machine.take_results() == [(0, False, b"")]

    def groups(self) -> list[TableState]:
        return ReadSnapshot(self.machine.environment).groups()

    def state(self) -> TableState:
        found = ReadSnapshot(self.machine.environment).find(self.table)
        assert found is not None
        return found

    def queue(self, *commands: Command | bytes) -> None:
        """Queue commands without waiting."""
        for command in commands:
            payload = command if isinstance(command, bytes) else command.SerializeToString()
            self.machine.apply(GROUP, [Entry(1, self.next_index, data=payload)])
            self.next_index += 1
        self.machine.flush()

    def apply(self, *commands: Command | bytes) -> list[tuple[int, bool, bytes]]:
        """Apply commands and return their results."""
        self.queue(*commands)
        settle(self.machine)
        assert self.machine.failure is None
        return self.machine.take_results()

    def pairs(self) -> dict[bytes, bytes]:
        """Return the table's keys and values."""
        return {kv.key: kv.value for kv in self.key_values()}

    def key_values(self) -> list[KeyValue]:
        from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse

        snapshot = ReadSnapshot(self.machine.environment)
        state = snapshot.find(self.table)
        assert state is not None
        scan = snapshot.scan(state.table_id, RangeRequest(key=b"\0", range_end=b"\0"))
        found: list[KeyValue] = []
        while not scan.exhausted:
            scan.finish_page()
            found += RangeResponse.FromString(scan.take_page()[0]).kvs
        return found


def put(key: bytes, value: bytes = b"value", *, prev_kvs: bool = False) -> Command:
    return Command(type=Command.PUT, kv=KeyValue(key=key, value=value), prev_kvs=prev_kvs)


def delete(
    key: bytes, range_end: bytes | None = None, *, prev_kvs: bool = False, count: bool = False
) -> Command:
    pair = KeyValue(key=key)
    return Command(
        type=Command.DELETE, kv=pair, range_end=range_end, prev_kvs=prev_kvs, count=count
    )


DUMP = """
import lmdb, pickle, sys
environment = lmdb.open(sys.argv[1], max_dbs=3, readonly=True, lock=False)
found = []
for name in sys.argv[2:]:
    with environment.begin(environment.open_db(name.encode(), create=False)) as transaction:
        found.append(dict(transaction.cursor()))
with open(1, "wb") as out:
    pickle.dump(found, out)
"""


def dump(path: Path, databases: Sequence[str] = ("data", "meta")) -> list[dict[bytes, bytes]]:
    """Return the contents of an environment's *databases*, read by another process."""
    command = [sys.executable, "-c", DUMP, path, *databases]
    return pickle.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)


def read_outcome(environment: Environment, group: int, index: int) -> bytes:
    """Return the marks of an applied entry, b"" if all are MARK_DONE."""
    key = b"o" + struct.pack(">2Q", group, index)
    if (record := environment.read_meta(key)) is None:
        return b""
    assert int.from_bytes(record[:4], "little") == checksum(key + record[4:])
    return record[4:]


def check_pages(directory: Path) -> int:
    """Check all trees and the free list of an environment that no process has open.

    Returns the number of pages that are in use or free. Raises StartError, which names the first
    bad page.
    """
    check = PageCheck(directory)
    check.run()
    if check.faults:
        raise damage_error(directory, check.faults[0])
    return check.seen_count


def damage(path: Path, marker: bytes) -> None:
    """Flip a bit in the last byte of each occurrence of *marker* in an environment's file."""
    file = path / "data.mdb"
    content = file.read_bytes()
    assert marker in content
    file.write_bytes(content.replace(marker, marker[:-1] + bytes([marker[-1] ^ 1])))


def tamper(path: Path, key: bytes, old: bytes, new: bytes) -> None:
    """Change every copy of a key's value in data.mdb, and fix the checksums to hide it."""
    assert len(old) == len(new)
    content = (path / "data.mdb").read_bytes()
    changes: dict[int, bytes] = {}
    at = content.find(key)
    while at >= 0:
        crc_at = at + len(key)
        value_at = content.find(old, crc_at, crc_at + 30)
        if value_at >= 0:
            stored_key, tail = content[at - 8 : crc_at], content[crc_at + 4 : value_at]
            crc, was = (checksum(stored_key + tail + value) for value in (new, old))
            assert content[crc_at : crc_at + 4] == was.to_bytes(4, "little")
            changes[crc_at], changes[value_at] = crc.to_bytes(4, "little"), new
            changes[at // 4096 * 4096 + 8] = bytes(2)  # page checksum 0 means "none"
        at = content.find(key, crc_at)
    assert changes
    with (path / "data.mdb").open("r+b", buffering=0) as file:
        for place, changed in changes.items():
            file.seek(place)
            file.write(changed)
