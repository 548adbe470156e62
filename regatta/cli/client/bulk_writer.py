"""Writes many keys in large requests, with the same result as sequential writes."""

from collections import deque
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor, wait
from types import TracebackType
from typing import Self

from regatta.cli.formats._puts import Batch, Puts
from regatta_client import Table
from regatta_client.blocking.bulk import put_encoded
from regatta_client.blocking.staging import Staging, operations_max

in_flight_max = 4  # requests
abandon_s = 2.0  # how long a failed load waits for a write to a hidden table
pairs_max, bytes_max = 1000, 1 << 20  # per transaction; the last value may exceed the byte limit


def table_writer(table: Table) -> "BulkWriter":
    """Return a writer that sends concurrent transactions to a table."""

    def send(batch: Batch) -> None:
        put_encoded(table, batch.encoded(), has_ttl=batch.has_ttl)

    return BulkWriter(send, pairs_max, is_concurrent=True)


def staging_writer(staging: Staging) -> "BulkWriter":
    """Return a writer that fills a hidden table, one request at a time."""

    def send(batch: Batch) -> None:
        staging.write_encoded(batch.encoded())

    return BulkWriter(send, operations_max, is_concurrent=False)


class BulkWriter:
    """Buffers writes. Errors are raised by a later write(), or when the block exits."""

    def __init__(self, send: Callable[[Batch], None], keys_max: int, *, is_concurrent: bool):
        """*send* stores up to *keys_max* keys. Other threads call it, in order or concurrently."""
        self._store, self._keys_max, self._is_concurrent = send, keys_max, is_concurrent
        self._threads = ThreadPoolExecutor(in_flight_max if is_concurrent else 1)
        self._in_flight: deque[tuple[Batch, Future[None], int]] = deque()
        self._batch = Batch(keys_max, bytes_max)  # the next request
        self._put_count = 0
        self.stored = 0  # number of leading puts that are all known to be stored

    def write(self, puts: Puts) -> None:
        """Queue puts."""
        start = 0
        while start < len(puts):
            end = self._batch.take(puts, start)
            self._put_count += end - start
            start = end
            if self._batch.is_full:
                self._send()

    def finish(self) -> None:
        """Wait until all queued writes are stored."""
        self._send()
        while self._in_flight:
            self._wait()

    def _send(self) -> None:
        batch, self._batch = self._batch, Batch(self._keys_max, bytes_max)
        # Concurrent transactions may commit in any order, so they must not share a key.
        while len(self._in_flight) == in_flight_max or (
            self._is_concurrent and any(batch.shares_key(sent) for sent, _, _ in self._in_flight)
        ):
            self._wait()
        if batch:
            future = self._threads.submit(self._store, batch)
            self._in_flight.append((batch, future, self._put_count))

    def _wait(self) -> None:
        self._in_flight[0][1].result()
        self.stored = self._in_flight.popleft()[2]

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        try:
            if error is None:
                self.finish()
        finally:
            # Concurrent writes take effect at once, so the caller must learn which ones did.
            self._threads.shutdown(wait=self._is_concurrent, cancel_futures=True)
            wait([future for _, future, _ in self._in_flight if future.running()], abandon_s)
            while self._in_flight and has_succeeded(self._in_flight[0][1]):
                self.stored = self._in_flight.popleft()[2]


def has_succeeded(future: "Future[None]") -> bool:
    """Return whether a future has completed without an error or cancellation."""
    return future.done() and not future.cancelled() and future.exception() is None
