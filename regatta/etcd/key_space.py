"""A table as an etcd key space: its revisions, its response headers, and proposals to its log."""

import asyncio
import hashlib
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Protocol, TypeVar

from google.protobuf.message import Message

from regatta.base import limits
from regatta.base.errors import (
    NO_KEY_SPACES,
    OutOfRange,
    Reason,
    RegattaError,
    Unavailable,
    table_read_only,
)
from regatta.base.printable import table_name
from regatta.etcd import errors
from regatta.etcd.callers import Caller
from regatta.etcd.pb.rpc_pb2 import ResponseHeader
from regatta.etcd.request_limits import DEFAULT_LIMITS, RequestLimits
from regatta.pb.members_pb2 import KEY_SPACES
from regatta.pb.mvcc_pb2 import Command, CommandResult
from regatta.storage import TableState
from regatta.tables.engine import Engine, Moment, ReadSnapshot, Replica, Timeline, readable
from regatta.tables.history.skipped import change_before_jump

T = TypeVar("T")
Response = TypeVar("Response", bound=Message)

cluster_id_bytes = 12  # the rest of a cluster's id changes with each promotion
features_poll_s = 0.02


class Origin(Protocol):
    """The leader cluster of a table, as a node of a follower cluster sees it."""

    @property
    def is_followed(self) -> bool:
        """Whether that cluster accepts the table's writes, and not this one."""

    @property
    def is_connected(self) -> bool:
        """Whether this node is following that cluster."""

    async def route(
        self, local: Callable[[], Awaitable[T]], forward: Callable[[], Awaitable[T]]
    ) -> T:
        """Run *local* if this cluster accepts the table's writes, and otherwise *forward*."""

    async def call(self, operation: str, request: bytes, author: bytes) -> bytes:
        """Run an operation there, and return its response once this node has its effect."""

    async def catch_up(self) -> None:
        """Wait until this node has all writes that were acknowledged there so far."""


class KeySpace:
    """One table. Call its methods on the event loop's thread unless noted otherwise."""

    def __init__(
        self,
        engine: Engine,
        name: bytes,
        origin: Origin | None = None,
        *,
        is_topic: bool = False,
        has_local_reads: bool = False,
        age_s_max: float = 0.0,
        request_limits: RequestLimits = DEFAULT_LIMITS,
    ) -> None:
        """A table that *is_topic* is read-only; *age_s_max* limits serializable reads."""
        self.engine, self.name, self._origin = engine, name, origin
        self._is_topic, self._has_local_reads = is_topic, has_local_reads
        self._age_s_max, self.request_limits = age_s_max, request_limits
        self.replica: Replica | None = None  # as of the last time that the table was opened
        self.cluster_id = 0
        self.on_opened: Callable[[Replica, int], None] | None = None
        self.on_quota_exceeded: Callable[[], None] | None = None  # at the leader cluster
        self._opening = asyncio.Lock()

    @property
    def origin(self) -> Origin | None:
        """The cluster that accepts the table's writes, unless that is this one."""
        return self._origin if self._origin is not None and self._origin.is_followed else None

    @property
    def term(self) -> int:
        """The Raft term of the table."""
        return self.engine.leaders.get(self.replica.id)[0] if self.replica else 0

    @property
    def leader(self) -> int:
        """The node that leads the table; 0 if none is known."""
        replica = self.engine.tables.intact.get(self.name) or self.engine.tables.catalogue
        return self.engine.leaders.get(replica.id)[1]

    @property
    def has_leader(self) -> bool:
        """Whether this node can expect to serve linearizable reads."""
        origin = None if self._has_local_reads else self.origin
        return bool(self.leader) and (origin is None or origin.is_connected)

    def header(self, revision: int | None = None) -> ResponseHeader:
        """Return the header of a response, by default with the revision that this node has."""
        if revision is None:
            revision = self.state().meta.key_space.changed
        return ResponseHeader(
            cluster_id=self.cluster_id,
            member_id=self.engine.node,
            revision=revision,
            raft_term=self.term,
        )

    # Opening.

    def state(self, snapshot: ReadSnapshot | None = None) -> TableState:
        """Return the table's state. Raises Unavailable unless it is served. Thread-safe."""
        if snapshot is None:
            with self.engine.snapshot() as own:
                return self.state(own)
        table = snapshot.find(self.name)
        if table is None:
            raise Unavailable(
                f"table {table_name(self.name)} does not exist: if it was deleted, run "
                "`regatta tables undelete`, or create it again",
                reason=Reason.TABLE_NOT_FOUND,
            )
        if not readable(table).meta.key_space.changed:
            raise Unavailable(
                f"table {table_name(self.name)} was just replaced: retry",
                reason=Reason.TABLE_REPLACED,
            )
        return table

    @property
    def has_begun(self) -> bool:
        """Whether this node's replica of the table has a key space."""
        with self.engine.snapshot() as snapshot:
            table = snapshot.find(self.name)
        return table is not None and table.meta.key_space.changed > 0

    async def open(self) -> Replica:
        """Return the table's replica, after giving the table a key space if it has none.

        The table is created, unless it is deleted and still has a history.
        """
        if not self._is_open():
            async with waiting(), self._opening:
                if not self._is_open():
                    await self._begin()
        assert self.replica is not None
        return self.replica

    def _is_open(self) -> bool:
        replica = self.engine.tables.intact.get(self.name)
        if replica is None or not self.has_begun:
            return False
        if replica is not self.replica and (own := self.engine.tables.cluster_id):
            # Clients expect the terms of one cluster id to rise, and each group has its own terms.
            named = own[:cluster_id_bytes] + replica.id.to_bytes(8)
            self.cluster_id = int.from_bytes(hashlib.blake2b(named, digest_size=8).digest())
            self.replica = replica
            if self.on_opened is not None:
                self.on_opened(replica, self.cluster_id)
        return replica is self.replica

    async def _begin(self) -> None:
        engine = self.engine
        await engine.catch_up(self.name)
        await self._require_feature()
        await engine.cluster_id()
        if not self._is_open():
            origin = self._origin
            await (origin.route(self._create, origin.catch_up) if origin else self._create())
        if not self._is_open():
            self.state()  # raises the reason
            raise Unavailable(f"table {table_name(self.name)} is not open yet: retry")

    async def _create(self) -> None:
        engine = self.engine
        with engine.snapshot() as snapshot:
            if Timeline(snapshot, self.name).deleted or self._is_topic:
                self._require_table(snapshot)
        replica = await engine.tables.for_write(self.name, is_explicit=True, client="etcd's API")
        await engine.change(replica, Command(type=Command.ETCD_TXN))

    def _require_table(self, snapshot: ReadSnapshot) -> None:
        if snapshot.find(self.name) is None:
            self.state(snapshot)

    async def _require_feature(self) -> None:
        """Raise FailedPrecondition unless all members support key spaces."""
        # A new cluster needs a moment to record its features.
        await self.engine.peers.wait_for(KEY_SPACES, features_poll_s, limits.leader_wait_s)
        self.engine.peers.require(KEY_SPACES, NO_KEY_SPACES)

    # Reading.

    async def catch_up(self, *, serializable: bool = False) -> None:
        """Wait until this node may serve a read. Raises Unavailable if that takes too long."""
        replica, origin = await self.open(), None if self._has_local_reads else self.origin
        if serializable and not self._age_s_max:
            return
        if origin is not None and not serializable:
            async with waiting():
                await origin.catch_up()
        elif not replica.is_latest:
            async with waiting():
                await self.engine.catch_up(self.name, self._age_s_max if serializable else 0.0)

    def place_of(self, snapshot: ReadSnapshot, table: TableState, revision: int) -> tuple[int, int]:
        """Return the table id and the revision for a scan. Raises OutOfRange. Thread-safe."""
        if revision >= table.meta.key_space.changed:
            return table.table_id, 0
        timeline = Timeline(snapshot, self.name)
        try:
            view = timeline.view(Moment(revision))
        except OutOfRange:
            view = None
        # Clients only learn the revisions of changes, so a lost cluster has issued any other one.
        if view is None or change_before_jump(timeline, revision) is not None:
            raise OutOfRange(errors.COMPACTED, reason=Reason.REVISION_COMPACTED)
        return view.table_id, view.past

    # Writing.

    async def write(
        self,
        operation: str,
        request: Message,
        kind: type[Response],
        caller: Caller,
        local: Callable[[], Awaitable[Response]],
    ) -> Response:
        """Route a client's write, and return its response with this cluster's header."""
        if self._is_topic:
            raise table_read_only()
        response = await self.route(operation, request, kind, caller.author, local)
        header: ResponseHeader = response.header  # type: ignore[attr-defined]
        header.CopyFrom(self.header(header.revision))
        return response

    async def route(
        self,
        operation: str,
        request: Message,
        kind: type[Response],
        author: bytes,
        local: Callable[[], Awaitable[Response]],
    ) -> Response:
        """Run *local* if this cluster accepts the table's writes, or else forward *request*."""
        await self.open()
        if (origin := self._origin) is None:
            return await local()

        async def forward() -> Response:
            try:
                response = await origin.call(operation, request.SerializeToString(), author)
            except RegattaError as error:
                if error.reason == Reason.QUOTA_EXCEEDED and self.on_quota_exceeded:
                    self.on_quota_exceeded()
                raise
            return kind.FromString(response)

        return await origin.route(local, forward)

    async def propose(
        self, command: Command, caller: Caller | None, *, adds_data: bool = False
    ) -> CommandResult:
        """Return the result of a command once it is applied."""
        assert self.replica is not None
        applied = self.engine.propose(
            self.replica,
            command.SerializeToString(),
            adds_data=adds_data,
            author=caller.author if caller else b"",
        )
        async with waiting():
            return CommandResult.FromString((await applied).result)


@asynccontextmanager
async def waiting() -> AsyncIterator[None]:
    """Limit the time for which the block waits for a leader. Raises Unavailable."""
    try:
        async with asyncio.timeout(limits.etcd_wait_s_max):
            yield
    except TimeoutError:
        raise Unavailable(errors.TIMED_OUT) from None


def check_revision(table: TableState, revision: int) -> None:
    """Raise OutOfRange if a revision above 0 is outside those that clients may read."""
    if revision > table.meta.key_space.changed:
        raise OutOfRange(errors.FUTURE_REVISION, reason=Reason.FUTURE_REVISION)
    if 0 < revision < table.meta.key_space.compacted:
        raise OutOfRange(errors.COMPACTED, reason=Reason.REVISION_COMPACTED)
