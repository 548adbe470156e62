"""Routes each write to the cluster that accepts it, and waits until it has reached this node."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import TypeVar

from regatta.base import limits
from regatta.base.errors import (
    DeadlineExceeded,
    FailedPrecondition,
    Outcome,
    PermissionDenied,
    Reason,
    RegattaError,
    Unauthenticated,
    Unavailable,
    handed_over,
)
from regatta.pb.regatta_pb2 import PutRequest, ResetResponse
from regatta.replication.followed_table import DIVERGED, stop_reason
from regatta.replication.follower_node import Follower
from regatta.replication.go_regatta.writes import check_known
from regatta.replication.leader_connection import SILENT, NotSent
from regatta.replication.table_states import FollowState
from regatta.storage.table_meta import Upstream
from regatta.tables.engine import Engine
from regatta.tables.history.revisions import wait_for_origin

Response = TypeVar("Response")
HeaderOnly = ResetResponse  # reads the header of any response
table_poll_s = 0.005  # while waiting for a table that the write created
RENEWAL = "/regatta.v1.KV/Touch"  # the only write that may be applied twice
attempts_max = 3
reroutes_max = 3  # of one write: a switchover reaches the nodes on its way one by one
retry_pause_s = 0.05  # lets the follower notice that its own stream has failed, too
DELAYED = (
    "this cluster delays the table, so a client could not read its own write. "
    "Write to the leader cluster, or list the table in --replication.undelayed-tables"
)
time_share = 0.9  # of the client's timeout; the rest is left for reporting the outcome


def denied_at_leader(follower: Follower, reason: str) -> str:
    """Return a refusal by the leader cluster, with whose permission is missing."""
    return (
        f"{reason}. It is the follower cluster {follower.name} that lacks this permission at its "
        f"leader {follower.link.address}, not the client"
    )


class UpstreamWriter:
    """Forwards the writes of a follower's clients. Use it only on the event loop's thread."""

    def __init__(self, engine: Engine, follower: Follower) -> None:
        self._engine, self._follower = engine, follower

    def is_local(self, name: bytes) -> bool:
        """Return whether to handle a write locally; one without a table is rejected locally."""
        return not name or self._follower.is_local(name)

    async def has_moved(self, name: bytes, error: RegattaError, *, was_local: bool) -> bool:
        """Return whether a write has failed without effect because of a change of roles."""
        if error.outcome is not Outcome.NOT_APPLIED:
            return False
        if error.reason in (Reason.HANDED_OVER, Reason.NOT_LEADER_CLUSTER):
            await self._engine.tables.refresh()
            self._engine.tables.note_origin(name)
        return error.reason == Reason.HANDED_OVER or self.is_local(name) != was_local

    async def check(self, name: bytes) -> None:
        """Wait until a write to a table can be forwarded. Raises RegattaError if it cannot."""
        follower = self._follower
        try:
            async with asyncio.timeout(limits.leader_wait_s):
                while not (follower.link.responsive.is_set() and follower.connected.is_set()):
                    if follower.accepts_writes:
                        raise handed_over()
                    self._check_table(name)
                    await follower.link.responsive.wait()
                    await follower.wait_for_beat()
        except TimeoutError:
            problem = follower.problem or f"{follower.link.address}: {SILENT}"
            raise Unavailable(
                f"not following the leader cluster, so nothing was written: {problem}",
                reason=Reason.LEADER_CLUSTER_UNREACHABLE,
                outcome=Outcome.NOT_APPLIED,
            ) from None
        self._check_table(name)

    def _check_table(self, name: bytes) -> None:
        """Raise FailedPrecondition if a write would not come back to this cluster soon."""
        follower = self._follower
        if reason := stop_reason(self._origin(name)):
            raise FailedPrecondition(
                f"nothing was written: the table {reason}",
                reason=Reason.TABLE_NOT_FOLLOWED,
                metadata={"problem": f"the table {reason}"},
            )
        if follower.delay_of(name) and follower.options.selected.selects(name):
            raise FailedPrecondition(
                f"nothing was written: {DELAYED}",
                reason=Reason.TABLE_DELAYED,
                metadata={"problem": DELAYED},
            )

    def _origin(self, name: bytes) -> Upstream:
        table = self._follower.tables.get(name)
        return (table and table.origin()[0]) or Upstream(b"", 0)

    async def write(
        self,
        path: str,
        name: bytes,
        request: bytes,
        left_s: float,
        metadata: Sequence[tuple[str, str]],
        author: bytes,
    ) -> bytes:
        """Return the leader's response to a write once this node has applied the write.

        *author* is the client's name in this cluster.
        """
        end_s = asyncio.get_running_loop().time() + time_share * left_s
        before = self._origin(name).revision
        if self._follower.follows_go_regatta:
            check_known(path, request)
        else:  # the fields have the same numbers in all requests
            by = self._follower.name.encode()
            request += PutRequest(
                forwarded_for=author or b"anonymous", forwarded_by=by
            ).SerializeToString()
        try:
            response = await self._send(path, name, request, end_s, metadata)
        except RegattaError as error:
            code = error.code.name.title().replace("_", "")
            text = f"leader error: rpc error: code = {code} desc = {error}"
            is_denied = isinstance(error, PermissionDenied | Unauthenticated)
            if is_denied and error.reason != Reason.FOLLOWER_DENIED:  # or one further up is denied
                text = denied_at_leader(self._follower, text)
            raise error.replace(
                text, reason=Reason.FOLLOWER_DENIED if is_denied else None
            ) from None
        revision = HeaderOnly.FromString(response).header.revision
        if 0 < revision <= before:
            raise FailedPrecondition(
                f"the write has taken effect at the leader, but not here: the table {DIVERGED}",
                reason=Reason.DIVERGED,
                outcome=Outcome.APPLIED,
            )
        self._follower.poller.poll_now(name)
        try:
            await self._wait_while_followed(name, revision, end_s)
        except TimeoutError:
            raise DeadlineExceeded(
                f"the write has taken effect at the leader as revision {revision}, but was not "
                "replicated here in time: see `regatta replication status`",
                reason=Reason.REPLICATION_TIMEOUT,
                outcome=Outcome.APPLIED,
            ) from None
        except RegattaError as error:
            raise error.replace(outcome=Outcome.APPLIED) from None
        return response

    async def _send(
        self,
        path: str,
        name: bytes,
        request: bytes,
        end_s: float,
        metadata: Sequence[tuple[str, str]],
    ) -> bytes:
        """Return the leader's response. Retry only renewals, and writes that were not sent.

        A retry waits until the follower has verified that the next node is of the same cluster.
        """
        link, loop = self._follower.link, asyncio.get_running_loop()
        attempts = attempts_max if link.has_choice else 1
        while True:
            try:
                return await link.call(path, request, end_s - loop.time(), metadata)
            except Unavailable as error:
                attempts -= 1
                if not attempts or not (path == RENEWAL or isinstance(error, NotSent)):
                    raise
                try:
                    async with asyncio.timeout_at(end_s):
                        await asyncio.sleep(retry_pause_s)
                        await self.check(name)
                except (TimeoutError, RegattaError):
                    raise error from None

    async def _wait_while_followed(self, name: bytes, revision: int, end_s: float) -> None:
        """Like `wait`, but raise TimeoutError at *end_s*.

        Also raise it if the table has stopped, which is checked every `limits.write_timeout_s`.
        """
        follower, loop = self._follower, asyncio.get_running_loop()
        while True:
            until_s = min(end_s, loop.time() + limits.write_timeout_s)
            try:
                async with asyncio.timeout_at(until_s):
                    return await self.wait(name, revision)
            except TimeoutError:
                shortfall = follower.shortfall(name)
                is_coming = name in follower.lagging_names and not shortfall.problem
                if until_s == end_s or not is_coming:
                    raise

    async def wait(self, name: bytes, revision: int) -> None:
        """Wait until this node has a revision of a table, unless it will never receive it."""
        engine = self._engine
        if revision and not await self._will_receive(name):
            return
        while revision:
            replica = engine.tables.intact.get(name)
            if replica and await wait_for_origin(engine.data, replica, name, revision) >= revision:
                return
            await asyncio.sleep(table_poll_s)

    async def _will_receive(self, name: bytes) -> bool:
        """Return False if the changes to a table are known not to reach this cluster."""
        follower = self._follower
        table = follower.tables.get(name)
        if table is not None and table.gone_s is None:
            return table.state is not FollowState.HALTED
        if follower.accepts_writes or follower.follows_go_regatta:
            return True
        with suppress(RegattaError):  # the leader may be too old to tell
            return await follower.will_follow(name)
        return True


async def route_write(
    upstream: UpstreamWriter | None,
    name: bytes,
    local: Callable[[], Awaitable[Response]],
    forward: Callable[[UpstreamWriter], Awaitable[Response]],
) -> Response:
    """Run a write here or at the leader cluster, and again if a switchover has changed which.

    It is repeated only after an error with the outcome NOT_APPLIED, so *local* and *forward* must
    not raise one after a step that may not be repeated. Without *upstream*, all writes are local.
    """
    if upstream is None:
        return await local()
    reroutes = reroutes_max
    while True:
        is_local = upstream.is_local(name)
        try:
            if is_local:
                return await local()
            await upstream.check(name)
            return await forward(upstream)
        except RegattaError as error:
            if not (reroutes and await upstream.has_moved(name, error, was_local=is_local)):
                raise
        reroutes -= 1
