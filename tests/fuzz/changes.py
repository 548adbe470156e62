"""Fuzzes the encoding of log entries and their outcome records as watch responses."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random

from regatta.base.errors import DataLoss
from regatta.base.wire import checksum
from regatta.pb.regatta_pb2 import WatchResponse
from regatta.raft import Entry
from regatta.storage import ReadSnapshot, StateMachine
from regatta.tables.history._changes import encode_changes
from tests.fuzz import etcd_messages, messages
from tests.fuzz.messages import varint
from tests.fuzz.mutation import below, mutate_bytes, pick
from tests.unit.storage.storage import GROUP, Applier, running

MARKS = (b"", b"\1", b"\2", b"\3\1\0k", b"\4", b"\0\1", b"\0\0\3\2\0ke", b"\5", b"\5\2")


def deletions(chance: Random) -> bytes:
    """Return a record of deleted keys, which may be corrupt."""
    notes = b""
    for _ in range(below(chance, 4)):
        keys = [
            key for key in (pick(chance, messages.KEYS) for _ in range(below(chance, 4))) if key
        ]
        notes += varint(below(chance, 3)) + varint(len(keys))
        notes += b"".join(varint(len(key)) + key for key in keys)
    return mutate_bytes(chance, notes) if chance.random() < 0.5 else notes


@contextmanager
def changes(directory: Path) -> Iterator[Callable[[Random], None]]:
    """Check that any entry and record yield valid responses, or are reported as corrupt."""
    with running(StateMachine, directory / "changes") as machine:
        applier = Applier(machine, messages.TABLE)
        table, environment = applier.state(), machine.environment

        def run(chance: Random) -> None:
            marks = pick(chance, MARKS)
            marks = mutate_bytes(chance, marks) if chance.random() < 0.2 else marks
            records = {}
            for letter, content in ((b"o", marks), (b"d", deletions(chance))):
                key = letter + GROUP.to_bytes(8, "big") + (1).to_bytes(8, "big")
                records[key] = checksum(key + content).to_bytes(4, "little") + content
            environment.write_meta(records)
            payload = messages.changed(
                chance, etcd_messages.any_command(chance).SerializeToString()
            )
            key, range_end = pick(chance, messages.KEYS), pick(chance, messages.ENDS)
            with ReadSnapshot(environment) as snapshot, suppress(DataLoss):
                for response in encode_changes(
                    *(snapshot, table, [Entry(1, 1, data=payload)], key, range_end),
                    keys_only=chance.random() < 0.2,
                    newest_only=chance.random() < 0.2,
                )[0]:
                    assert WatchResponse.FromString(response).revision == 1

        yield run
