"""Measures the cost of long streams: IterateRange over a large table, and a stalled reader.

    python -m bench.load.scan [--pairs=2000000] [--value-bytes=1024] [--flag=...]

One client reads the whole table while a second one has started the same scan and stopped reading.
A third client reads single keys. The daemon's memory is sampled throughout. The stalled reader must
be disconnected, and must not slow down the other two.
"""

import argparse
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

import grpc

from bench.load.pairs import TABLE, Family
from bench.load.servers import Target
from bench.load.table import drive, fill
from regatta.base import limits
from regatta.pb.regatta_pb2 import RangeRequest
from testing import processes
from testing.daemon import KV, Certificate, Daemon
from testing.program import ProgramError

EVERYTHING = RangeRequest(table=TABLE, key=b"\0", range_end=b"\0")
SAMPLE_S = 0.05
# Limits how much the stalled reader receives before it stalls.
STALLED_WINDOW = (("grpc.http2.lookahead_bytes", 65536), ("grpc.http2.bdp_probe", 0))


class Meter:
    """Samples the daemon's memory until it is stopped."""

    def __init__(self, process_id: int) -> None:
        self._process_id = process_id
        self._done = threading.Event()
        self.first_bytes = self.most_bytes = processes.own_bytes(process_id)
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def _run(self) -> None:
        while not self._done.wait(SAMPLE_S):
            self.most_bytes = max(self.most_bytes, processes.own_bytes(self._process_id))

    def stop(self) -> None:
        """Stop sampling."""
        self._done.set()
        self._thread.join()

    def __str__(self) -> str:
        grown = (self.most_bytes - self.first_bytes) / 2**20
        return f"{self.first_bytes / 2**20:.0f} MiB before, peak growth {grown:.0f} MiB"


def read_all(daemon: Daemon, family: Family) -> str:
    """Read the whole table in one stream, and check that it is complete, ordered and correct."""
    count = size = pages = 0
    begun_s = time.monotonic()
    with daemon.channel() as channel:
        for page in KV(channel).iterate_range(EVERYTHING, timeout=600):
            for pair in page.kvs:
                if pair.key != family.key(count) or pair.value != family.value(count):
                    raise ProgramError(f"record {count} is wrong: {pair.key!r}")
                count += 1
            size += page.ByteSize()
            pages += 1
    took_s = time.monotonic() - begun_s
    if count != family.pair_count:
        raise ProgramError(f"received {count:,} of {family.pair_count:,} keys")
    return (
        f"{count:,} keys, {size / 2**30:.2f} GiB in {pages:,} messages, "
        f"{took_s:.1f} s, {size / took_s / 1e6:.0f} MB/s"
    )


class StalledReader:
    """A client that starts a full scan and then stops reading."""

    def __init__(self, daemon: Daemon) -> None:
        credentials = daemon.certificate.client_credentials()
        self._channel = grpc.secure_channel(
            f"localhost:{daemon.port}",
            credentials,
            (*STALLED_WINDOW, ("grpc.max_receive_message_length", -1)),
        )
        self._stream = KV(self._channel).iterate_range(EVERYTHING, timeout=600)
        next(self._stream)

    def outcome(self) -> str:
        """Resume reading and describe how the stream failed; raise ProgramError if it completes."""
        count = 0
        try:
            for page in self._stream:
                count += len(page.kvs)
        except grpc.RpcError as error:
            return f"{error.code().name}: {error.details()}, after {count:,} more keys"
        finally:
            self._channel.close()
        raise ProgramError("the stalled reader was not disconnected")


def ask_steadily(target: Target, family: Family, seconds: float) -> str:
    """Read single keys at a fixed rate; return a summary."""
    found = drive(
        target, family, "--shape=8x4", "--rate=2000", f"--seconds={seconds}", "--keys=uniform"
    )
    if found is None:
        raise ProgramError("the daemon does not implement Range")
    return (
        f"{found.request_count / found.took_s:,.0f} reads/s, verified; p50 {found.p50_ms:.2f} ms, "
        f"p99 {found.p99_ms:.2f} ms, longest {found.longest_ms:.0f} ms"
    )


def in_background(work: Callable[[], str], results: list[str]) -> threading.Thread:
    """Run *work* in a thread, which appends the result to *results*."""

    def run() -> None:
        results.append(work())

    thread = threading.Thread(target=run)
    thread.start()
    return thread


def measure(daemon: Daemon, given: argparse.Namespace) -> None:
    """Fill the table, scan it, and print the results."""
    family = Family(b"key-", given.pairs, given.value_bytes)
    target = Target.of("regatta", daemon)
    fill(target, family)
    print(f"single reads alone: {ask_steadily(target, family, 10)}", flush=True)
    meter = Meter(daemon.process_id)
    print(f"scan alone: {read_all(daemon, family)}", flush=True)
    meter.stop()
    print(f"  memory: {meter}", flush=True)
    meter, stalled, results = Meter(daemon.process_id), StalledReader(daemon), list[str]()
    wait_s = limits.scan_idle_s_max + 5
    thread = in_background(lambda: ask_steadily(target, family, wait_s), results)
    print(f"scan with a stalled reader and single reads: {read_all(daemon, family)}", flush=True)
    thread.join()
    meter.stop()
    if not results:
        raise ProgramError("a single-key read failed or returned wrong data")
    print(f"  single reads: {results[0]}")
    print(f"  memory: {meter}")
    print(f"  the reader that stalled for {wait_s:.0f} s: {stalled.outcome()}", flush=True)


def main() -> None:
    """Run the benchmark and print the results."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--pairs", type=int, default=2_000_000)
    parser.add_argument("--value-bytes", type=int, default=1024)
    parser.add_argument("--flag", action="append", default=[], help="a flag for the daemon")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="regatta-scan-") as name:
        directory = Path(name)
        with Daemon(directory, Certificate.make(directory), *given.flag) as daemon:
            measure(daemon, given)


if __name__ == "__main__":
    main()
