"""Compresses tables without a server."""

from random import Random

from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.storage import ReadSnapshot, StateMachine
from regatta.storage._compression_reads import compression_of
from regatta.storage._training import train_dictionary
from tests.unit.storage.storage import Applier, settle

FIELDS = b"name", b"version", b"section", b"priority", b"maintainer", b"description"
WORDS = b"library", b"development files", b"optional", b"documentation", b"command-line tool"


def document(chance: Random, size: int) -> bytes:
    """Return a value that resembles the others."""
    lines = (
        b"%b: %b %d\n" % (FIELDS[line % 6], chance.choice(WORDS), chance.randrange(100))
        for line in range(size // 16 + 1)
    )
    return b"".join(lines)[:size]


def documents(count: int, size: int = 600) -> dict[bytes, bytes]:
    chance = Random(1)
    return {b"key-%06d" % number: document(chance, size) for number in range(count)}


def load(applier: Applier, pairs: dict[bytes, bytes]) -> None:
    batch = [KeyValue(key=key, value=value) for key, value in pairs.items()]
    parts = (batch[at : at + 500] for at in range(0, len(batch), 500))
    results = applier.apply(*(Command(type=Command.PUT_BATCH, batch=part) for part in parts))
    assert not any(code for code, _, _ in results)


def trained(applier: Applier) -> tuple[bytes, float]:
    with ReadSnapshot(applier.machine.environment) as snapshot:
        return train_dictionary(snapshot, applier.state().table_id)


def is_converting(machine: StateMachine, table_id: int) -> bool:
    settle(machine)
    with ReadSnapshot(machine.environment) as snapshot:
        return compression_of(snapshot, table_id).is_converting


def finish_conversion(machine: StateMachine, table_id: int) -> None:
    while is_converting(machine, table_id):
        machine.convert(table_id)


def compress(applier: Applier, is_on: bool = True, dictionary: bytes = b"") -> None:
    """Switch the table's compression, and convert all its records."""
    state = applier.state()
    if not (dictionary or state.has_dictionary):
        dictionary, _ = trained(applier)
    applier.machine.switch_compression(state.table_id, is_on, dictionary)
    finish_conversion(applier.machine, state.table_id)
