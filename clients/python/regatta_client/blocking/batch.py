# Generated from aio/batch.py by `make python-client`. Do not edit.
"""Groups many writes into few requests."""

from collections.abc import Sequence
from types import TracebackType
from typing import Protocol, Self

from regatta_client.arguments import Text, check_count, to_bytes
from regatta_client.errors import RegattaError, after_other_writes
from regatta_client.reasons import Outcome
from regatta_client.values import Write

pending_bytes_max = 1 << 20  # a request is limited to 4 MiB, and a value to half of that


class Writer(Protocol):
    """The part of a table that a batch uses."""

    _change_id: int | None

    def _write_many(self, writes: Sequence[Write]) -> object:
        """Apply *writes* in one transaction. Raises RegattaError."""


class Batch:
    """Collects writes and sends them in order, as transactions.

    Pending writes are sent when the batch is full, and at the end of the `with` block. If the block
    raises an exception, the pending writes are discarded. The history has the writes of a block as
    one change; without a block, those up to each call of flush().
    """

    def __init__(self, table: Writer, max_pending: int) -> None:
        check_count("max_pending", max_pending)
        if max_pending < 1:
            raise ValueError("max_pending must be at least 1")
        self._table = table
        self._max_pending = max_pending
        self._pending: list[Write] = []
        self._pending_bytes = 0
        self._is_in_block = False
        self.count = 0  # completed writes

    def put(self, key: Text, value: Text) -> None:
        """Store a key. Raises RegattaError for this write or an earlier one."""
        key, value = to_bytes(key, "key"), to_bytes(value, "value")
        self._add((key, value), len(key) + len(value))

    def delete(self, key: Text) -> None:
        """Delete a key. Raises RegattaError for this write or an earlier one."""
        key = to_bytes(key, "key")
        self._add((key, None), len(key))

    def flush(self) -> None:
        """Send the pending writes, and wait until they are stored."""
        self._send()
        if not self._is_in_block:
            self._table._change_id = 0

    def _send(self) -> None:
        pending, self._pending, self._pending_bytes = self._pending, [], 0
        if pending:
            try:
                self._table._write_many(pending)
            except RegattaError as error:
                if self.count:
                    after_other_writes(error)
                raise
            self.count += len(pending)

    def _add(self, write: Write, size_bytes: int) -> None:
        self._pending.append(write)
        self._pending_bytes += size_bytes
        if len(self._pending) >= self._max_pending or self._pending_bytes >= pending_bytes_max:
            try:
                self._send()
            except RegattaError as error:
                if error.outcome is Outcome.APPLIED:  # the rest of the batch is never sent
                    error.outcome = Outcome.UNKNOWN
                raise

    def __enter__(self) -> Self:
        self._is_in_block, self._table._change_id = True, 0
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._is_in_block = False
        if error is None:
            self.flush()
