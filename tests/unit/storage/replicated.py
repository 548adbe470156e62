"""A state machine with a table that follows another cluster."""

from regatta.cluster.replica.table_commands import upstream_command
from regatta.pb.mvcc_pb2 import Command, TableMeta
from regatta.raft import Entry
from regatta.storage import META_GROUP, StateMachine
from regatta.storage.table_meta import Upstream
from regatta.tables.engine.local_tables import table_creation
from tests.unit.storage.storage import Applier, settle

CLUSTER, INCARNATION, COPIED = b"c" * 16, b"i" * 16, 100


def followed_creation(name: bytes = b"table") -> Command:
    """Return the command that creates a followed table."""
    command = table_creation(name, bytes(16))
    command.meta.role = TableMeta.FOLLOWED
    return command


def created(machine: StateMachine, creation: Command) -> Applier:
    """Create the first table of a state machine."""
    machine.apply(META_GROUP, [Entry(1, 1, data=creation.SerializeToString())])
    settle(machine)
    assert machine.take_results() == [(0, False, b"")]
    return Applier(machine, creation.kv.key)


def copy_end(revision: int = COPIED) -> Command:
    """Return the command that replaces a table with an empty initial copy at *revision*."""
    end = upstream_command(Command.FINISH_RESTORE, Upstream(CLUSTER, revision))
    end.restore.id = end.restore.incarnation = INCARNATION
    return end


def followed(machine: StateMachine, name: bytes = b"table") -> Applier:
    """Create a followed table with an empty initial copy at revision COPIED."""
    applier = created(machine, followed_creation(name))
    assert applier.apply(copy_end()) == [(0, False, b"")]
    return applier


def batch(previous: int, revision: int, entries: bytes) -> bytes:
    """Return the command that applies encoded entries from the leader cluster."""
    head = upstream_command(Command.REPLICATED, Upstream(CLUSTER, revision), previous)
    return entries + head.SerializeToString()
