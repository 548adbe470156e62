"""Measures a mirror of the Python client, compared with a dict that has the same contents.

    python -m bench.mirror [--pairs=1000000] [--value-bytes=100]

Reads are measured in CPU time, as the minimum of several runs. All other times are wall-clock
times, and are only meaningful on an idle machine.
"""

import argparse
import ctypes
import gc
import os
import statistics
import subprocess
import tempfile
import threading
import time
import timeit
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from bench.load.pairs import TABLE, Family
from bench.load.servers import Target
from bench.load.table import fill
from regatta_client import Client, Mirror, Table
from testing import processes
from testing.daemon import Certificate, Daemon

PUTS = 2000
READ_KEYS = 1000


def own_bytes() -> int:
    """Return this process's private memory, after releasing whatever can be freed."""
    gc.collect()
    ctypes.CDLL(None).malloc_trim(0)
    return processes.own_bytes(os.getpid())


def read_ns(pairs: Mirror | dict[bytes, bytes], keys: list[bytes]) -> float:
    """Return the time per read, excluding the loop overhead."""

    def loop() -> None:
        for _ in keys:
            pass

    def read() -> None:
        for key in keys:
            pairs[key]

    best_s = [min(timeit.repeat(one, time.thread_time, number=100)) for one in (read, loop)]
    return (best_s[0] - best_s[1]) / 100 / len(keys) * 1e9


def load(table: Table, family: Family, changes: list[float]) -> Mirror:
    """Return a mirror, and print its load rate and memory usage."""
    before, began_s, began_cpu_s = own_bytes(), time.monotonic(), time.process_time()
    mirror = table.mirror(on_change=lambda key, value: changes.append(time.monotonic()))
    took_s, cpu_s = time.monotonic() - began_s, time.process_time() - began_cpu_s
    print(f"loaded at {len(mirror) / took_s:,.0f} keys/s")
    print(f"client CPU per key: {cpu_s / len(mirror) * 1e6:.2f} µs", flush=True)
    middle = own_bytes()
    same = {family.key(number): family.value(number) for number in range(family.pair_count)}
    taken, of_dict = middle - before, own_bytes() - middle
    print(f"memory: {taken / 2**20:.0f} MiB, {taken / of_dict:.2f} times that of the dict")
    if mirror != same:
        raise SystemExit("the mirror differs from the table")
    keys = [family.key(number) for number in range(min(READ_KEYS, family.pair_count))]
    print(f"read: mirror {read_ns(mirror, keys):.0f} ns, dict {read_ns(same, keys):.0f} ns")
    return mirror


def measure_delay(table: Table, family: Family, changes: list[float]) -> None:
    """Print the time from a put to the mirror's callback."""
    delays_ms, puts_ms = [], []
    for number in range(PUTS):
        changes.clear()
        began_s = time.monotonic()
        table.put(family.key(number), "new")
        puts_ms.append((time.monotonic() - began_s) * 1e3)
        while not changes:
            time.sleep(0)
        delays_ms.append((changes[0] - began_s) * 1e3)
    for name, times_ms in (("put to callback", delays_ms), ("put to response", puts_ms)):
        median_ms, late_ms = statistics.median(times_ms), statistics.quantiles(times_ms, n=100)[-1]
        print(f"{name}: median {median_ms:.2f} ms, p99 {late_ms:.2f} ms", flush=True)


@contextmanager
def reading(mirror: Mirror, key: bytes, what: str) -> Iterator[None]:
    """Read continuously during the block, and print the longest gap between two reads."""
    is_over = threading.Event()
    longest_s = 0.0

    def read() -> None:
        nonlocal longest_s
        last_s = time.monotonic()
        while not is_over.is_set():
            mirror[key]
            now_s = time.monotonic()
            last_s, longest_s = now_s, max(longest_s, now_s - last_s)

    reader = threading.Thread(target=read)
    reader.start()
    try:
        yield
    finally:
        is_over.set()
        reader.join()
    print(f"{what}: a reader waited at most {longest_s * 1e3:.0f} ms", flush=True)


def wait_until(holds: Callable[[], bool]) -> float:
    """Wait until *holds* returns true; return the elapsed seconds."""
    began_s = time.monotonic()
    while not holds():
        time.sleep(0.01)
    return time.monotonic() - began_s


def measure(db: Client, family: Family, directory: Path, restore: list[str]) -> None:
    """Load a mirror and change its table in various ways. *restore* is run as a subprocess."""
    table, changes = db.table(TABLE), list[float]()
    mirror = load(table, family, changes)
    measure_delay(table, family, changes)
    last, half = family.key(family.pair_count - 1), family.pair_count // 2
    with reading(mirror, last, "while nothing changes"):
        time.sleep(1)
    db.backup(directory, tables=[TABLE.decode()])
    with reading(mirror, last, "while half of the keys are deleted"):
        table.delete_range(end=family.key(half))
        took_s = wait_until(lambda: len(mirror) == family.pair_count - half)
    print(f"  up to date {took_s:.2f} s after the response")
    with reading(mirror, last, "while a restored table is reloaded"):
        subprocess.run(restore, check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        took_s = wait_until(lambda: len(mirror) == family.pair_count)
        time.sleep(1)
    print(f"  up to date {took_s:.2f} s after the response")


def main() -> None:
    """Run the benchmark and print the results."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--pairs", type=int, default=1_000_000)
    parser.add_argument("--value-bytes", type=int, default=100)
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="regatta-mirror-") as name:
        directory = Path(name)
        with Daemon(directory, Certificate.make(directory)) as daemon:
            family = Family(b"key-", given.pairs, given.value_bytes)
            fill(Target.of("regatta", daemon), family)
            ca = daemon.certificate.certificate_path
            with Client(f"localhost:{daemon.port}", ca=ca) as db:
                measure(db, family, directory, daemon.asking("restore", f"--dir={directory}"))


if __name__ == "__main__":
    main()
