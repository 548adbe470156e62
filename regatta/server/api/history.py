"""The service regatta.v1.History: lists changes, compares revisions, and rolls keys back."""

import asyncio
import base64
import struct
from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, ClassVar

from regatta.base import limits
from regatta.base.errors import (
    DataLoss,
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    Reason,
    Unavailable,
    Unimplemented,
    table_read_only,
)
from regatta.base.tokens import FROM_URL_SAFE
from regatta.pb.regatta_pb2 import (
    DESCRIPTOR,
    ChangesRequest,
    ChangesResponse,
    DiffRequest,
    DiffResponse,
    HistoryStatusRequest,
    HistoryStatusResponse,
    ProtectRequest,
    ProtectResponse,
    RollbackRequest,
    RollbackResponse,
    TableHistory,
)
from regatta.replication.forwarding import UpstreamWriter, route_write
from regatta.server.api import response_sizes
from regatta.server.api.call_context import Context
from regatta.server.api.kv import header_of
from regatta.server.api.protecting import protect_table
from regatta.server.api.read_freshness import Recency
from regatta.server.api.service import Policy
from regatta.server.api.watch import check_selection, selected
from regatta.tables.engine import (
    ChangeCursor,
    ChangePage,
    DiffScan,
    Engine,
    KeySelection,
    Moment,
    ReadSnapshot,
    Timeline,
    names_with_ended_eras,
)
from regatta.tables.rollback.rolling_back import Requester, roll_back
from regatta.tables.rollback.staging import rollback_progress

if TYPE_CHECKING:
    from regatta.replication.follower_node import Follower

ROLLBACK = "/regatta.v1.History/Rollback"
DIFFERENCES_FIELD = DiffResponse.DESCRIPTOR.fields_by_name["differences"].number
TOKEN_HEAD = struct.Struct(">QQ")  # two revisions; the next key follows
tables_per_iteration = 100  # of the event loop


class HistoryService:
    """Handlers of regatta.v1.History."""

    descriptor = DESCRIPTOR.services_by_name["History"]
    policies: ClassVar[Mapping[str, Policy]] = {
        name: Policy(timeout_s, size, request_bytes_max=limits.short_request_bytes_max)
        for name, timeout_s, size in (
            ("Changes", limits.read_timeout_s, response_sizes.of_history),
            ("Diff", limits.read_timeout_s, response_sizes.of_history),
            ("Rollback", None, response_sizes.of_history),  # its duration depends on the table
            ("Status", limits.read_timeout_s, response_sizes.of_history),
        )
    } | {"Protect": Policy(None)}  # it may read a large range

    def __init__(
        self,
        engine: Engine,
        read_only: frozenset[bytes] = frozenset(),
        follower: "Follower | None" = None,
        age_s_max: float = 0.0,
    ) -> None:
        """*read_only* names the tables that only Kafka writes to; for *age_s_max* see Recency."""
        self._engine, self._read_only = engine, read_only
        self._upstream = None if follower is None else UpstreamWriter(engine, follower)
        self._follower = follower
        self._recency = Recency(engine, age_s_max, follower)

    async def changes(self, request: ChangesRequest, context: Context) -> ChangesResponse:
        """Return one page of changes, newest first."""
        keys, first, last = await self._begin(request, context)
        limit = min(request.limit or limits.history_changes_default, limits.history_changes_max)
        position = parse_token(request.page_token)

        def start(snapshot: ReadSnapshot) -> tuple[tuple[ChangesResponse, int, int], ChangePage]:
            timeline = Timeline(snapshot, request.table)
            oldest = timeline.oldest.revision
            if position is not None:
                after, cursor = position[0], ChangeCursor(*position[1:])
            else:
                if 0 < first.revision < oldest:
                    timeline.check_known_since(first.revision)  # raises
                after, cursor = timeline.bound(first, 0), ChangeCursor(timeline.bound(last))
            response = ChangesResponse(revision=timeline.newest, oldest_revision=oldest)
            page = ChangePage(timeline, keys, cursor, after, limit)
            return (response, timeline.group, after), page

        async with self._engine.reading(context.client) as reading:
            found, page = await reading.begin(start)
        response, group, after = found
        response.header.CopyFrom(header_of(self._engine, group))
        response.changes.extend(page.changes)
        if self._follower is not None:
            response.oldest_rollback_revision = self._follower.oldest_leader_revision(request.table)
        response.next_page_token = token_of(after, *page.rest) if page.rest else ""
        return response

    async def diff(self, request: DiffRequest, context: Context) -> bytes:
        """Return one page of the keys that differ between two revisions."""
        keys, first, last = await self._begin(request, context)
        if not any(first):
            raise InvalidArgument("from_revision or from_time_ms must be set")
        key = keys.key
        if (position := parse_token(request.page_token)) is not None:
            first, last, key = Moment(position[0]), Moment(position[1]), max(key, position[2])
            if not keys.range_end:
                raise invalid_token()
            await self._recency.wait_until(request.table, Moment(max(position[:2])), context)
        for moment in first, last:
            self._engine.check_not_skipped(request.table, moment.revision)
        count_max = request.limit or limits.scan_visits_max

        def start(snapshot: ReadSnapshot) -> tuple[tuple[int, int, int], DiffScan]:
            timeline = Timeline(snapshot, request.table)
            if not any(last):
                timeline.check_not_deleted()
            before, after = timeline.view(first), timeline.view(last)
            return (timeline.group, before.revision, after.revision), DiffScan(
                *(snapshot, before[1:], after[1:], key, keys.range_end),
                number=DIFFERENCES_FIELD,
                listed_max=count_max,
                changes_max=count_max,
                keys_only=keys.keys_only,
            )

        async with self._engine.reading(context.client) as reading:
            found, scan = await reading.begin(start)
            differences, _, _, rest = scan.take()
        group, before, after = found
        head = DiffResponse(header=header_of(self._engine, group))
        end = DiffResponse(from_revision=before, to_revision=after)
        end.next_page_token = token_of(before, after, rest) if rest else ""
        return head.SerializeToString() + differences + end.SerializeToString()

    async def _begin(
        self, request: ChangesRequest | DiffRequest, context: Context
    ) -> tuple[KeySelection, Moment, Moment]:
        """Validate a request, wait for its revisions, and return its keys and its two moments."""
        check_selection(request)
        if request.limit < 0:
            raise InvalidArgument("limit must be a positive number")
        first = Moment(request.from_revision, request.from_time_ms).checked("from_")
        last = Moment(request.to_revision, request.to_time_ms).checked("to_")
        self._engine.require_history()
        await self._recency.wait_for(request.table, context, linearizable=False)
        for moment in first, last:
            await self._recency.wait_until(request.table, moment, context)
        return KeySelection(*selected(request), request.keys_only), first, last

    async def rollback(self, request: RollbackRequest, context: Context) -> RollbackResponse:
        """Return keys to their earlier values, or report what that would change."""
        check_selection(request)
        to = Moment(request.to_revision, request.to_time_ms).checked("to_")
        if not (any(to) or request.last_change):
            raise InvalidArgument("to_revision or to_time_ms must be set")
        if request.force and request.unchanged_since:
            raise InvalidArgument("force and unchanged_since must not be set at the same time")
        if any(to) and request.last_change:
            raise InvalidArgument("last_change must not be set with to_revision or to_time_ms")
        if request.table in self._read_only:
            raise table_read_only()
        may_replace = context.may_read(request.table) and context.may_write(request.table)
        request.refuse_staging |= not may_replace
        context.proposed = not request.dry_run
        return await route_write(
            self._upstream,
            request.table,
            lambda: self._roll_back(request, to, context),
            lambda writer: self._forward(writer, request, context),
        )

    async def _roll_back(
        self, request: RollbackRequest, to: Moment, context: Context
    ) -> RollbackResponse:
        self._engine.require_history()
        response = await roll_back(
            self._engine,
            Requester(context.client, context.peer, context.author(request)),
            *(request.table, KeySelection(*selected(request))),
            None if request.last_change else to,
            unchanged_since=request.unchanged_since,
            dry_run=request.dry_run,
            may_stage=not request.refuse_staging,
            force=request.force,
            require_undo=request.require_undo,
        )
        replica = self._engine.tables.intact.get(request.table)
        header = header_of(self._engine, replica.id if replica else 0, response.header.revision)
        response.header.CopyFrom(header)
        return response

    async def _forward(
        self, writer: UpstreamWriter, request: RollbackRequest, context: Context
    ) -> RollbackResponse:
        left_s = context.left_s(limits.rollback_forwarded_s_max)
        encoded = request.SerializeToString()
        author = context.author(request)
        try:
            response = await writer.write(ROLLBACK, request.table, encoded, left_s, (), author)
        except Unimplemented:
            raise FailedPrecondition(
                "the leader cluster runs a version without history, and nothing was written: "
                "upgrade the leader cluster",
                reason=Reason.UPGRADE_REQUIRED,
            ) from None
        return RollbackResponse.FromString(response)

    async def protect(self, request: ProtectRequest, context: Context) -> ProtectResponse:
        """Keep a table's present state, so that the next change can be undone."""
        return await protect_table(self._engine, self._upstream, request, context)

    async def status(
        self, request: HistoryStatusRequest, context: Context
    ) -> HistoryStatusResponse:
        """Return the retention, extent and size of the history of the caller's tables."""
        engine = self._engine
        engine.require_history()
        await engine.tables.look_up_all(limits.learn_tables_s_max)
        response = HistoryStatusResponse()
        if context.reads_everything or context.is_administrator:
            response.bytes, response.bytes_max = engine.history.byte_count, engine.history.budget
        if request.name:
            response.tables.append(self._status_of(request.name.encode(), context))
            return response
        with engine.snapshot() as snapshot:
            names = {*engine.tables.groups(), *names_with_ended_eras(snapshot)}
        for count, name in enumerate(sorted(filter(context.may_see, names)), 1):
            with suppress(DataLoss, NotFound, Unavailable):
                response.tables.append(self._status_of(name, context))
            if count % tables_per_iteration == 0:
                await asyncio.sleep(0)
        return response

    def _status_of(self, name: bytes, context: Context) -> TableHistory:
        with self._engine.snapshot() as snapshot:
            timeline = Timeline(snapshot, name)
            revision, oldest, option = timeline.newest, timeline.oldest, timeline.retention_option
            return TableHistory(
                name=name.decode(errors="backslashreplace"),
                retention_ms=self._engine.history.bounds.retention_ms(option),
                is_default=not option,
                oldest_revision=oldest.revision,
                oldest_time_ms=oldest.floor_ms,
                revision=revision,
                bytes=timeline.byte_count if context.may_measure(name) else 0,
                deleted_time_ms=timeline.deleted.end_ms if timeline.deleted else 0,
                rollback_progress=timeline.table and rollback_progress(snapshot, timeline.table),
            )


def token_of(first: int, second: int, key: bytes) -> str:
    """Return a page token with two revisions and the next key."""
    return base64.urlsafe_b64encode(TOKEN_HEAD.pack(first, second) + key).decode()


def parse_token(token: str) -> tuple[int, int, bytes] | None:
    """Return the parts of a page token, or None if it is empty. Raises InvalidArgument."""
    if not token:
        return None
    try:
        data = base64.b64decode(token.encode().translate(FROM_URL_SAFE), validate=True)
        first, second = TOKEN_HEAD.unpack_from(data)
    except (ValueError, struct.error):
        raise invalid_token() from None
    key = data[TOKEN_HEAD.size :]
    if len(key) > limits.key_bytes_max or max(first, second) >= 2**63:
        raise invalid_token()
    return first, second, key


def invalid_token() -> InvalidArgument:
    """Return the error for a page token that the node has not issued for this request."""
    return InvalidArgument("page_token must be the next_page_token of the previous response")
