from collections.abc import Callable
from typing import Any, Self, TypeAlias, final

from regatta.base.http2 import NativeHandler
from regatta.base.measure import NativeCalls
from regatta.cluster.replica._leaders import Leaders
from regatta.storage import BatchReader
from regatta.tables.engine import NativeParts, Replica
from regatta.tables.kv._permissions import Access

# NativeParts without those for writes.
_ReaderParts: TypeAlias = tuple[BatchReader, Leaders, None, None, None, Callable[[int, Any], None]]

@final
class EtcdHandler(NativeHandler):
    """Serves Range, Put, DeleteRange and Txn without Python objects, where that is simple.

    It reads small ranges in key order, and proposes writes of a few single keys as they are sent.
    Any other request falls back to the router, and so does a write whose response turns out to be
    large: such a write has changed nothing.
    """

    def __new__(
        cls,
        name: bytes,
        node: int,
        parts: NativeParts | _ReaderParts,
        access: Access | None,
        *,
        is_read_only: bool,
        has_local_reads: bool,
        range_counts: memoryview | None = None,
    ) -> Self:
        """*range_counts* is memory for the NativeCalls of Range."""
    def share(self, served: memoryview) -> None:
        """Keep what is served in two shared numbers, which only the node's handler sets."""
    def serve(self, replica: Replica, cluster_id: int) -> None:
        """Serve the table from now on, for as long as it belongs to *replica*."""
    @property
    def calls(self) -> dict[str, NativeCalls]:
        """The counts of the calls that it has served, by path."""
