"""Fuzzes how a follower cluster applies and forwards the entries of its leader cluster."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random

from regatta.base.errors import Code, DataLoss, FailedPrecondition
from regatta.pb.mvcc_pb2 import Command
from regatta.raft import Entry
from regatta.replication.proposals import check_entries
from regatta.storage import ReadSnapshot, StateMachine
from regatta.tables.history._changes import encode_changes
from regatta.tables.history._entry_batches import encode_batches
from tests.fuzz import etcd_messages, messages
from tests.fuzz.changes import MARKS, deletions
from tests.fuzz.mutation import below, mutate_bytes, pick
from tests.unit.storage.replicated import batch, followed
from tests.unit.storage.storage import running

OTHER_TYPES = Command.TOUCH, Command.EXPIRE, Command.INCREMENT, Command.REPLICATED


def entries(chance: Random, revision: int) -> bytes:
    """Return a few entries after *revision*, with random outcomes."""
    sequence = [etcd_messages.any_command(chance) for _ in range(below(chance, 4))]
    for number, entry in enumerate(sequence, revision + 1):
        entry.leader_index, entry.marks = number, pick(chance, MARKS)
        entry.deleted_keys = deletions(chance)
        if chance.random() < 0.2:
            entry.type = pick(chance, OTHER_TYPES)
    encoded = Command(sequence=sequence).SerializeToString()
    return mutate_bytes(chance, encoded) if chance.random() < 0.3 else encoded


@contextmanager
def commands(directory: Path) -> Iterator[Callable[[Random], None]]:
    """Check that any batch is applied or rejected, and that a rejected one changes nothing."""
    with running(StateMachine, directory / "replicated") as machine:
        applier = followed(machine, messages.TABLE)

        def run(chance: Random) -> None:
            before = applier.key_values()
            revision = applier.state().meta.upstream.revision
            sent = entries(chance, revision)
            try:
                check_entries(sent)
            except FailedPrecondition:  # a follower cluster would not propose these entries
                return
            payload = batch(revision, revision + 3, sent)
            ((code, _, _),) = applier.apply(payload)
            assert code != Code.UNIMPLEMENTED
            assert code == 0 or applier.key_values() == before
            table, applied = applier.state(), [Entry(1, applier.next_index - 1, data=payload)]
            with ReadSnapshot(machine.environment) as snapshot, suppress(DataLoss):
                found, _, _ = encode_batches(
                    snapshot, table.group, applied, revision, is_followed=True
                )
                assert not (code and found)
                encode_changes(snapshot, table, applied, b"\0", b"\0", leader_revision=revision)

        yield run
