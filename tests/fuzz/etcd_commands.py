"""Fuzzes the commands of a key space: replicas and a follower cluster must stay equal."""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from random import Random

from google.protobuf.empty_pb2 import Empty

from regatta.base.errors import Code
from regatta.etcd.pb.rpc_pb2 import TxnRequest, TxnResponse
from regatta.pb.mvcc_pb2 import Command, CommandResult
from regatta.raft import Entry
from regatta.storage import ReadSnapshot
from regatta.tables.history._entry_batches import encode_batches
from tests.fuzz import etcd_messages, messages
from tests.fuzz.applier import Applier
from tests.unit.storage.replicated import batch, copy_end, followed_creation

KEY_SPACE_TYPES = range(Command.ETCD_TXN, Command.COMPACT_KEY_SPACE + 1)
REJECTIONS = (
    *(Code.ABORTED, Code.FAILED_PRECONDITION, Code.INTERNAL, Code.INVALID_ARGUMENT),
    *(Code.NOT_FOUND, Code.OUT_OF_RANGE, Code.RESOURCE_EXHAUSTED),
)


class Replicas:
    """Two replicas of a table, of which only one has a history, and a follower cluster's copy."""

    def __init__(self, directory: Path) -> None:
        self.first = Applier(directory / "first")
        self.second = Applier(directory / "second", has_history=False)
        self.follower = Applier(directory / "follower")
        self.reset()

    def reset(self) -> None:
        """Replace the tables by empty ones."""
        for replica in self.first, self.second:
            replica.make_table()
            replica.apply(Command(type=Command.DUMMY).SerializeToString())
        self.follower.make_table(followed_creation(messages.TABLE))
        copied = copy_end(self.first.state().local_revision)
        assert self.follower.apply(copied.SerializeToString())[0] == Code.OK

    def apply(self, payload: bytes) -> tuple[int, bytes]:
        """Apply an entry to both replicas, and return its code and its result."""
        result = self.first.apply(payload)
        assert self.second.apply(payload) == result
        assert self.second.pairs() == self.first.pairs()
        assert self.second.state().meta == self.first.state().meta
        return result[0], result[2]

    def replicate(self, payload: bytes) -> None:
        """Send the last entry to the follower cluster, which must reach the same state."""
        table = self.first.state()
        revision, entries = table.local_revision, [Entry(1, table.applied_index, data=payload)]
        with ReadSnapshot(self.first.environment) as snapshot:
            ((sent, _, _),), _, _ = encode_batches(
                *(snapshot, table.group, entries, revision - 1),
                is_followed=False,
                revision_offset=table.meta.revision_offset,
            )
        code, _, text = self.follower.apply(batch(revision - 1, revision, sent))
        assert code == Code.OK, text
        assert self.follower.pairs() == self.first.pairs()
        assert self.follower.state().meta.key_space == table.meta.key_space

    def check_counts(self) -> None:
        """Check the counts and the lease index of each table."""
        for applier in self.first, self.second, self.follower:
            applier.check_counts()

    def close(self) -> None:
        """Stop the state machines."""
        for applier in self.first, self.second, self.follower:
            applier.close()


def mutated(chance: Random, command: Command) -> bytes:
    """Return an encoded command of a key space with changes, usually within its transaction."""
    if command.type != Command.ETCD_TXN or chance.random() < 0.2:
        return etcd_messages.changed(chance, command.SerializeToString())
    if chance.random() < 0.02:
        txn = etcd_messages.deeply_nested(chance)
    else:
        txn = etcd_messages.changed(chance, command.etcd_txn)
    return command.SerializeToString() + Command(etcd_txn=txn).SerializeToString()


def check(replicas: Replicas, chance: Random) -> None:
    """Apply one entry everywhere. If it is rejected, it must have changed nothing."""
    table, before = replicas.first.state(), replicas.first.pairs()
    command = etcd_messages.any_command(chance, table.local_revision, share=0.8)
    payload = proper = command.SerializeToString()
    if command.type in KEY_SPACE_TYPES:
        payload = mutated(chance, command)
    code, result = replicas.apply(payload)
    logged = etcd_messages.parsed(Command, payload)
    if code == Code.UNIMPLEMENTED or not (logged is None or logged.type == command.type):
        replicas.reset()  # the entry has become another command; the target `command` has those
        return
    if code == Code.OK:
        if logged and logged.type == Command.ETCD_TXN and not logged.HasField("txn"):
            assert etcd_messages.parsed(Empty, logged.etcd_txn) is not None, "ran broken fields"
        response = CommandResult.FromString(result).etcd_response
        is_unreadable = logged and etcd_messages.parsed(TxnRequest, logged.etcd_txn) is None
        assert is_unreadable or etcd_messages.parsed(TxnResponse, response) is not None
    else:
        assert code in REJECTIONS, (code, result)
        assert result.decode()
        assert payload != proper or code != Code.INTERNAL
        if command.type != Command.SEQUENCE:  # whose commands fail independently
            assert replicas.first.pairs() == before
            assert replicas.first.state().meta == table.meta
    replicas.replicate(payload)
    if chance.random() < 0.1:
        replicas.check_counts()
    if chance.random() < 0.005:
        replicas.reset()


@contextmanager
def commands(directory: Path) -> Iterator[Callable[[Random], None]]:
    """Check that any entry has the same effect wherever it is applied."""
    with closing(Replicas(directory)) as replicas:
        yield lambda chance: check(replicas, chance)
        replicas.check_counts()
