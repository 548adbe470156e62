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

PATHS: tuple[str, str, str]  # method paths, in the order of their counters

@final
class SessionRead(PendingRead):
    """A linearizable single-key read that waits for the leader's confirmation."""

    @property
    def message(self) -> bytes:
        """The encoded RangeRequest."""
    def begin(self) -> None:
        """Read the key from a new snapshot, and send the response."""
    def fail(self, error: RegattaError) -> None:
        """Send an error."""
    @property
    def is_wanted(self) -> bool:
        """Whether the client is still waiting. Sends an error if its deadline has passed."""

@final
class ReadHandler(NativeHandler):
    """Serves Range, IterateRange, and a Txn of up to *txn_keys_max* single-key reads."""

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
        """*counts*, if given, is the memory for the counters: 3 * 35 unsigned 64-bit integers.

        *confirm* is called with a group and a PendingRead. It must arrange for the read's begin()
        to be called once the node is up to date, but not before *confirm* returns. Without
        *confirm*, linearizable reads that must wait fall back to the router, as do requests that
        *access*
        denies.
        """
    @property
    def calls(self) -> dict[str, NativeCalls]:
        """The handler's request counters, by method path."""
