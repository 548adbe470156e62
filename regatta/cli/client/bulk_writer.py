"""Writes many keys in large requests, with the same result as sequential writes."""

from collections import deque
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor, wait
from threading import Lock
from types import TracebackType
from typing import Self

from regatta.base import clock
from regatta.cli.formats._puts import Batch, Puts
from regatta_client import InvalidArgument, ResourceExhausted, Table
from regatta_client.blocking.bulk import as_one_change, put_encoded
from regatta_client.blocking.staging import Staging, operations_max

in_flight_max = 4  # requests
abandon_s = 2.0  # how long a failed load waits for a write to a staged table
pairs_max, bytes_max = 1000, 1 << 20  # per request; the last value may exceed the byte limit
# After this many puts, input that arrives faster than it is stored is sent in larger requests.
large_after = 16_000
# Such input is also sorted, if necessary, in windows of this size. A node copies each page that a
# commit changes, so scattered keys cost it several times as much as adjacent ones.
window_pairs_max, window_bytes_max = 400_000, 32 << 20
window_s = 5.0  # input that takes longer to fill a window is slow


def table_writer(table: Table) -> "BulkWriter":
    """Return a writer that sends concurrent transactions to a table, as one change."""
    table, accepts_large = as_one_change(table), True
    beginning, has_begun = Lock(), False

    def send(batch: Batch) -> int:
        nonlocal accepts_large
        if accepts_large or len(batch) <= pairs_max:
            try:
                return put_encoded(table, batch.encoded(), has_ttl=batch.has_ttl)
            except (InvalidArgument, ResourceExhausted):  # as with a low --txn.max-operations
                if len(batch) <= pairs_max:
                    raise
                accepts_large = False
        return max(map(send, batch.sorted_parts(pairs_max, bytes_max)))

    def send_first_alone(batch: Batch) -> int:
        nonlocal has_begun
        with beginning:  # the other requests need the revision of the first
            if not has_begun:
                revision = send(batch)
                has_begun = True
                return revision
        return send(batch)

    return BulkWriter(send_first_alone, is_concurrent=True)


def staging_writer(staging: Staging) -> "BulkWriter":
    """Return a writer that fills a staged table, one request at a time."""
    return BulkWriter(lambda batch: staging.write_encoded(batch.encoded()), is_concurrent=False)


class BulkWriter:
    """Buffers writes. Errors are raised by a later write(), or when the block exits."""

    def __init__(self, send: Callable[[Batch], int | None], *, is_concurrent: bool) -> None:
        """*send* stores a batch, and returns its revision if it has one.

        Other threads call it, in order or concurrently.
        """
        self._store, self._is_concurrent = send, is_concurrent
        self._threads = ThreadPoolExecutor(in_flight_max if is_concurrent else 1)
        self._in_flight: deque[tuple[Batch, Future[int | None], int]] = deque()
        self._batch, self._is_window = Batch(pairs_max, bytes_max), False  # being filled
        self._put_count = self._sent_count = 0
        self._sent_s = 0.0
        self.stored = 0  # number of leading puts that are all known to be stored
        self.stored_later = 0  # other puts that are known to be stored
        self.revision = 0  # the highest of the stored batches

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
        batch = self._batch
        # Filling a window takes longer than storing the small request before it.
        is_behind = not all(future.done() for _, future, _ in self._in_flight) or (
            self._is_window and clock.monotonic() < self._sent_s + window_s
        )
        is_scattered = batch.descent_count() > len(batch) // 16
        if self._is_window:
            # The rest of the previous window keeps the node busy while this one is sorted.
            parts = batch.sorted_parts(operations_max, bytes_max)
            while self._in_flight:
                self._wait()
        else:
            parts = [batch] if batch else []
            # Concurrent transactions may commit in any order, so they must not share a key.
            while len(self._in_flight) >= in_flight_max or (
                self._is_concurrent
                and any(batch.shares_key(sent) for sent, _, _ in self._in_flight)
            ):
                self._wait()
        for part in parts:
            count = self._put_count if part is parts[-1] else self._sent_count
            self._in_flight.append((part, self._threads.submit(self._store, part), count))
        self._sent_count, self._sent_s = self._put_count, clock.monotonic()
        is_large = is_behind and self._put_count >= large_after
        self._is_window = is_large and is_scattered
        if self._is_window:
            self._batch = Batch(window_pairs_max, window_bytes_max)
        else:
            self._batch = Batch(operations_max if is_large else pairs_max, bytes_max)

    def _wait(self) -> None:
        self.revision = max(self.revision, self._in_flight[0][1].result() or 0)
        batch, _, count = self._in_flight.popleft()
        self.stored_later = self.stored_later + len(batch) if count == self.stored else 0
        self.stored = count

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
                self._wait()
            self.stored_later += sum(
                len(batch) for batch, future, _ in self._in_flight if has_succeeded(future)
            )


def has_succeeded(future: "Future[int | None]") -> bool:
    """Return whether a future has completed without an error or cancellation."""
    return future.done() and not future.cancelled() and future.exception() is None
