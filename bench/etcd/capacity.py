"""Measures Regatta's memory while a key space that is too large for etcd is filled and used."""

import random
import shutil
import threading
import time
from collections.abc import Callable
from contextlib import suppress

from bench.etcd.keys import send
from bench.etcd.lists import read_list
from bench.etcd.options import Options
from bench.etcd.servers import Store, started
from bench.etcd.turns import at_most, number, print_row
from bench.etcd.watches import Watchers
from bench.load import pairs
from bench.load.pairs import Family
from testing import processes
from testing.program import ProgramError

MIB, GIB = 2**20, 2**30
GOAL = at_most(200)  # MiB
SAMPLE_S = 0.02
DISK_FACTOR = 2.5  # a large value occupies whole pages, and the log needs space too


def peak_mib(store: Store, work: Callable[[], int]) -> tuple[float, int]:
    """Run *work*; return the highest sample of the server's anonymous memory, and the result."""
    process, done = store.server.process_id, threading.Event()
    samples = [processes.tree_own_bytes(process)]

    def sample() -> None:
        while not done.wait(SAMPLE_S):
            with suppress(OSError, ValueError):  # a thread or the server has just exited
                samples.append(processes.tree_own_bytes(process))

    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        result = work()
    finally:
        done.set()
        sampler.join()
    return max(*samples, processes.tree_own_bytes(process)) / MIB, result


def capacity(given: Options) -> None:
    """Fill the key space, read, list and watch it, and print the peak memory of each phase."""
    size, seconds = given.gibibytes * GIB, given.rounds * given.turn_seconds
    if shutil.disk_usage(given.directory).free < DISK_FACTOR * size:
        needed = DISK_FACTOR * given.gibibytes
        raise ProgramError(f"needs {needed:g} GiB of free space in {given.directory}")
    family = Family(b"key-", -(-int(size) // given.object_bytes), given.object_bytes)
    title = f"{given.gibibytes:g} GiB in {family.pair_count:,} keys"
    with started(given, with_etcd=False) as (store,):

        def fill() -> int:
            store.fill(family)
            return family.pair_count

        def read() -> int:
            numbers = random.Random(pairs.SEED).choices(range(family.pair_count), k=pairs.DRAWS)
            return send(store.load(family, numbers, given.shape), seconds)

        def watch() -> int:
            watchers = Watchers(store, family, given.watch_connections)
            watchers.add(given.watchers, 1)
            events = watchers.take_turn(seconds)
            watchers.add(1, 1)  # starts in the past
            watchers.check()
            return events

        peaks = []
        for name, unit, work in (
            ("fill", "keys", fill),
            ("read", "keys", read),
            ("list", "keys", lambda: read_list(store, family, given.page_keys)),
            ("watch", "events", watch),
        ):
            begun_s = time.monotonic()
            peak, count = peak_mib(store, work)
            peaks.append(peak)
            phase = f"{name}: {count:,} {unit} in {time.monotonic() - begun_s:.1f} s"
            print_row(phase, "anonymous MiB", number(peak), *[""] * 6)
    peak = max(peaks)
    print_row(title, "anonymous MiB", number(peak), *[""] * 4, str(GOAL), GOAL.result(peak))
