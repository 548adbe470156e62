"""Sends the writes and linearizable reads of a follower cluster to its leader cluster."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import TYPE_CHECKING, TypeVar

from regatta.base import effects, limits
from regatta.base.error_encoding import received_error
from regatta.base.errors import (
    FailedPrecondition,
    PermissionDenied,
    Reason,
    RegattaError,
    Unauthenticated,
    Unavailable,
    Unimplemented,
)
from regatta.etcd import errors
from regatta.pb.following_pb2 import ForwardRequest, ForwardResponse
from regatta.replication.forwarding import UpstreamWriter, route_write
from regatta.tables.engine import Engine

if TYPE_CHECKING:
    from regatta.replication.follower_node import Follower

PATH = "/regatta.following.v1.Etcd/Forward"
LEADER_TOO_OLD = "the leader cluster runs a version without etcd's API: upgrade it"
Response = TypeVar("Response")
# Why a follower cluster may be unable to ask its leader.
OBSTACLES = (
    Reason.LEADER_CLUSTER_UNREACHABLE,
    Reason.TABLE_NOT_FOLLOWED,
    Reason.TABLE_DELAYED,
    Reason.UPGRADE_REQUIRED,
)


class LeaderCluster:
    """The Origin of one table."""

    def __init__(
        self, engine: Engine, follower: "Follower", name: bytes, *, batches_reads: bool = True
    ) -> None:
        self._engine, self._follower, self._name = engine, follower, name
        self._writer = UpstreamWriter(engine, follower)
        self._batches_reads = batches_reads
        self._next: asyncio.Task[int] | None = None  # the question that is not sent yet
        self._asking = asyncio.Lock()

    @property
    def is_followed(self) -> bool:
        """Whether the leader cluster accepts the table's writes."""
        return not self._follower.is_local(self._name)

    @property
    def is_connected(self) -> bool:
        """Whether this node is following the leader cluster."""
        return self._follower.connected.is_set() and self._follower.link.responsive.is_set()

    async def route(
        self, local: Callable[[], Awaitable[Response]], forward: Callable[[], Awaitable[Response]]
    ) -> Response:
        """Run *local* if this cluster accepts the table's writes, and otherwise *forward*."""

        async def after_takeover() -> Response:
            if self._name in self._engine.tables.followed:
                await self._engine.tables.for_write(self._name, adds_data=False)
            return await local()

        return await route_write(self._writer, self._name, after_takeover, lambda _: forward())

    async def call(self, operation: str, request: bytes, author: bytes) -> bytes:
        """Run an operation, and return its response once this node has its effect.

        If replication is slow, return the response anyway: a linearizable read waits by itself.
        """
        response = await self._send(operation, request, author)
        with suppress(TimeoutError, RegattaError):
            async with asyncio.timeout(limits.revision_wait_s_max):
                await self._writer.wait(self._name, response.revision)
        return response.response

    async def catch_up(self) -> None:
        """Wait until this node has all that the leader cluster has acknowledged so far.

        With *batches_reads*, reads that arrive while a question is under way share the next one.
        """
        if self._batches_reads and self._next is None:
            self._next = asyncio.create_task(self._ask_next())
            self._next.add_done_callback(lambda task: task.cancelled() or task.exception())
        revision = await (asyncio.shield(self._next) if self._next else self._ask())
        await self._writer.wait(self._name, revision)

    async def _ask_next(self) -> int:
        async with self._asking:
            self._next = None
            return await self._ask()

    async def _ask(self) -> int:
        try:
            return await self.route(self._catch_up_here, self._newest_revision)
        except RegattaError as error:
            if error.reason not in OBSTACLES:
                raise
            cause = self._follower.problem or error.metadata.get("problem", str(error))
            raise error.replace(
                f"a linearizable read needs the leader cluster, but failed: {cause}. Use "
                "serializable reads, or set --etcd.local-reads"
            ) from None

    async def _catch_up_here(self) -> int:
        """Catch up within this cluster, which has just become the leader; no revision is left."""
        await self._engine.catch_up(self._name)
        return 0

    async def _newest_revision(self) -> int:
        return (await self._send("CatchUp", b"", b"")).revision

    async def _send(self, operation: str, request: bytes, author: bytes) -> ForwardResponse:
        follower = self._follower
        forwarded = ForwardRequest(table=self._name, operation=operation, request=request)
        forwarded.forwarded_for = author or b"anonymous"
        forwarded.forwarded_by = follower.name.encode()
        timeout_s = limits.etcd_wait_s_max + 1
        try:
            encoded = await follower.link.call(PATH, forwarded.SerializeToString(), timeout_s)
        except Unimplemented:
            raise FailedPrecondition(LEADER_TOO_OLD, reason=Reason.UPGRADE_REQUIRED) from None
        except (PermissionDenied, Unauthenticated) as error:
            raise denied_at_leader(str(error)) from None
        except RegattaError as error:
            raise Unavailable(errors.TIMED_OUT, outcome=error.outcome) from None
        response = ForwardResponse.FromString(encoded)
        if not response.code:
            return response
        failure = received_error(response.code, response.error, response.details)
        effects.current().fail_step(failure)  # the call has succeeded, so it still counts
        if failure.reason == Reason.PERMISSION_DENIED:
            raise denied_at_leader("its subject there lacks a permission on the table")
        raise failure


def denied_at_leader(reason: str) -> PermissionDenied:
    """Return the error for a request that this cluster may not make, although its client may."""
    return PermissionDenied(
        f"the leader cluster denies this follower cluster's request: {reason}",
        reason=Reason.FOLLOWER_DENIED,
    )
