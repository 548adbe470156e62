"""Observes a daemon's memory and another client's requests during an attack."""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Self

import grpc

from regatta.base.limits import KIB, MIB
from regatta.pb.regatta_pb2 import PutRequest, RangeRequest
from testing.daemon import KV, Certificate, Daemon
from testing.waiting import TIMEOUT_S

SMALL_READ = RangeRequest(table=b"abuse", key=b"small")
LARGE_READ = RangeRequest(table=b"abuse", key=b"large")


@contextmanager
def prepared_daemon(folder: Path, *flags: str) -> Iterator[Daemon]:
    """Start a daemon, write the values that attacks read, and warm it up with a large read."""
    with Daemon(folder, Certificate.make(folder), *flags) as daemon:
        with daemon.channel() as channel:
            calls = KV(channel)
            for read, value in ((SMALL_READ, b"value"), (LARGE_READ, bytes(2 * MIB - KIB))):
                put = PutRequest(table=read.table, key=read.key, value=value)
                calls.put(put, timeout=TIMEOUT_S)
            calls.range(LARGE_READ, timeout=TIMEOUT_S)
        yield daemon


class Watch:
    """A context manager that reads from the daemon and samples its memory in the background."""

    def __init__(self, daemon: Daemon) -> None:
        self.daemon = daemon
        self.responses = 0
        self.failures: list[str] = []
        self.slowest_s = 0.0
        self.before_bytes = self.peak_bytes = self.after_bytes = daemon.resident_bytes()
        self._done = threading.Event()
        self._threads = [threading.Thread(target=target) for target in (self._call, self._measure)]

    def _call(self) -> None:
        with self.daemon.channel() as channel:
            calls = KV(channel)
            while not self._done.is_set():
                start_s = time.monotonic()
                try:
                    calls.range(SMALL_READ, timeout=TIMEOUT_S)
                    self.responses += 1
                except grpc.RpcError as error:
                    self.failures.append(str(error))
                self.slowest_s = max(self.slowest_s, time.monotonic() - start_s)
                self._done.wait(0.02)

    def _measure(self) -> None:
        while not self._done.wait(0.02):
            self.peak_bytes = max(self.peak_bytes, self.daemon.resident_bytes())

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *unused: object) -> None:
        time.sleep(0.3)  # Keep observing while the daemon cleans up after the attack.
        self._done.set()
        for thread in self._threads:
            thread.join()
        self.after_bytes = self.daemon.resident_bytes()
