"""Stores every paragraph of `apt-cache dumpavail` and reads all of it back in several ways.

    python -m bench.load.packages

The key is the package name and the value is its whole paragraph; Debian has about 60,000. Every
response is compared with the source, and the exit code is 1 if anything differs.
"""

import asyncio
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import grpc

from bench.load.client import CALL_TIMEOUT_S, put_all
from regatta.pb.regatta_pb2 import RangeRequest
from testing.daemon import KV, Certificate, Daemon
from testing.program import ProgramError

TABLE = b"packages"
PREFIX, PREFIX_END = b"python3-", b"python3."
CONCURRENCY = 128
EVERY_KEY = b"\0"

Pairs = dict[bytes, bytes]


class DifferenceError(Exception):
    """The daemon's response differs from the stored data."""


def read_paragraphs() -> Pairs:
    """Return the paragraphs by package name, in apt's order; the last of several versions wins."""
    dump = subprocess.run(["apt-cache", "dumpavail"], stdout=subprocess.PIPE, check=True).stdout
    pairs: Pairs = {}
    for paragraph in filter(bytes.strip, dump.split(b"\n\n")):
        name = next(
            line.removeprefix(b"Package:").strip()
            for line in paragraph.splitlines()
            if line.startswith(b"Package:")
        )
        pairs[name] = paragraph
    return pairs


def read_source() -> Pairs:
    """Return the paragraphs in key order, and print their size."""
    pairs = read_paragraphs()
    sizes = [*map(len, pairs.values())]
    print(
        f"source: {len(pairs):,} packages, {sum(sizes) / 1e6:.1f} MB, longest {max(sizes):,} bytes"
    )
    return dict(sorted(pairs.items()))


def expect_equal(what: str, found: object, expected: object) -> None:
    """Raise DifferenceError unless both are equal; dicts must also have the same order."""
    if isinstance(found, dict) and isinstance(expected, dict):
        for left, right in zip(found.items(), expected.items(), strict=False):
            if left != right:
                raise DifferenceError(f"{what}: found {left!r}, expected {right!r}")
        found, expected = len(found), len(expected)
    if found != expected:
        raise DifferenceError(f"{what}: found {found!r}, expected {expected!r}")


@contextmanager
def timed(what: str) -> Iterator[None]:
    """Print *what* and how long the block took, if it succeeds."""
    started_s = time.perf_counter()
    yield
    print(f"{what}: {time.perf_counter() - started_s:.2f} s, matches the source", flush=True)


def scan(calls: KV, start: bytes, end: bytes) -> tuple[Pairs, int]:
    """Return all keys and values in [start, end), and the number of Range requests needed."""
    pairs: Pairs = {}
    page_count = 0
    more = True
    while more:
        request = RangeRequest(table=TABLE, key=start, range_end=end, linearizable=True)
        page = calls.range(request, timeout=CALL_TIMEOUT_S)
        expect_equal("count of a page", page.count, len(page.kvs))
        pairs.update((pair.key, pair.value) for pair in page.kvs)
        page_count += 1
        more = page.more
        if more:
            start = page.kvs[-1].key + b"\0"
    return pairs, page_count


def iterate(calls: KV) -> tuple[Pairs, int]:
    """Return all keys and values in the table, and the number of response messages."""
    request = RangeRequest(table=TABLE, key=EVERY_KEY, range_end=EVERY_KEY)
    pairs: Pairs = {}
    pages = list(calls.iterate_range(request, timeout=CALL_TIMEOUT_S))
    for page in pages:
        expect_equal("count of a page", page.count, len(page.kvs))
        pairs.update((pair.key, pair.value) for pair in page.kvs)
    expect_equal("`more` flags", [page.more for page in pages], [True] * (len(pages) - 1) + [False])
    return pairs, len(pages)


def check_reads(calls: KV, source: Pairs, moment: str) -> None:
    """Read everything back in every way; raise DifferenceError on the first difference."""
    with timed(f"{moment}: {len(source):,} single-key reads"):
        for key, value in source.items():
            response = calls.range(RangeRequest(table=TABLE, key=key), timeout=CALL_TIMEOUT_S)
            found = {pair.key: pair.value for pair in response.kvs}
            expect_equal("single-key read", found, {key: value})
    started = {key: value for key, value in source.items() if key.startswith(PREFIX)}
    with timed(f"{moment}: prefix scan of {PREFIX.decode()}*, {len(started):,} keys"):
        found, _ = scan(calls, PREFIX, PREFIX_END)
        expect_equal("prefix scan", found, started)
    with timed(f"{moment}: count of all keys"):
        response = calls.range(
            RangeRequest(table=TABLE, key=EVERY_KEY, range_end=EVERY_KEY, count_only=True),
            timeout=CALL_TIMEOUT_S,
        )
        expect_equal("count", (response.count, len(response.kvs)), (len(source), 0))
    with timed(f"{moment}: paginated Range of all keys"):
        found, range_page_count = scan(calls, EVERY_KEY, EVERY_KEY)
        expect_equal("Range of all keys", found, source)
    with timed(f"{moment}: IterateRange of all keys"):
        found, page_count = iterate(calls)
        expect_equal("IterateRange", found, source)
    expect_equal("number of pages", page_count, range_page_count)
    print(f"{moment}: {page_count} pages with both methods")


def run(daemon: Daemon) -> None:
    """Store the source in *daemon*, check it, and check it again after kill -9."""
    source = read_source()
    daemon.start()
    took_s = asyncio.run(put_all(daemon, TABLE, source.items(), CONCURRENCY))
    print(
        f"stored by {len(source):,} Puts, {CONCURRENCY} at a time, in {took_s:.1f} s: "
        f"{len(source) / took_s:,.0f} puts/s with a Python client"
    )
    with daemon.channel() as channel:
        check_reads(KV(channel), source, "stored")
    daemon.kill_9()
    daemon.start()
    with daemon.channel() as channel:
        check_reads(KV(channel), source, "after kill -9")
    expect_equal("exit code of the daemon", daemon.stop(), 0)


def main() -> int:
    """Run all checks and return the exit code."""
    if shutil.which("apt-cache") is None:
        print("packages: needs apt-cache (Debian or a derivative)", file=sys.stderr)
        return 2
    with tempfile.TemporaryDirectory(prefix="regatta-packages-") as name:
        directory = Path(name)
        daemon = Daemon(directory, Certificate.make(directory))
        try:
            run(daemon)
        except (DifferenceError, ProgramError, grpc.RpcError) as error:
            print(f"packages: {error}", file=sys.stderr)
            return 1
        finally:
            daemon.kill_9()
    return 0


if __name__ == "__main__":
    sys.exit(main())
