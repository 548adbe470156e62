"""The service regatta.v1.Tables, which creates, deletes and lists tables."""

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, ClassVar

from regatta.base import limits
from regatta.base.errors import (
    TABLE_NOT_FOUND,
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    Reason,
    Unavailable,
    Unimplemented,
    table_not_found,
    table_read_only,
)
from regatta.base.printable import table_name
from regatta.pb.members_pb2 import QUOTAS
from regatta.pb.regatta_pb2 import (
    DESCRIPTOR,
    CompactRequest,
    CompactResponse,
    CreateTableRequest,
    CreateTableResponse,
    DeleteTableRequest,
    DeleteTableResponse,
    ListTablesRequest,
    ListTablesResponse,
    QuotasRequest,
    QuotasResponse,
    RaiseRevisionRequest,
    RaiseRevisionResponse,
    RefillTableRequest,
    RefillTableResponse,
    SetQuotaRequest,
    SetQuotaResponse,
    SetRetentionRequest,
    SetRetentionResponse,
    TableInfo,
    TableQuota,
    TableSize,
    UndeleteTableRequest,
    UndeleteTableResponse,
)
from regatta.server.api import response_sizes
from regatta.server.api.call_context import Context
from regatta.server.api.service import Policy
from regatta.tables.engine import (
    HISTORY_OFF,
    Engine,
    Moment,
    TableState,
    Timeline,
    change_before_jump,
    revision_logged_by,
)
from regatta.tables.rollback.rolling_back import Requester
from regatta.tables.rollback.undeleting import undelete

if TYPE_CHECKING:
    from regatta.replication.follower_node import Follower

log = logging.getLogger("regatta.history")

TableRequest = (
    CreateTableRequest
    | DeleteTableRequest
    | RaiseRevisionRequest
    | SetRetentionRequest
    | SetQuotaRequest
    | CompactRequest
    | UndeleteTableRequest
    | RefillTableRequest
)


class TablesService:
    """Handlers of regatta.v1.Tables. Clients expect InvalidArgument for a missing table."""

    descriptor = DESCRIPTOR.services_by_name["Tables"]
    policies: ClassVar[Mapping[str, Policy]] = {
        **dict.fromkeys(
            ("Create", "Delete", "RaiseRevision", "SetRetention", "SetQuota", "Compact"),
            Policy(limits.write_timeout_s, request_bytes_max=limits.short_request_bytes_max),
        ),
        # Their duration depends on the table.
        "Undelete": Policy(None, request_bytes_max=limits.short_request_bytes_max),
        "Refill": Policy(None, request_bytes_max=limits.short_request_bytes_max),
        **dict.fromkeys(
            ("List", "Quotas"),
            Policy(
                limits.read_timeout_s,
                response_sizes.of_tables,
                request_bytes_max=limits.short_request_bytes_max,
            ),
        ),
    }

    def __init__(
        self,
        engine: Engine,
        read_only: frozenset[bytes] = frozenset(),
        follower: "Follower | None" = None,
        refill: Callable[[bytes, bool], Awaitable[RefillTableResponse]] | None = None,
    ) -> None:
        """*read_only* names the tables filled from Kafka topics, which cannot be deleted.

        *refill* reads the topic of one of them again.
        """
        self._refill = refill
        self._engine, self._read_only, self._follower = engine, read_only, follower

    async def create(self, request: CreateTableRequest, context: Context) -> CreateTableResponse:
        """Create a table, and return once this node can read and write it."""
        name = name_in(request)
        if self._is_followed(name):
            raise Unimplemented(
                "method Create not implemented for follower", reason=Reason.NOT_LEADER_CLUSTER
            )
        await self._engine.tables.look_up(name)
        context.proposed = True
        group = await self._engine.tables.create(name, context.peer)
        await self._engine.catch_up(name)
        return CreateTableResponse(id=str(group.id))

    async def delete(self, request: DeleteTableRequest, context: Context) -> DeleteTableResponse:
        """Delete a table and all its keys. The disk space is freed later."""
        name = name_in(request)
        if name in self._read_only:
            raise table_read_only()
        # The deletion of a copy does not make later tables continue above its revisions.
        await self._engine.tables.require_takeover(name)
        if self._follower is not None and not self._follower.may_delete(name):
            raise Unimplemented(
                "method Delete not implemented for follower", reason=Reason.NOT_LEADER_CLUSTER
            )
        was_copy = self._is_followed(name)
        context.proposed = True
        try:
            async with self._before_hand_over(name):
                await self._engine.tables.delete(name, context.peer, context.author())
        except NotFound:
            raise InvalidArgument(TABLE_NOT_FOUND, reason=Reason.TABLE_NOT_FOUND) from None
        return DeleteTableResponse(was_copy=was_copy)

    async def raise_revision(
        self, request: RaiseRevisionRequest, context: Context
    ) -> RaiseRevisionResponse:
        """Raise a table's revision, so that later writes get revisions above a given number."""
        name = name_in(request)
        if not 1 <= request.above <= limits.raised_revision_max:
            raise InvalidArgument(f"above must be between 1 and {limits.raised_revision_max}")
        context.proposed = True
        revision = await self._engine.tables.raise_revision(name, request.above, context.peer)
        return RaiseRevisionResponse(revision=revision)

    async def set_retention(
        self, request: SetRetentionRequest, context: Context
    ) -> SetRetentionResponse:
        """Set how long a table's history is kept."""
        name = name_in(request)
        if sum(map(bool, (request.retention_ms, request.off, request.use_default))) != 1:
            raise InvalidArgument("exactly one of retention_ms, off and use_default must be set")
        if request.retention_ms > (most_ms := 1000 * limits.history_retention_s_max):
            raise InvalidArgument(f"retention_ms must be at most {most_ms} (100 years)")
        self._check_is_local(name, "set the retention")
        self._engine.require_history()
        context.proposed = True
        retention_ms = HISTORY_OFF if request.off else request.retention_ms
        async with self._before_hand_over(name):
            await self._engine.tables.set_retention(name, retention_ms)
        return SetRetentionResponse()

    async def set_quota(self, request: SetQuotaRequest, context: Context) -> SetQuotaResponse:
        """Change the limits that the request names, and keep the other one."""
        name, engine = name_in(request), self._engine
        if not (request.HasField("max_bytes") or request.HasField("max_keys")):
            raise InvalidArgument("max_bytes or max_keys must be set; 0 removes a limit")
        if request.max_bytes > limits.quota_bytes_max:
            raise InvalidArgument(f"max_bytes must be at most {limits.quota_bytes_max}")
        if request.max_keys > limits.quota_keys_max:
            raise InvalidArgument(f"max_keys must be at most {limits.quota_keys_max}")
        engine.peers.require(QUOTAS)
        await engine.catch_up(name)
        self._check_is_local(name, "set the quota")
        old = self._quota_of(name)
        context.proposed = True
        async with self._before_hand_over(name):
            await engine.tables.set_quota(
                name,
                request.max_bytes if request.HasField("max_bytes") else old.max_bytes,
                request.max_keys if request.HasField("max_keys") else old.max_keys,
            )
        return SetQuotaResponse(quota=self._quota_of(name))

    async def quotas(self, request: QuotasRequest, context: Context) -> QuotasResponse:
        """Return the quotas of one table, or of all visible tables that have one."""
        await self._engine.tables.look_up_all(limits.learn_tables_s_max)
        found: Sequence[tuple[bytes, TableQuota]]
        if request.name:
            name = request.name.encode()
            found = [(name, self._quota_of(name))]
        else:
            found = await asyncio.to_thread(self._all_quotas)
        response = QuotasResponse()
        for name, quota in found:
            if not context.may_measure(name):
                quota.bytes = quota.keys = 0
            if context.may_see(name):
                response.quotas.append(quota)
        return response

    def _quota_of(self, name: bytes) -> TableQuota:
        with self._engine.snapshot() as snapshot:
            table = snapshot.find(name)
        if table is None:
            raise table_not_found()
        return quota_of(table)

    def _all_quotas(self) -> Sequence[tuple[bytes, TableQuota]]:
        """Return the quotas by name. Runs in a thread, since it is slow with many tables."""
        with self._engine.snapshot() as snapshot:
            tables = sorted(group for group in snapshot.groups() if any(group.meta.options.quotas))
        return [(table.name, quota_of(table)) for table in tables]

    async def compact(self, request: CompactRequest, context: Context) -> CompactResponse:
        """Drop the history of a table before a revision, on all nodes."""
        name, engine = name_in(request), self._engine
        moment = Moment(request.revision, request.time_ms).checked()
        engine.require_history()
        await engine.catch_up(name)
        with engine.snapshot() as snapshot:
            timeline = Timeline(snapshot, name)
            is_known = bool(timeline.table or timeline.deleted or timeline.remnant)
            # Other nodes may have more of a deleted table, if this one lagged at its deletion.
            drops_deleted = timeline.table is None and not any(moment)
            if not (is_known or drops_deleted):
                raise table_not_found()
            revision = timeline.bound(moment) if is_known else 0
            if (changed := change_before_jump(timeline, revision)) is not None:
                revision = changed  # drops the same values, and keeps a lost revision unreadable
            if not revision and timeline.current and (replica := engine.tables.intact.get(name)):
                # The time is before the history, but watches could read the log from there.
                revision = revision_logged_by(snapshot, replica, timeline.current, moment.time_ms)
        context.proposed = True
        async with self._before_hand_over(name):
            if drops_deleted:
                await engine.tables.drop_deleted(
                    name, revision, is_followed=self._is_followed(name)
                )
            else:
                await engine.tables.compact(name, revision)
        if not is_known:
            raise table_not_found()
        log.info("compacted the history of table %s for %s", table_name(name), context.caller_name)
        with engine.snapshot() as snapshot:
            timeline = Timeline(snapshot, name)
            has_history = timeline.current or timeline.deleted
            return CompactResponse(oldest_revision=timeline.oldest.revision if has_history else 0)

    async def undelete(
        self, request: UndeleteTableRequest, context: Context
    ) -> UndeleteTableResponse:
        """Create a deleted table again, with the keys that it had."""
        name = name_in(request)
        if name in self._read_only:
            raise table_read_only()
        if self._follower is None or name not in self._follower.roles.local_names:
            self._check_is_local(name, "undelete the table")
        self._engine.require_history()
        context.proposed = True
        requester = Requester(context.client, context.peer, context.author())
        return await undelete(self._engine, requester, name)

    async def refill(self, request: RefillTableRequest, context: Context) -> RefillTableResponse:
        """Read a table's Kafka topic again alongside the table, and then replace the table."""
        name = name_in(request)
        if self._refill is None or name not in self._read_only:
            raise FailedPrecondition(
                "this node does not fill the table from Kafka: give the name of a topic's table, "
                "to a node that has the topic in --kafka.topics"
            )
        context.proposed = True
        log.info("%s requested a refill of table %s", context.caller_name, table_name(name))
        return await self._refill(name, request.force)

    @asynccontextmanager
    async def _before_hand_over(self, name: bytes) -> AsyncIterator[None]:
        """Raise Unavailable if a change that followed tables accept too may have come too late."""
        roles = self._follower.roles if self._follower else None
        if roles is None or not roles.role.leads or roles.is_local(name):
            yield
            return
        before = roles.role
        yield
        await self._engine.tables.refresh()
        if not roles.role.leads or roles.role.generation.is_after(before.generation):
            raise Unavailable(
                "the writes have just moved to another cluster, which may lack this change: "
                "repeat it there",
                reason=Reason.ROLE_CHANGED,
            )

    def _is_followed(self, name: bytes) -> bool:
        return self._follower is not None and not self._follower.is_local(name)

    def _check_is_local(self, name: bytes, action: str) -> None:
        if self._is_followed(name):
            raise FailedPrecondition(
                f"this is a follower cluster: {action} on the leader cluster",
                reason=Reason.NOT_LEADER_CLUSTER,
            )

    async def list(self, request: ListTablesRequest, context: Context) -> ListTablesResponse:
        """Return all tables that the caller may see, sorted by name."""
        await self._engine.tables.look_up_all(limits.learn_tables_s_max)
        tables = [
            table for table in self._engine.tables.groups().items() if context.may_see(table[0])
        ]
        hidden = self._engine.tables.hidden if request.with_hidden else {}
        seen = [(name, replica.id) for name, replica in hidden.items() if context.may_see(name)]
        measured = {id for name, id in tables if request.with_sizes and context.may_measure(name)}
        return await asyncio.to_thread(
            lambda: ListTablesResponse(
                tables=infos_of(tables, self._sizes_of(measured)), hidden=infos_of(seen, {})
            )
        )

    def _sizes_of(self, groups: set[int]) -> dict[int, TableSize]:
        """Return the sizes of tables, by group. Runs in a thread."""
        if not groups:
            return {}
        with self._engine.snapshot() as snapshot:
            return {
                group.group: size_of(group) for group in snapshot.groups() if group.group in groups
            }


def name_in(request: TableRequest) -> bytes:
    """Return the table's name in a request. Raises InvalidArgument if it is missing."""
    if not request.name:
        raise InvalidArgument("name must be set")
    return request.name.encode()


def quota_of(table: TableState) -> TableQuota:
    """Return a table's quotas, and its use of them."""
    return TableQuota(
        name=table.name.decode(errors="backslashreplace"),
        max_bytes=table.meta.options.quota_bytes,
        max_keys=table.meta.options.quota_keys,
        bytes=table.charged_bytes,
        keys=table.key_count,
    )


def size_of(table: TableState) -> TableSize:
    """Return the size of a table on this node."""
    return TableSize(
        keys=table.key_count, logical_bytes=table.logical_bytes, stored_bytes=table.stored_bytes
    )


def infos_of(tables: list[tuple[bytes, int]], sizes: dict[int, TableSize]) -> list[TableInfo]:
    """Return the sorted messages for *tables*, given as name and group.

    Runs in a thread, since it is slow with many tables. Names are text in the response: bytes that
    are not UTF-8 are shown as ``\\\\xff``.
    """
    return [
        TableInfo(name=name.decode(errors="backslashreplace"), id=str(group), size=sizes.get(group))
        for name, group in sorted(tables)
    ]
