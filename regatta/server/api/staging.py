"""The service regatta.v1.Staging: replaces the contents of a table in one step."""

import logging
from collections.abc import Mapping
from typing import TYPE_CHECKING, ClassVar, NamedTuple, TypeVar

from regatta.base import limits
from regatta.base.errors import (
    FailedPrecondition,
    InvalidArgument,
    Reason,
    Unimplemented,
    table_read_only,
)
from regatta.base.printable import table_name
from regatta.pb.members_pb2 import REPLACEMENTS
from regatta.pb.regatta_pb2 import (
    DESCRIPTOR,
    StagingCancelRequest,
    StagingCancelResponse,
    StagingCheckRequest,
    StagingCheckResponse,
    StagingCommitRequest,
    StagingCommitResponse,
    StagingWriteRequest,
    StagingWriteResponse,
)
from regatta.replication.forwarding import UpstreamWriter, route_write
from regatta.server.api.call_context import Context
from regatta.server.api.kv import header_of
from regatta.server.api.service import Policy
from regatta.tables.engine import Engine, KeySelection, TxnBytes
from regatta.tables.replacement import writing
from regatta.tables.replacement.commit import commit
from regatta.tables.staging.policy import Purpose
from regatta.tables.staging.records import check_precedence, id_bytes, running_purpose, stored_id
from regatta.tables.staging.staged_table import StagedTable, discard_if_hidden

if TYPE_CHECKING:
    from regatta.replication.follower_node import Follower

log = logging.getLogger("regatta.engine")

Request = StagingWriteRequest | StagingCommitRequest | StagingCancelRequest
Response = TypeVar(
    "Response",
    StagingWriteResponse,
    StagingCommitResponse,
    StagingCancelResponse,
    StagingCheckResponse,
)
max_deleted_default = 0.5


class StagedWrites(NamedTuple):
    """A StagingWriteRequest whose operations stay encoded, since they are slow to decode."""

    table: bytes
    head: StagingWriteRequest  # without the operations
    writes: TxnBytes


def decode_write(message: bytes) -> StagedWrites:
    """Decode a request. Raises InvalidArgument if it has too many operations, or other ones."""
    try:
        writes = TxnBytes(message, limits.replacement_operations_max)
    except InvalidArgument:
        raise InvalidArgument(
            f"operations: a request may have {limits.replacement_operations_max} operations: "
            "send more requests"
        ) from None
    if (head := writes.without_plain_writes()) is None:
        raise InvalidArgument(
            "operations must be puts and deletes of single keys, without prev_kv and keep_ttl"
        )
    return StagedWrites(writes.table, StagingWriteRequest.FromString(head), writes)


class StagingService:
    """Handlers of regatta.v1.Staging."""

    descriptor = DESCRIPTOR.services_by_name["Staging"]
    # The duration of a copy and of a commit depends on the table.
    policies: ClassVar[Mapping[str, Policy]] = {
        "Write": Policy(None, decode=decode_write),
        "Commit": Policy(None, request_bytes_max=limits.short_request_bytes_max),
        "Cancel": Policy(limits.write_timeout_s, request_bytes_max=limits.short_request_bytes_max),
        "Check": Policy(limits.write_timeout_s),
    }

    def __init__(
        self,
        engine: Engine,
        read_only: frozenset[bytes] = frozenset(),
        follower: "Follower | None" = None,
    ) -> None:
        """*read_only* names the tables that only Kafka writes to."""
        self._engine, self._read_only = engine, read_only
        self._upstream = None if follower is None else UpstreamWriter(engine, follower)

    async def write(self, decoded: StagedWrites, context: Context) -> StagingWriteResponse:
        """Write to the staged table."""
        _, request, writes = decoded
        self._validate(request)
        check_writes(request, writes)
        return await route_write(
            self._upstream,
            request.table,
            lambda: self._write(request, writes, context),
            lambda writer: self._forward(writer, request, StagingWriteResponse, context, writes),
        )

    async def _write(
        self, request: StagingWriteRequest, writes: TxnBytes, context: Context
    ) -> StagingWriteResponse:
        creates = not (request.position or request.must_exist or request.dry_run)
        # An older `regatta sync` reads a new table before its commit.
        may_hide = creates and (request.copy.hides_new_table or not request.HasField("copy"))
        if not (request.position or may_hide):
            await self._engine.tables.for_write(
                request.table, adds_data=creates, client=context.peer
            )
        staged = await self._staged(request, request.position, context, creates=creates)
        if request.HasField("copy"):
            copy = request.copy
            keys = KeySelection(copy.key or b"\0", copy.range_end if copy.key else b"\0")
            await writing.copy(staged, context.client, keys, copy.unchanged_since)
        else:
            time_ms = self._engine.time_ms() if writes.is_new else 0
            await writing.write(staged, writes.command(time_ms))
        header = header_of(self._engine, staged.replica.id)
        return StagingWriteResponse(header=header, position=staged.position)

    async def commit(
        self, request: StagingCommitRequest, context: Context
    ) -> StagingCommitResponse:
        """Make the table equal to the staged table, or report what that would change."""
        self._validate(request)
        if not request.position:
            raise InvalidArgument("position must be set: a replacement needs at least one Write")
        share = request.max_deleted if request.HasField("max_deleted") else max_deleted_default
        if not 0 <= share <= 1:
            raise InvalidArgument("max_deleted must be between 0 and 1")
        context.proposed = not request.dry_run
        return await route_write(
            self._upstream,
            request.table,
            lambda: self._commit(request, share, context),
            lambda writer: self._forward(writer, request, StagingCommitResponse, context),
        )

    async def _commit(
        self, request: StagingCommitRequest, share: float, context: Context
    ) -> StagingCommitResponse:
        staged = await self._staged(request, request.position, context)
        response = await commit(
            staged,
            context.client,
            share,
            dry_run=request.dry_run,
            require_undo=request.require_undo,
        )
        if revision := response.header.revision:
            log.info(
                "replaced table %s in revision %d for %s: %d keys created, %d changed, %d deleted",
                *(table_name(request.table), revision, context.caller_name),
                *(response.created, response.changed, response.deleted),
            )
        response.header.CopyFrom(header_of(self._engine, staged.replica.id, revision))
        return response

    async def cancel(
        self, request: StagingCancelRequest, context: Context
    ) -> StagingCancelResponse:
        """Discard the staged table, if it still exists."""
        self._validate(request)
        return await route_write(
            self._upstream,
            request.table,
            lambda: self._cancel(request, context),
            lambda writer: self._forward(writer, request, StagingCancelResponse, context),
        )

    async def _cancel(
        self, request: StagingCancelRequest, context: Context
    ) -> StagingCancelResponse:
        staged = await self._staged(request, 0, context)
        await staged.resume()
        await staged.cancel()
        await discard_if_hidden(self._engine, request.table)
        return StagingCancelResponse(header=header_of(self._engine, staged.replica.id))

    async def check(self, request: StagingCheckRequest, context: Context) -> StagingCheckResponse:
        """Raise the error with which a replacement, or a write of some keys, would be rejected."""
        self._validate(request)
        return await route_write(
            self._upstream,
            request.table,
            lambda: self._check_table(request.table, is_staged=not request.keys),
            lambda writer: self._forward(writer, request, StagingCheckResponse, context),
        )

    async def _check_table(self, name: bytes, *, is_staged: bool) -> StagingCheckResponse:
        engine = self._engine
        await engine.catch_up(name)
        with engine.snapshot() as snapshot:
            table = snapshot.find(name, hidden=True)
            if is_staged:
                check_precedence(running_purpose(snapshot, table), Purpose.DRY_RUN)
        engine.tables.check_creation(name)
        return StagingCheckResponse(header=header_of(engine, table.group if table else 0))

    def _validate(self, request: Request | StagingCheckRequest) -> None:
        if not request.table:
            raise InvalidArgument("table must be set")
        if not isinstance(request, StagingCheckRequest) and len(request.id) != id_bytes:
            raise InvalidArgument(f"id must be {id_bytes} bytes, got {len(request.id)}")
        if request.table in self._read_only:
            raise table_read_only()

    async def _staged(
        self, request: Request, position: int, context: Context, *, creates: bool = False
    ) -> StagedTable:
        engine = self._engine
        if position > limits.raised_revision_max:
            raise InvalidArgument("position must be that of the previous response")
        engine.peers.require(REPLACEMENTS)
        replica = await engine.tables.for_staging(
            request.table, creates=creates, client=context.peer
        )
        purpose, author = requested_purpose(request), context.author(request)
        staged = StagedTable(engine, replica, purpose, stored_id(request.id), author=author)
        staged.position = position
        return staged

    async def _forward(
        self,
        writer: UpstreamWriter,
        request: Request | StagingCheckRequest,
        kind: type[Response],
        context: Context,
        writes: TxnBytes | None = None,
    ) -> Response:
        method = kind.__name__.removeprefix("Staging").removesuffix("Response")
        path = f"/{self.descriptor.full_name}/{method}"
        encoded = writes.message if writes else request.SerializeToString()
        left_s = context.left_s(limits.rollback_forwarded_s_max)
        try:
            return kind.FromString(
                await writer.write(
                    path, request.table, encoded, left_s, (), context.author(request)
                )
            )
        except Unimplemented:
            raise FailedPrecondition(
                "the leader cluster runs a version that cannot replace tables, and nothing was "
                "written: upgrade the leader cluster",
                reason=Reason.UPGRADE_REQUIRED,
            ) from None


def requested_purpose(request: Request) -> Purpose:
    """Return the purpose of a first request. Later ones take it from the staged table."""
    if isinstance(request, StagingWriteRequest):
        if request.dry_run:
            return Purpose.DRY_RUN
        if request.HasField("copy"):
            return Purpose.SYNC
    return Purpose.REPLACEMENT


def check_writes(request: StagingWriteRequest, writes: TxnBytes) -> None:
    """Raise InvalidArgument or FailedPrecondition for an invalid operation or copy."""
    writes.check()
    if request.HasField("copy") and (request.position or not writes.reads_only):
        raise InvalidArgument("copy may only be set in the first request, without operations")
    if request.HasField("copy") and request.dry_run:
        raise InvalidArgument("copy and dry_run must not be set at the same time")
    if max(len(request.copy.key), len(request.copy.range_end)) > limits.key_bytes_max:
        raise InvalidArgument(f"copy: a key must be at most {limits.key_bytes_max} bytes")
