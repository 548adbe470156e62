"""A state machine with one table, for the targets that apply commands."""

import os
import struct
import threading
from pathlib import Path

from regatta.pb.mvcc_pb2 import Command, KeyValue, StoredKeyValue
from regatta.raft import Entry
from regatta.storage import META_GROUP, ReadSnapshot, StateMachine, TableState
from regatta.storage._env import Environment
from regatta.storage._leases import attached_keys
from tests.fuzz import messages
from tests.unit.storage.key_spaces import stored_pairs


class Applier:
    """A state machine and its thread. Commands are applied one at a time."""

    def __init__(self, directory: Path, *, has_history: bool = True) -> None:
        directory.mkdir(exist_ok=True)
        self.environment = Environment(directory, checkpointed=True)
        self._turns = os.eventfd(0)
        self.machine = StateMachine(self.environment, self._turns)
        self.machine.keep_history(has_history)
        self._thread = threading.Thread(target=self.machine.run, daemon=True)
        self._thread.start()
        self._entries_made = self._index = 0
        self._group = 0
        self.make_table()

    def make_table(self, creation: Command | None = None) -> None:
        """Create the table, replacing the existing one."""
        gone = KeyValue(key=messages.TABLE, value=struct.pack(">QQ", self._group, self._index))
        creation = creation or Command(kv=KeyValue(key=messages.TABLE))
        for command in (Command(type=Command.DELETE, kv=gone), creation):
            self._entries_made += 1
            self._apply(META_GROUP, self._entries_made, command.SerializeToString())
        state = self.state()
        self._group, self._index = state.group, state.applied_index

    def state(self) -> TableState:
        """Return the state of the table."""
        state = ReadSnapshot(self.environment).find(messages.TABLE)
        assert state is not None
        return state

    def pairs(self) -> list[StoredKeyValue]:
        """Return the records of the table, including those of leases."""
        return stored_pairs(ReadSnapshot(self.environment), self.state().table_id)

    def apply(self, payload: bytes) -> tuple[int, bool, bytes]:
        """Apply one command and return its result."""
        self._index += 1
        return self._apply(self._group, self._index, payload)

    def _apply(self, group: int, index: int, payload: bytes) -> tuple[int, bool, bytes]:
        self.machine.apply(group, [Entry(1, index, data=payload)])
        self.machine.flush()
        while self.machine.committed < self.machine.queued:
            os.eventfd_read(self._turns)
            assert self.machine.failure is None
        (result,) = self.machine.take_results()
        return result

    def add_chunk(self, chunk: bytes) -> tuple[int, bool, bytes]:
        """Apply a snapshot chunk to the table, and return the result."""
        self.machine.add_chunk(self._group, chunk)
        self.machine.flush()
        while self.machine.committed < self.machine.queued:
            os.eventfd_read(self._turns)
            assert self.machine.failure is None
        (result,) = self.machine.take_results()
        return result

    def check_counts(self) -> None:
        """Check that all data is readable and matches the catalogue and the lease index."""
        snapshot, state, kvs = ReadSnapshot(self.environment), self.state(), self.pairs()
        assert state.applied_index == self._index
        assert state.key_count == len(kvs)
        assert [pair.key for pair in kvs] == sorted({pair.key for pair in kvs})
        snapshot.hash()
        for lease in {*messages.LEASES, *(pair.lease for pair in kvs)} - {0}:
            attached = [pair.key for pair in kvs if pair.lease == lease]
            assert attached_keys(snapshot, state.table_id, lease) == attached
        for position in snapshot.positions(state.group):
            assert min(position.partition, position.next, position.skipped) >= 0
            assert 1 <= len(position.topic) <= 249

    def close(self) -> None:
        """Stop the thread and close the environment."""
        self.machine.close()
        self._thread.join()
        self.environment.close()
        os.close(self._turns)
