"""A state machine with a table that follows another cluster."""

from regatta.history.origin import AWAITED
from regatta.history.origin import Origin
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.mvcc_pb2 import KeyValue
from regatta.raft import Entry
from regatta.store import META_GROUP
from regatta.store import StateMachine
from tests.store.storage import Applier
from tests.store.storage import settle

CLUSTER, INCARNATION, COPIED = b"c" * 16, b"i" * 16, 100


def followed(machine: StateMachine, name: bytes = b"table") -> Applier:
    """Make a table, and have an empty copy of the revision COPIED replace it."""
    create = Command(kv=KeyValue(key=name, value=AWAITED)).SerializeToString()
    machine.apply(META_GROUP, [Entry(1, 1, data=create)])
    settle(machine)
    machine.take_results()
    applier = Applier(machine, name)
    end = Command(
        type=Command.REPLICATED,
        restore=Command.Restore(id=INCARNATION, incarnation=INCARNATION),
        sequence=[Command(source=Origin(CLUSTER, COPIED).source(COPIED))],
    )
    assert applier.apply(end) == [(0, False, b"")]
    return applier


def batch(previous: int, revision: int, entries: bytes) -> bytes:
    """Return the command that applies encoded entries of the leader."""
    head = Command(type=Command.REPLICATED, source=Origin(CLUSTER, revision).source(previous))
    return entries + head.SerializeToString()
