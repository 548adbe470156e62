"""The service regatta.v1.Watch: sends the changes of a table as they happen."""

import asyncio
from collections.abc import AsyncGenerator, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from regatta.base import clock, limits
from regatta.base.errors import InvalidArgument, too_long
from regatta.base.http2 import Call
from regatta.base.measure import CallCounts
from regatta.pb.regatta_pb2 import (
    DESCRIPTOR,
    ChangesRequest,
    DiffRequest,
    ProtectRequest,
    RollbackRequest,
    WatchRequest,
    WatchResponse,
)
from regatta.server.api.call_context import Context
from regatta.server.api.resuming import Resuming
from regatta.server.api.router import CallDispatcher, GrpcExchange
from regatta.server.api.service import Method, Policy
from regatta.tables.engine import Engine, ProgressTimer, TableWatch, lag_ms_since, position_of

if TYPE_CHECKING:
    from regatta.replication.follower_node import Follower

EVERY_KEY = (b"\0", b"\0")  # key and range_end that select all keys
# The fields of a request that idle watchers do not share.
OWN_FIELDS = (
    *("key", "range_end", "linearizable"),
    *("since_revision", "resume_token", "written_revision", "written_ms", "verify_written"),
)
# Requests that select all keys unless they have a key.
KeysRequest = WatchRequest | ChangesRequest | DiffRequest | RollbackRequest | ProtectRequest


class WatchOptions(NamedTuple):
    """The options that many idle watchers of a table can share."""

    request: bytes  # without the selected keys and the revision
    authorization: bytes
    # As in TableWatch.
    line: int | None
    replacement_count: int


class Watch:
    """Handlers of regatta.v1.Watch."""

    descriptor = DESCRIPTOR.services_by_name["Watch"]
    policies: Mapping[str, Policy] = {"Watch": Policy(timeout_s=None, is_open_ended=True)}

    def __init__(self, engine: Engine, follower: "Follower | None" = None) -> None:
        self._engine, self._resuming = engine, Resuming(engine, follower)

    async def watch(self, request: WatchRequest, context: Context) -> AsyncGenerator[bytes]:
        """Send the current state of the selected keys if requested, and then their changes.

        A watcher that has caught up waits in native code; see `regatta.tables.watch.watches`. A
        gRPC stream without a timeout is handed over to native code entirely.
        """
        check(request)
        request.key, request.range_end = selected(request)
        if isinstance(context, ContinuedContext):
            watch, reported_s = await self._engine.watch(request), context.reported_s
            watch.line, watch.is_running = context.options.line, True
            watch.replacement_count = context.options.replacement_count
        else:
            await self._catch_up(request, context)
            watch = await self._engine.watch(request)
            origin = self._engine.watches.origin_of(watch.replica)
            first, *rest = await watch.first()
            reported_s = clock.monotonic()  # not before the response's clock_ms
            if origin is not None:
                first += WatchResponse(origin_lag_ms=lag_ms_since(origin[0])).SerializeToString()
            for response in first, *rest:
                yield response
        table = self._engine.watches.of(watch.replica)
        timer = ProgressTimer(watch, table.confirmer, request.progress_interval_ms, reported_s)
        while True:
            found = await watch.next()
            for response in found:
                yield response
            if progress := timer.take(has_changes=bool(found)):
                yield progress
            elif not watch.is_current:
                await asyncio.sleep(0)
            elif context.call is None:
                await table.sleep(watch, selected(request), timer)
            elif self._hand_over(watch, request, context, timer.reported_s):
                return
            else:
                await asyncio.sleep(0)  # the node has newer data that it has not yet published

    async def _catch_up(self, request: WatchRequest, context: Context) -> None:
        """Wait until this node's data is fresh enough to start the watch."""
        position = position_of(request)
        if position.revision:
            await self._resuming.wait_for(request, position, context.deadline_s)
        elif request.linearizable:
            await self._engine.catch_up(request.table)
        elif request.table not in self._engine.tables:
            await self._engine.tables.look_up(request.table, limits.learn_tables_s_max)

    def _hand_over(
        self, watch: TableWatch, request: WatchRequest, context: Context, reported_s: float
    ) -> bool:
        """Hand a caught-up watcher over to native code. Returns False if that is not possible."""
        assert context.call is not None
        table = self._engine.watches.of(watch.replica)
        if not table.join(watch):
            return False
        common = WatchRequest()
        common.CopyFrom(request)
        common.incarnation = watch.incarnation
        for field in OWN_FIELDS:
            common.ClearField(field)
        authorization = (context.metadata("authorization") or "").encode("latin-1")
        options = WatchOptions(
            common.SerializeToString(), authorization, watch.line, watch.replacement_count
        )
        context.is_handed_over = table.native.add(
            *(context.call, options, request.key, request.range_end),
            keys_only=request.keys_only,
            prev_kv=request.prev_kv,
            every_key=request.every_key,
            interval_ms=request.progress_interval_ms,
            begun_ns=int(context.begun_s * 1e9),
            reported_ns=int(reported_s * 1e9),
        )
        if context.is_handed_over and request.progress_interval_ms:
            table.report_progress()
        return context.is_handed_over


class ContinuedContext(Context):
    """The context of a watcher that native code has handed back."""

    reported_s: float  # when the last progress response was sent
    options: WatchOptions


class ContinuedWatch(GrpcExchange):
    """Continues the call of a watcher that native code has handed back."""

    def __init__(
        self,
        connection: CallDispatcher,
        call: Call,
        method: Method,
        request: WatchRequest,
        options: WatchOptions,
        begun_s: float,
        reported_s: float,
    ) -> None:
        super().__init__(connection, call, method)
        self._request_message = request
        headers = [(b"authorization", options.authorization)] if options.authorization else []
        self.context = context = ContinuedContext(headers, connection.peer, None, connection)
        context.call, context.begun_s, context.reported_s = call, begun_s, reported_s
        context.options = options

    async def _request(self) -> tuple[Any, int, int]:
        return self._request_message, 0, 0


class WatchContinuer:
    """Continues watchers that have fallen behind, with their current permissions."""

    def __init__(self, method: Method) -> None:
        """*method* is Watch, as the router calls it."""
        self._method = method

    def resume(
        self,
        call: Call,
        options: object,
        selected: tuple[bytes, bytes],
        revision: int,
        begun_ns: int,
        reported_ns: int,
    ) -> asyncio.Future[None] | None:
        """Continue a call after *revision*, and return its task."""
        assert isinstance(options, WatchOptions)
        connection = call.connection
        if not isinstance(connection, CallDispatcher):
            return None  # the connection is closing
        request = WatchRequest.FromString(options.request)
        request.key, request.range_end = selected
        request.since_revision = revision
        exchange = ContinuedWatch(
            *(connection, call, self._method, request, options),
            *(begun_ns / 1e9, reported_ns / 1e9),
        )
        exchange.start()
        return getattr(exchange, "task", None)

    @property
    def counts(self) -> CallCounts:
        """The counts of the method."""
        return self._method.counts


def selected(request: KeysRequest) -> tuple[bytes, bytes]:
    """Return the key and range_end that a request selects, as in a RangeRequest."""
    return (request.key, request.range_end) if request.key else EVERY_KEY


def check(request: WatchRequest) -> None:
    """Raise the error for an invalid request."""
    check_selection(request)
    if len(request.incarnation) not in (0, 16):
        raise InvalidArgument("incarnation must be the 16 bytes from an earlier response")


def check_selection(request: KeysRequest) -> None:
    """Raise the error for an invalid table, key or range."""
    if not request.table:
        raise InvalidArgument("table must be set")
    if request.range_end and not request.key:
        raise InvalidArgument("key must be set if range_end is set")
    for field in ("key", "range_end"):
        size = len(getattr(request, field))
        if size > limits.key_bytes_max:
            raise too_long(field, size)
