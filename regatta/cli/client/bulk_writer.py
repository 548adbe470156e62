"""Writes many keys in concurrent transactions, with the same result as sequential writes."""

from collections import deque
from collections.abc import Set
from concurrent.futures import Future, ThreadPoolExecutor
from types import TracebackType
from typing import Self

from regatta_client import Put, Table

in_flight_max = 4  # transactions
pairs_max, bytes_max = 1000, 1 << 20  # per transaction; the last value may exceed the byte limit


class BulkWriter:
    """Buffers writes to a table. Errors are raised by a later put(), or when the block exits."""

    def __init__(self, table: Table) -> None:
        self._table = table
        self._threads = ThreadPoolExecutor(in_flight_max)
        self._in_flight: deque[tuple[Set[bytes], Future[None], int]] = deque()
        self._pairs: dict[bytes, Put] = {}  # the next transaction; the last write to a key wins
        self._put_count = 0  # number of put() calls
        self.stored = 0  # number of leading put() calls that are all known to be stored
        self._size_bytes = 0

    def put(self, key: bytes, value: bytes, ttl_ms: int = 0) -> None:
        """Queue a write. The key expires after *ttl_ms*, or never if that is 0."""
        self._pairs[key] = Put(key, value, ttl_s=ttl_ms / 1000 if ttl_ms else None)
        self._put_count += 1
        self._size_bytes += len(key) + len(value)
        if len(self._pairs) >= pairs_max or self._size_bytes >= bytes_max:
            self._send()

    def finish(self) -> None:
        """Wait until all queued writes are stored."""
        self._send()
        while self._in_flight:
            self._wait()

    def _send(self) -> None:
        pairs, self._pairs, self._size_bytes = self._pairs, {}, 0
        # Concurrent transactions may commit in any order, so they must not share a key.
        while len(self._in_flight) == in_flight_max or not all(
            pairs.keys().isdisjoint(keys) for keys, _, _ in self._in_flight
        ):
            self._wait()
        if pairs:
            future = self._threads.submit(self._write, pairs)
            self._in_flight.append((pairs.keys(), future, self._put_count))

    def _wait(self) -> None:
        self._in_flight[0][1].result()
        self.stored = self._in_flight.popleft()[2]

    def _write(self, pairs: dict[bytes, Put]) -> None:
        self._table.txn(then=list(pairs.values()))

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
            self._threads.shutdown(cancel_futures=True)
            while self._in_flight and has_succeeded(self._in_flight[0][1]):
                self.stored = self._in_flight.popleft()[2]


def has_succeeded(future: "Future[None]") -> bool:
    """Return whether a future has completed without an error or cancellation."""
    return future.done() and not future.cancelled() and future.exception() is None
