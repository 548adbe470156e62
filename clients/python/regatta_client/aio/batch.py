"""Many writes with few calls."""

from types import TracebackType
from typing import TYPE_CHECKING, Self

from regatta_client.arguments import Text, check_count, to_bytes
from regatta_client.values import Write

if TYPE_CHECKING:
    from regatta_client.aio.table import AsyncTable

pending_bytes_max = 1 << 20  # a request may have 4 MiB, and a value half of that


class AsyncBatch:
    """Writes that are sent together, in their order, as transactions.

    What is pending is sent when there is enough of it, and at the end of the block. If that is an
    error, what is pending then is not written.
    """

    def __init__(self, table: "AsyncTable", max_pending: int) -> None:
        check_count("max_pending", max_pending)
        if max_pending < 1:
            raise ValueError("max_pending must be at least 1")
        self._table = table
        self._max_pending = max_pending
        self._pending: list[Write] = []
        self._pending_bytes = 0
        self.count = 0  # of writes that are done

    async def put(self, key: Text, value: Text) -> None:
        """Store a pair. Raises RegattaError for this write or one before it."""
        key, value = to_bytes(key, "key"), to_bytes(value, "value")
        await self._add((key, value), len(key) + len(value))

    async def delete(self, key: Text) -> None:
        """Delete a key. Raises RegattaError for this write or one before it."""
        key = to_bytes(key, "key")
        await self._add((key, None), len(key))

    async def flush(self) -> None:
        """Send what is pending, and return once it is written."""
        pending, self._pending, self._pending_bytes = self._pending, [], 0
        if pending:
            await self._table._write_many(pending)
            self.count += len(pending)

    async def _add(self, write: Write, size_bytes: int) -> None:
        self._pending.append(write)
        self._pending_bytes += size_bytes
        if len(self._pending) >= self._max_pending or self._pending_bytes >= pending_bytes_max:
            await self.flush()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        if error is None:
            await self.flush()
