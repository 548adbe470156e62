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
    """A write of an HTTP/2 call that waits for its response.

    Once it is in the log, it is applied even if the client cancels it or its deadline passes.
    Before that it is dropped if no leader is known. After the deadline the client gets an error.
    """

@final
class WriteHandler(NativeHandler):
    """Proposes writes of single keys and small Txns without pairs, and responds once applied.

    *groups* has all tables by name; those in *read_only* can't be written to. *schedule* is called
    after writes were added to a group. *refuse_new* is called with a name that is not in *groups*,
    and whether the write adds data; it returns an error, or None if the table may be created.

    Invalid and unusual requests, and those that *access* does not allow, go to the router. Only if
    too many writes wait, or if *refuse_new* returns an error, the handler refuses a write itself.
    Deadlines are set by *clock*, once it is open. *hold* is called with renewals that may wait, and
    returns whether it will propose them. Writes to tables that are *followed* go to the router.
    So do writes that add a TTL, until *knows_added_ttls* says that all members can apply them.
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
        """The counts of the handler's calls, by the method's path."""
