"""Fuzzes a node's files with headers that have valid checksums but arbitrary contents."""

import os
import struct
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random

from regatta.base.errors import StartError
from regatta.base.measure import Histogram, disk_bounds_s
from regatta.cluster.peer import known, state_file
from regatta.storage import RaftLog, checkpoint, journal
from regatta.storage._env import Environment
from regatta.storage._journal import Journal
from tests.fuzz.mutation import below, mutate_bytes

FILE_BYTES_MAX = 1 << 30  # no header may make a file grow to this size


@contextmanager
def heads(directory: Path) -> Iterator[Callable[[Random], None]]:
    """Check that a journal, a checkpoint or a peer list is either loaded or cleanly rejected."""
    path = directory / "heads"
    path.mkdir()
    environment = Environment(path, checkpointed=True)
    RaftLog(environment, -1).replay()
    environment.close()
    identity, times = bytes(16), Histogram(disk_bounds_s)
    sound = {name: (path / name).read_bytes() for name in ("checkpoint", "data.mdb")}

    def run(chance: Random) -> None:
        [see_journal, see_checkpoint, see_peers][below(chance, 3)](chance)

    def see_journal(chance: Random) -> None:
        count = chance.getrandbits(1 + below(chance, 64))
        with open(path / "journal", "r+b") as file:
            file.write(journal.encode(identity, count))
        with suppress(StartError):
            found = Journal(path / "journal", identity, 1, times)
            assert (found.page_count + 1) * journal.page_bytes <= (path / "journal").stat().st_size
            found.read(chance.getrandbits(40))

    def see_checkpoint(chance: Random) -> None:
        meta = bytearray(sound["checkpoint"][8 : 8 + checkpoint.meta_bytes])
        at = below(chance, len(meta) - 8)
        meta[at : at + 4] = chance.randbytes(4)
        record = struct.pack("<II", zlib.crc32(meta), len(meta)) + meta
        for name, content in sound.items():
            (path / name).write_bytes(content)
        places = [place for slot in checkpoint.slot_offsets for place in slot]
        with open(path / "checkpoint", "r+b") as file:
            for place in places:
                os.pwrite(file.fileno(), record, place)
        with suppress(StartError):
            checkpoint.restore(path)
        assert (path / "data.mdb").stat().st_size < FILE_BYTES_MAX

    def see_peers(chance: Random) -> None:
        words = [(b"%d" % node, chance.randbytes(16).hex().encode()) for node in range(3)]
        lines = b"".join(map(state_file.line_of, words))
        with suppress(ValueError):
            for _, found in state_file.lines_in(mutate_bytes(chance, lines), known.peer_in):
                assert len(found) == state_file.id_bytes

    yield run
