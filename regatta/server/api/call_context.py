"""The per-request context that is passed to handlers."""

import asyncio
from collections.abc import Hashable, Iterable

from regatta.base import clock, effects
from regatta.base.errors import DEADLINE_PASSED, DEADLINE_PASSED_IN_WRITE, DeadlineExceeded
from regatta.base.http2 import Call
from regatta.base.printable import client_name
from regatta.base.wire._stamps import author_of
from regatta.server.net.client_identity import Peer
from regatta.tables.engine import Clearance
from regatta.tables.kv._permissions import PERMISSIONS, Permissions

NOBODY = Peer()  # a client with no address and no certificate


class Context:
    """The context of one gRPC or REST request."""

    __slots__ = (
        "_headers",
        "_proposed",
        "begun_s",
        "call",
        "client",
        "deadline_s",
        "hint",
        "is_handed_over",
        "peer",
        "permissions",
        "table_read",
    )

    def __init__(
        self,
        headers: Iterable[tuple[bytes, bytes]],
        peer: Peer,
        deadline_s: float | None,
        client: Hashable = None,
    ) -> None:
        self._headers = headers
        # Appended to a "table not found" error if the table name looks like a mistake; usually "".
        self.hint = ""
        # Requests with the same *client* share its limits. With None, the request has its own.
        self.client = object() if client is None else client
        # The client's address and the name in its certificate.
        self.peer = peer
        # On the event loop's clock; None for a request without a timeout. Handlers need not check
        # it: the router cancels them.
        self.deadline_s = deadline_s
        # Not the event loop's clock, which does not advance within an iteration.
        self.begun_s = clock.monotonic()
        self._proposed = False
        # The underlying call, if it is a gRPC stream without a timeout. The handler may hand the
        # stream over to native code, which is then responsible for ending it.
        self.call: Call | None = None
        self.is_handed_over = False
        # The caller's permissions; None if the node has no ACL file.
        self.permissions: Permissions | None = None
        # Set by Range: the revision and the incarnation of the table in its read snapshot.
        self.table_read = 0, b""

    @property
    def proposed(self) -> bool:
        """Whether the handler has proposed a write, which may then take effect after an error."""
        return self._proposed

    @proposed.setter
    def proposed(self, proposed: bool) -> None:
        """Record that errors no longer imply that nothing was done."""
        self._proposed = proposed
        effects.current().is_writing |= proposed

    def metadata(self, name: str) -> str | None:
        """Return the first value of the metadata key *name* (in lower case), or None."""
        wanted = name.encode()
        for key, value in self._headers:
            if key == wanted:
                return value.decode("latin-1")
        return None

    @property
    def is_administrator(self) -> bool:
        """Whether the caller may administer the node."""
        return self.permissions is None or self.permissions.allows_all(PERMISSIONS["admin"])

    @property
    def reads_everything(self) -> bool:
        """Whether the caller may read all keys of all tables."""
        return self.permissions is None or self.permissions.allows_all(PERMISSIONS["read"])

    @property
    def writes_everything(self) -> bool:
        """Whether the caller may write all keys of all tables."""
        return self.permissions is None or self.permissions.allows_all(PERMISSIONS["write"])

    @property
    def may_fail_over(self) -> bool:
        """Whether the caller may make the cluster stop accepting writes, for another cluster."""
        return self.permissions is None or self.permissions.allows_all(
            PERMISSIONS["failover"] | PERMISSIONS["admin"]
        )

    @property
    def subject(self) -> str:
        """The caller's name in the ACL file; empty if the node has none."""
        return "" if self.permissions is None else self.permissions.subject

    @property
    def caller_name(self) -> str:
        """The subject and address of an authorized caller, for the log."""
        client = client_name(self.peer)
        return f"{self.subject} ({client})" if self.subject else client

    def author(self, request: object = None) -> bytes:
        """Return the author of the caller's writes; *request* may say for whom it is forwarded."""
        forwarding = (getattr(request, field, b"") for field in ("forwarded_for", "forwarded_by"))
        return author_of(self.subject.encode(errors="replace"), *forwarding)

    def left_s(self, default_s: float) -> float:
        """Return the time until the deadline, or *default_s* if the request has none."""
        if self.deadline_s is None:
            return default_s
        return self.deadline_s - asyncio.get_running_loop().time()

    def may_see(self, table: bytes) -> bool:
        """Return whether the caller may know that *table* exists."""
        return self.permissions is None or self.permissions.concerns(table)

    def may_read(self, table: bytes, key: bytes = b"\0", range_end: bytes = b"\0") -> bool:
        """Return whether the caller may read a range of *table*, by default all of it."""
        return self.permissions is None or self.permissions.allows(
            PERMISSIONS["read"], table, key, range_end
        )

    def readable_prefixes(self, table: bytes) -> list[bytes]:
        """Return the prefixes of the keys that the caller may read in *table*; b"" for all keys."""
        return (
            [b""]
            if self.permissions is None
            else self.permissions.key_prefixes(PERMISSIONS["read"], table)
        )

    def may_write(self, table: bytes, key: bytes = b"\0", range_end: bytes = b"\0") -> bool:
        """Return whether the caller may write a range of *table*, by default all of it."""
        return self.permissions is None or self.permissions.allows(
            PERMISSIONS["write"], table, key, range_end
        )

    def may_measure(self, table: bytes) -> bool:
        """Return whether the caller may know the size of *table* and the number of its keys."""
        permissions = self.permissions
        if permissions is None or self.may_read(table):
            return True
        return permissions.allows(PERMISSIONS["admin"], table, b"\0", b"\0")

    def clearance(self, table: bytes) -> Clearance:
        """Return which compacted changes of *table* the caller may replicate or back up."""
        may_compact = self.permissions is None or self.permissions.allows(
            PERMISSIONS["admin"], table, b"\0", b"\0"
        )
        return Clearance.ALL if may_compact else Clearance.NONE

    def expired(self) -> DeadlineExceeded:
        """Return the deadline-exceeded error, which says if a write may still take effect."""
        return DeadlineExceeded(DEADLINE_PASSED_IN_WRITE if self.proposed else DEADLINE_PASSED)
