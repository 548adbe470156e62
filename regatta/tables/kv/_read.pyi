from collections.abc import Callable
from typing import Self, final

from typing_extensions import Buffer

from regatta.base.errors import RegattaError
from regatta.base.http2 import NativeHandler
from regatta.base.measure import NativeCalls
from regatta.cluster.replica._leaders import Leaders
from regatta.cluster.replica.replica import PendingRead
from regatta.storage import BatchReader
from regatta.tables.kv._permissions import Access

PATHS: tuple[str, str, str]  # of the methods, in the order of their counts

@final
class SessionRead(PendingRead):
    """A linearizable read of one key that waits for the leader's confirmation."""

    @property
    def message(self) -> bytes:
        """The encoded RangeRequest."""
    def begin(self) -> None:
        """Read the key from a new snapshot, and send the response."""
    def fail(self, error: RegattaError) -> None:
        """Send an error."""
    @property
    def is_wanted(self) -> bool:
        """Whether the client still waits; after its deadline this sends an error."""

@final
class ReadHandler(NativeHandler):
    """Answers Range, IterateRange, and a Txn of up to *txn_keys_max* reads of single keys."""

    def __new__(
        cls,
        view: BatchReader,
        replica: int,
        leaders: Leaders,
        counts: Buffer | None = None,
        confirm: Callable[[int, SessionRead], None] | None = None,
        access: Access | None = None,
        txn_keys_max: int = 0,
    ) -> Self:
        """*counts*, if given, is the memory for counts: 3 * 35 unsigned 64-bit numbers.

        *confirm* is called with a group and a PendingRead, and calls its begin() once the node has
        the newest data, but not before it returns. Without *confirm*, linearizable reads that must
        wait go to the router, as do calls that *access* does not allow.
        """
    @property
    def calls(self) -> dict[str, NativeCalls]:
        """The counts of the handler's calls, by the method's path."""
