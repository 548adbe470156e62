"""Sends the writes and linearizable reads of a follower cluster to its leader cluster."""

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

from regatta.base import limits
from regatta.base.errors import (
    FailedPrecondition,
    PermissionDenied,
    RegattaError,
    Unauthenticated,
    Unavailable,
    Unimplemented,
    error_of,
)
from regatta.etcd import errors
from regatta.pb.following_pb2 import ForwardRequest, ForwardResponse
from regatta.replication.forwarding import UpstreamWriter
from regatta.tables.engine import Engine

if TYPE_CHECKING:
    from regatta.replication.follower_node import Follower

PATH = "/regatta.following.v1.Etcd/Forward"
LEADER_TOO_OLD = "the leader cluster runs a version without etcd's API: upgrade it"


class LeaderCluster:
    """The Origin of one table."""

    def __init__(self, engine: Engine, follower: "Follower", name: bytes) -> None:
        self._follower, self._name = follower, name
        self._writer = UpstreamWriter(engine, follower)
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

    async def call(self, operation: str, request: bytes, author: bytes) -> bytes:
        """Run an operation, and return its response once this node has its effect.

        If replication is slow, return the response anyway: a linearizable read waits by itself.
        """
        response = await self._send(operation, request, author)
        with suppress(TimeoutError):
            async with asyncio.timeout(limits.revision_wait_s_max):
                await self._writer.wait(self._name, response.revision)
        return response.response

    async def catch_up(self) -> None:
        """Wait until this node has all that the leader cluster has acknowledged so far.

        Reads that arrive while a question is under way share the next one.
        """
        if self._next is None:
            self._next = asyncio.create_task(self._ask())
            self._next.add_done_callback(lambda task: task.cancelled() or task.exception())
        await self._writer.wait(self._name, await asyncio.shield(self._next))

    async def _ask(self) -> int:
        async with self._asking:
            self._next = None
            try:
                return (await self._send("CatchUp", b"", b"")).revision
            except (Unavailable, FailedPrecondition) as error:
                if str(error).startswith(errors.PREFIX):
                    raise
                cause = self._follower.problem or str(error).removeprefix("nothing was written: ")
                raise type(error)(
                    f"a linearizable read needs the leader cluster, but failed: {cause}. Use "
                    "serializable reads, or set --etcd.local-reads"
                ) from None

    async def _send(self, operation: str, request: bytes, author: bytes) -> ForwardResponse:
        follower = self._follower
        await self._writer.check(self._name)
        forwarded = ForwardRequest(table=self._name, operation=operation, request=request)
        forwarded.forwarded_for = author or b"anonymous"
        forwarded.forwarded_by = follower.name.encode()
        timeout_s = limits.etcd_wait_s_max + 1
        try:
            encoded = await follower.link.call(PATH, forwarded.SerializeToString(), timeout_s)
        except Unimplemented:
            raise FailedPrecondition(LEADER_TOO_OLD) from None
        except (PermissionDenied, Unauthenticated) as error:
            raise denied_at_leader(str(error)) from None
        except RegattaError:
            raise Unavailable(errors.TIMED_OUT) from None
        response = ForwardResponse.FromString(encoded)
        if response.error == errors.PERMISSION_DENIED:
            raise denied_at_leader("its subject there lacks a permission on the table")
        if response.code:
            raise error_of(response.code, response.error)
        return response


def denied_at_leader(reason: str) -> PermissionDenied:
    """Return the error for a request that this cluster may not make, although its client may."""
    return PermissionDenied(f"the leader cluster denies this follower cluster's request: {reason}")
