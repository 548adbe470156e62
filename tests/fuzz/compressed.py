"""Fuzzes compressed records and their dictionaries, with checksums that hide the changes."""

import os
import struct
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random

from regatta.base.errors import DataLoss
from regatta.base.wire import checksum
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from regatta.storage import ReadSnapshot, StateMachine
from testing.compiled import compiled
from tests.fuzz.mutation import below, mutate_bytes, pick
from tests.unit.storage.compressing import compress, document, documents, load, trained
from tests.unit.storage.storage import Applier, delete, dump, keep_no_history, running

SIZES = 128, 200, 600, 3000, 8192, 9000, 140_000


@contextmanager
def records(directory: Path) -> Iterator[Callable[[Random], None]]:
    """Check that a read returns the value that was written, or DATA_LOSS."""
    decoder = compiled(Path(__file__).with_name("record_decoder.pyx"))
    seeded = Random(1)
    pairs = {b"%02d" % at: document(seeded, SIZES[at % 7]) for at in range(28)}
    pairs[b"literals"] = seeded.randbytes(3000).hex().encode()
    with running(StateMachine, directory / "other") as machine:
        load(other := Applier(machine), documents(500))
        dictionary, _ = trained(other)
    with running(StateMachine, directory / "table") as machine:
        compress(applier := Applier(machine), dictionary=dictionary)
        load(applier, pairs)
    stored = list(dump(directory / "table")[0].items())
    content = (directory / "table/data.mdb").read_bytes()
    assert {key[8:]: decoder.value_of(record, dictionary) for key, record in stored} == pairs

    def changed_dictionary(chance: Random) -> bytes:
        return mutate_bytes(chance, dictionary[:200]) + dictionary[200:]  # it begins with tables

    def read_changed(chance: Random, key: bytes, record: bytes) -> None:
        at = content.index(record)
        rest = mutate_bytes(chance, record[4:]).ljust(len(record), b"\0")[: len(record) - 4]
        os.pwrite(file.fileno(), struct.pack("<I", checksum(key + rest)) + rest, at)
        try:
            with ReadSnapshot(machine.environment) as snapshot, suppress(DataLoss):
                scan = snapshot.scan(applier.state().table_id, RangeRequest(key=key[8:]))
                scan.finish_page()
                (pair,) = RangeResponse.FromString(scan.take_page()[0]).kvs
                assert pair.value == pairs[key[8:]] or rest[0] != record[4]  # now uncompressed
        finally:
            os.pwrite(file.fileno(), record, at)

    def write_with_changed_dictionary(chance: Random) -> None:
        other.apply(delete(b"\0", b"\0"))
        compress(other, dictionary=changed_dictionary(chance))
        written = {b"key": document(chance, 128 + below(chance, 3000))}
        load(other, written)
        with suppress(DataLoss):
            assert other.pairs() == written

    def run(chance: Random) -> None:
        key, record = pick(chance, stored)
        decoder.value_of(mutate_bytes(chance, record), dictionary)
        read_changed(chance, key, record)
        if chance.random() < 0.2:
            decoder.value_of(record, changed_dictionary(chance))
        if chance.random() < 0.02:
            write_with_changed_dictionary(chance)

    with (
        running(StateMachine, directory / "table") as machine,
        running(StateMachine, directory / "other") as second,
        (directory / "table/data.mdb").open("r+b") as file,
    ):
        keep_no_history(second)
        applier, other = Applier(machine), Applier(second)
        yield run
        assert applier.pairs() == pairs
