"""Measures the effect of single bit flips in any file of a node: `make bitflips FLIPS=2000`.

A node is killed under load, so that its next startup needs every file. Each round flips one bit in
a copy of the files and starts a node on it as after a crash, with every page checked. If the node
starts, every key is read and compared.
"""

import argparse
import asyncio
import os
import random
import shutil
import signal
import sys
from collections import Counter
from enum import Enum
from pathlib import Path
from tempfile import TemporaryDirectory

from regatta.base import limits
from regatta.base.errors import DataLoss, StartError
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.storage import journal
from regatta.storage.crash import report_name
from regatta.storage.opening import open_stores
from regatta.tables.engine import Engine
from testing.waiting import TIMEOUT_S
from tests.unit.cluster.replica.nodes import pairs, put, write

SILENT, CRASHED, REFUSED = 3, 4, 5  # exit codes of the child that starts and reads


class Fate(Enum):
    """The result of a bit flip."""

    REFUSED = "the node refuses to start"
    REPORTED = "a read returns DATA_LOSS"
    HARMLESS = "all keys are intact"
    SILENT = "SILENT LOSS"
    CRASHED = "CRASH"


FATES = {0: Fate.HARMLESS, 1: Fate.REPORTED, SILENT: Fate.SILENT, REFUSED: Fate.REFUSED}


def commands() -> list[list[Command]]:
    """Return the batches to write: small values, large values, and a range delete."""
    chance = random.Random(1)
    some = [
        [put(b"key-%06d" % i, chance.randbytes(80)) for i in range(first, first + 500)]
        for first in range(0, 6_000, 500)
    ]
    some.append([put(b"large-%02d" % i, chance.randbytes(9_000)) for i in range(20)])
    gone = KeyValue(key=b"key-001000")
    some.append([Command(type=Command.DELETE, kv=gone, range_end=b"key-001900")])
    some.append([put(b"last-%03d" % i, chance.randbytes(80)) for i in range(300)])
    return some


def expected_pairs() -> dict[bytes, bytes]:
    """Return the keys and values that a node has after all commands."""
    found = {pair.kv.key: pair.kv.value for batch in commands() for pair in batch if pair.kv.value}
    return {key: value for key, value in found.items() if not b"key-001000" <= key < b"key-001900"}


async def write_and_die(folder: Path) -> int:
    """Write all batches and exit abruptly, with the second half not checkpointed."""
    limits.journal_bytes = journal.bytes_min = 4 * limits.MIB
    stores = open_stores(folder / "log", folder / "data")
    engine = Engine(stores, 1, print)
    engine.attach(asyncio.get_running_loop())
    batches = commands()
    for number, batch in enumerate(batches):
        if number == len(batches) // 2:
            limits.checkpoint_interval_s = 1000.0
            storage = engine._driver.storage
            for checkpointer in (storage.log_checkpointer, storage.checkpointer):
                committed = checkpointer._writer.committed
                while checkpointer.durable < committed:
                    checkpointer.ask(at_once=True)
                    await asyncio.sleep(0.01)
        await write(engine, *batch)
    os._exit(0)


async def start_and_read(folder: Path) -> int:
    """Start a node on *directory* and read it; return the result as an exit code."""
    try:
        stores = open_stores(folder / "log", folder / "data")
        engine = Engine(stores, 1, print)
    except StartError:
        return REFUSED
    engine.attach(asyncio.get_running_loop())
    try:
        return 0 if pairs(engine) == expected_pairs() else SILENT
    except DataLoss:
        return 1


def in_child(folder: Path, *, reads: bool) -> int:
    """Write to *directory*, or start on it and read, in a child process; return its exit code."""
    child = os.fork()
    if child == 0:
        signal.alarm(int(TIMEOUT_S))
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stderr.fileno())
        code = CRASHED
        try:
            code = asyncio.run((start_and_read if reads else write_and_die)(folder))
        finally:
            os._exit(code)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def flip_bits(folder: Path, count: int, seed: int) -> Counter[tuple[str, Fate]]:
    """Flip *count* bits, each in a fresh copy, spread evenly over all files.

    Returns the count of each result per file. This forks, so no other thread may be running.
    """
    source, copy = folder / "source", folder / "copy"
    source.mkdir()
    assert in_child(source, reads=False) == 0
    (source / "data" / report_name).write_text("check every page")
    files = [path for path in source.rglob("*") if path.is_file() and path.stat().st_size]
    names = sorted(str(file.relative_to(source)) for file in files if file.name != report_name)
    chance = random.Random(seed)
    fates: Counter[tuple[str, Fate]] = Counter()
    for number in range(count):
        name = names[number % len(names)]
        shutil.rmtree(copy, ignore_errors=True)
        shutil.copytree(source, copy)
        flipped = bytearray((source / name).read_bytes())
        at, bit = chance.randrange(len(flipped)), chance.randrange(8)
        flipped[at] ^= 1 << bit
        (copy / name).write_bytes(flipped)
        fate = FATES.get(in_child(copy, reads=True), Fate.CRASHED)
        if fate in (Fate.SILENT, Fate.CRASHED):
            print(f"{name}, byte {at}, bit {bit}: {fate.value}", flush=True)
        fates[name, fate] += 1
    return fates


def main() -> int:
    """Print the results; the exit code is 1 after any silent loss or crash."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--flips", type=int, default=2000)
    parser.add_argument("--seed", type=int, default=1)
    given = parser.parse_args()
    with TemporaryDirectory() as folder:
        fates = flip_bits(Path(folder), given.flips, given.seed)
    for (name, fate), times in sorted(fates.items(), key=lambda item: (item[0][0], -item[1])):
        print(f"{name:16} {times:6,}  {fate.value}")
    return int(any(fate in (Fate.SILENT, Fate.CRASHED) for _, fate in fates))


if __name__ == "__main__":
    sys.exit(main())
