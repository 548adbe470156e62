from typing import Self, final

from regatta.storage import ReadSnapshot

@final
class EtcdScan:
    """Reads one page of a range, in time slices. It neither sorts nor checks the revision.

    *revision* is an earlier revision of the table id's era, or 0. *request* is an encoded
    RangeRequest. *position* has the first key, the numbers of keys counted and returned so far,
    and whether the limit has left out a key. Unless *counts_all*, the range ends at the limit.
    """

    def __new__(
        cls,
        snapshot: ReadSnapshot,
        table_id: int,
        revision: int,
        request: bytes,
        position: tuple[bytes, int, int, bool],
        counts_all: bool,
    ) -> Self: ...
    @property
    def snapshot(self) -> ReadSnapshot: ...
    def work_briefly(self) -> bool:
        """Read as much as the event loop may. Returns True if that was the whole range."""
    def work(self, slice_ns: int) -> bool:
        """Read 1,000 keys, and more for *slice_ns*. Returns True when the page is complete."""
    def take(self) -> tuple[bytes, tuple[bytes, int, int, bool]]:
        """Return the encoded field `kvs`, and the next position; its key is empty at the end."""

@final
class EtcdReadTxn:
    """Runs a prepared TxnRequest without writes, whose response may have *size_max* bytes."""

    def __new__(
        cls, snapshot: ReadSnapshot, table_id: int, changed: int, request: bytes, size_max: int
    ) -> Self: ...
    @property
    def snapshot(self) -> ReadSnapshot: ...
    def work(self, slice_ns: int) -> bool:
        """Run the whole transaction, without the GIL. Returns True."""
    def result(self) -> bytes:
        """Return the encoded TxnResponse without a header, or raise the transaction's error."""
