from collections.abc import Callable
from typing import Self, final

from regatta.base.errors import RegattaError
from regatta.base.http2 import NativeHandler
from regatta.base.measure import NativeCalls
from regatta.cluster.replica._cluster_clock import ClusterClock
from regatta.cluster.replica._leaders import Leaders
from regatta.cluster.replica._pending import Backlog, PendingWrite
from regatta.cluster.replica.replica import Replica
from regatta.tables.kv._permissions import Access

@final
class SessionWrite(PendingWrite):
    """A write request on an HTTP/2 stream that waits for its response.

    Once it is in the log, it is applied even if the client cancels it or its deadline passes.
    Before that, it is dropped if no leader is known. After the deadline the client gets an error.
    """

@final
class WriteHandler(NativeHandler):
    """Proposes single-key writes and small Txns that return no keys, and responds once applied.

    *groups* has all tables by name; those in *read_only* cannot be written to. *schedule* is called
    after writes are added to a group. *refuse_new* is called with a name that is not in *groups*
    and whether the write adds data; it returns an error, or None if the table may be created.
    Expiry times are computed from *clock*, once it is open. *hold* is called with renewals that may
    be delayed, and returns whether it will propose them itself.

    The following fall back to the router: invalid and unusual requests, requests that *access*
    denies, writes to *followed* tables, and writes that add a TTL until *knows_added_ttls* reports
    that all members support them. The handler itself rejects a write only if too many writes are
    pending or *refuse_new* returns an error.
    """

    def __new__(
        cls,
        backlog: Backlog,
        groups: dict[bytes, Replica],
        read_only: frozenset[bytes],
        schedule: Callable[[Replica], None],
        node: int,
        leaders: Leaders,
        refuse_new: Callable[[bytes, bool], RegattaError | None] | None = None,
        txn_operations_max: int = ...,
        access: Access | None = None,
        clock: ClusterClock | None = None,
        hold: Callable[[Replica, PendingWrite], bool] | None = None,
        followed: set[bytes] | None = None,
        knows_added_ttls: Callable[[], bool] = ...,
    ) -> Self: ...
    @property
    def calls(self) -> dict[str, NativeCalls]:
        """The handler's request counters, by method path."""
