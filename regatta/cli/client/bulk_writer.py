"""Stores many pairs with several transactions at once, as if it were one after the other."""

from collections import deque
from collections.abc import Set
from concurrent.futures import Future, ThreadPoolExecutor
from types import TracebackType
from typing import Self

from regatta_client import Put, Table

under_way_max = 4  # transactions
pairs_max, bytes_max = 1000, 1 << 20  # of one, but for what the last value has more


class BulkWriter:
    """Takes pairs for a table. Errors come with a later pair, or at the end of the block."""

    def __init__(self, table: Table) -> None:
        self._table = table
        self._threads = ThreadPoolExecutor(under_way_max)
        self._under_way: deque[tuple[Set[bytes], Future[None], int]] = deque()
        self._pairs: dict[bytes, Put] = {}  # that are sent next; of equal keys, the last one
        self._taken = 0  # pairs that put() was called with
        self.stored = 0  # so many of them are stored, from the first one on without a gap
        self._size_bytes = 0

    def put(self, key: bytes, value: bytes, left_ms: int = 0) -> None:
        """Store a pair soon, which ends after *left_ms* unless that is 0."""
        self._pairs[key] = Put(key, value, ttl_s=left_ms / 1000 if left_ms else None)
        self._taken += 1
        self._size_bytes += len(key) + len(value)
        if len(self._pairs) >= pairs_max or self._size_bytes >= bytes_max:
            self._send()

    def finish(self) -> None:
        """Return once all pairs are stored."""
        self._send()
        while self._under_way:
            self._wait()

    def _send(self) -> None:
        pairs, self._pairs, self._size_bytes = self._pairs, {}, 0
        # Nobody knows which of two transactions is done first: they have no key in common.
        while len(self._under_way) == under_way_max or not all(
            pairs.keys().isdisjoint(keys) for keys, _, _ in self._under_way
        ):
            self._wait()
        if pairs:
            future = self._threads.submit(self._write, pairs)
            self._under_way.append((pairs.keys(), future, self._taken))

    def _wait(self) -> None:
        self._under_way[0][1].result()
        self.stored = self._under_way.popleft()[2]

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
            while self._under_way and is_done(self._under_way[0][1]):
                self.stored = self._under_way.popleft()[2]


def is_done(future: "Future[None]") -> bool:
    """Tell whether what was asked for was done, and neither failed nor was given up."""
    return future.done() and not future.cancelled() and future.exception() is None
