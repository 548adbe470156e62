from typing import Self, final

from regatta.storage._read_snapshot import ReadSnapshot

@final
class HashScan:
    """Computes the 64-bit FNV-1 hash over table name, key and value, in time slices."""

    def __new__(cls, snapshot: ReadSnapshot, table: bytes | None = None) -> Self:
        """Hash all tables, or only *table*."""
    @property
    def snapshot(self) -> ReadSnapshot: ...
    def work(self, slice_ns: int) -> bool:
        """Continue for *slice_ns*, without the GIL. Returns True at the end, or when cancelled.

        Raises DataLoss for a damaged record.
        """
    def result(self) -> int:
        """Return the hash; it is meaningless if the work was cancelled."""

@final
class ReadTxn:
    """Runs an encoded Txn whose operations are all ranges, in time slices."""

    def __new__(
        cls, snapshot: ReadSnapshot, table_id: int, message: bytes, revision: int = 0
    ) -> Self: ...
    @property
    def snapshot(self) -> ReadSnapshot: ...
    def work(self, slice_ns: int) -> bool:
        """Continue for *slice_ns*, without the GIL. Returns True at the end, or when cancelled."""
    def result(self) -> tuple[int, bool, bytes]:
        """Return (packed status, failure branch, CommandResult or error text)."""

def extend_hash(data: bytes | bytearray, hash: int = ...) -> int:
    """Return the hash of a HashScan that continues with *data*, or that begins with it."""
