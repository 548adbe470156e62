"""The service regatta.v1.KV: validates requests, serves reads and proposes writes.

The native handlers in `regatta.tables.kv` serve most requests before they get here.
"""

from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from dataclasses import replace
from functools import partial

from regatta.base import limits
from regatta.base.error_encoding import native_error
from regatta.base.errors import (
    NO_TABLE_META,
    InvalidArgument,
    NotFound,
    Outcome,
    RegattaError,
    table_read_only,
)
from regatta.pb.members_pb2 import ADDED_TTLS, ANSWER_BOUNDS
from regatta.pb.mvcc_pb2 import CommandResult
from regatta.pb.regatta_pb2 import (
    DESCRIPTOR,
    DeleteRangeRequest,
    DeleteRangeResponse,
    IncrementRequest,
    IncrementResponse,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
    TouchRequest,
    TouchResponse,
    TxnResponse,
)
from regatta.server.api import response_sizes
from regatta.server.api.call_context import Context
from regatta.server.api.missing_tables import delete_nothing, txn_on_nothing
from regatta.server.api.read_freshness import OriginLag, Recency
from regatta.server.api.responses import joined
from regatta.server.api.scans import RangePage, RangeReader
from regatta.server.api.service import Policy
from regatta.tables.engine import (
    Applied,
    Engine,
    Moment,
    ReadSnapshot,
    ReadTxn,
    Replica,
    SingleWrite,
    Timeline,
    TxnBytes,
    delete_response,
    txn_response,
)
from regatta.tables.engine.touch_steps import step_key_count

SingleRequest = PutRequest | DeleteRangeRequest | TouchRequest | IncrementRequest
OWN_REVISION = 2**64 - 1  # as a change_id, which never counts as later than its command
revision_filters = (
    "min_mod_revision",
    "max_mod_revision",
    "min_create_revision",
    "max_create_revision",
)


class KV:
    """Handlers of regatta.v1.KV."""

    descriptor = DESCRIPTOR.services_by_name["KV"]
    policies: Mapping[str, Policy] = {
        "Range": Policy(limits.read_timeout_s, response_sizes.of_range),
        "IterateRange": Policy(
            limits.read_timeout_s,
            response_sizes.of_range,
            idle_s_max=limits.scan_idle_s_max,
        ),
        "Put": Policy(limits.write_timeout_s, response_sizes.of_put),
        "DeleteRange": Policy(limits.write_timeout_s, response_sizes.of_delete_range),
        "Txn": Policy(limits.write_timeout_s, response_sizes.of_txn, decode=TxnBytes),
        "Touch": Policy(limits.write_timeout_s),
        "Increment": Policy(limits.write_timeout_s),
        "IncrementWithTtl": Policy(limits.write_timeout_s),
    }

    def __init__(
        self,
        engine: Engine,
        read_only: frozenset[bytes] = frozenset(),
        age_s_max: float = 0.0,
        follower: OriginLag | None = None,
    ) -> None:
        """*read_only* names the tables that only Kafka writes to; for the rest, see Recency."""
        self._engine = engine
        self._recency = Recency(engine, age_s_max, follower)
        decode = partial(TxnBytes, operations_max=engine.txn_operations_max)
        txn = replace(KV.policies["Txn"], decode=decode)
        self.policies: Mapping[str, Policy] = {**KV.policies, "Txn": txn}
        self._read_only = read_only

    # Reads.

    async def range(self, request: RangeRequest, context: Context) -> bytes:
        """Return the first page of a range."""
        reader = await self._reader(request, context)
        return await self._page(await reader.first_page())

    async def iterate_range(
        self, request: RangeRequest, context: Context
    ) -> AsyncGenerator[bytes, None]:
        """Return all pages of a range, from one revision."""
        reader = await self._reader(request, context)
        async with aclosing(reader.all_pages()) as pages:
            async for page in pages:
                yield await self._page(page)

    async def _reader(self, request: RangeRequest, context: Context) -> RangeReader:
        """Validate a read, and wait until this node has the data that it asks for."""
        check_range(request)
        check_names(request)
        await self._recency.wait_for(request.table, context, linearizable=request.linearizable)
        await self._recency.wait_for_view(
            request.table, Moment(request.revision, request.time_ms), context
        )
        return RangeReader(self._engine, request, context)

    async def _page(self, page: RangePage) -> bytes:
        head = RangeResponse(header=self._header(page.group))
        end = RangeResponse(more=page.more, count=page.pair_count, revision=page.revision)
        return await joined(head.SerializeToString(), page.pairs, end.SerializeToString())

    # Writes.

    async def put(self, request: PutRequest, context: Context) -> PutResponse:
        """Store a key and its value."""
        write = self._checked(request)
        self._check_new_name(request.table, context)
        group, applied = await self._write(request, write, context)
        response = PutResponse(header=self._header(group.id, applied.revision))
        if request.prev_kv:
            result = CommandResult.FromString(applied.result).responses[0].response_put
            if result.HasField("prev_kv"):
                response.prev_kv.CopyFrom(result.prev_kv)
        return response

    async def delete_range(self, request: DeleteRangeRequest, context: Context) -> bytes:
        """Delete a key or a range of keys."""
        if request.range_end:
            request.change_id = request.change_id or OWN_REVISION
        write = self._checked(request)
        try:
            group, applied = await self._write(request, write, context, empties=write.empties)
        except NotFound:
            if not self._is_created_by_put(request.table, context):
                raise
            return delete_nothing(self._header(0))
        head = DeleteRangeResponse(header=self._header(group.id, applied.revision))
        if request.prev_kv:
            return delete_response(head.SerializeToString(), applied.result)
        result = CommandResult.FromString(applied.result)
        head.deleted = deleted_by(result)
        while result.more:
            applied = await self._next_step(group, request, applied, "deleted", context)
            result = CommandResult.FromString(applied.result)
            head.deleted += deleted_by(result)
            head.header.CopyFrom(self._header(group.id, applied.revision))
        return head.SerializeToString()

    async def touch(self, request: TouchRequest, context: Context) -> TouchResponse:
        """Extend or add the TTL of a key or a range of keys."""
        if request.range_end and request.add_ttl_ms:
            request.change_id = request.change_id or OWN_REVISION
        write = self._checked(request)
        if request.range_end:
            write.limit_step(await step_key_count(self._engine, context.client, request))
        try:
            group, applied = await self._write(request, write, context)
        except NotFound:
            if not self._is_created_by_put(request.table, context):
                raise
            return TouchResponse(header=self._header(0))
        result = CommandResult.FromString(applied.result)
        touched = result.number
        while result.more:
            request.key = result.rest
            applied = await self._next_step(group, request, applied, "renewed", context)
            result = CommandResult.FromString(applied.result)
            touched += result.number
        return TouchResponse(header=self._header(group.id, applied.revision), touched=touched)

    async def increment(self, request: IncrementRequest, context: Context) -> IncrementResponse:
        """Add to the integer stored in a key."""
        write = self._checked(request)
        group, applied = await self._write(request, write, context)
        value = CommandResult.FromString(applied.result).number
        return IncrementResponse(header=self._header(group.id, applied.revision), value=value)

    async def increment_with_ttl(
        self, request: IncrementRequest, context: Context
    ) -> IncrementResponse:
        """Run Increment under a method name unknown to old nodes, which would ignore the TTL."""
        return await self.increment(request, context)

    def _checked(self, request: SingleRequest) -> SingleWrite:
        """Return *request* as a command for the log. Raises an error if it is invalid."""
        method = type(request).__name__.removesuffix("Request")
        write = SingleWrite(method, request.SerializeToString())
        if request.key:  # errors come in this order: missing key, read-only table, oversized field
            self._check_writable(request.table)
        write.check()
        if write.adds_ttl:
            self._engine.peers.require(ADDED_TTLS, f"{ttl_field(request)}: {NO_TABLE_META}")
        return write

    async def _next_step(
        self,
        group: Replica,
        request: DeleteRangeRequest | TouchRequest,
        previous: Applied,
        done: str,
        context: Context,
    ) -> Applied:
        """Propose the write for the rest of a range; *done* describes the completed part."""
        request.change_id = min(request.change_id, previous.revision)
        write, author = self._checked(request), context.author(request)
        if isinstance(request, TouchRequest):
            write.limit_step(await step_key_count(self._engine, context.client, request))
        try:
            return await self._engine.propose(
                group, self._command(write), adds_data=write.adds_ttl, author=author
            )
        except RegattaError as error:
            text = f"{error}: part of the range was already {done}"
            raise error.replace(text, outcome=Outcome.UNKNOWN) from None

    def _command(self, write: SingleWrite | TxnBytes) -> bytes:
        """Return a write's command. Raises an error if any node is too old to apply it."""
        return write.command(self._engine.time_ms() if write.is_new else 0)

    async def txn(self, request: TxnBytes, context: Context) -> bytes:
        """Run comparisons, and then one of two lists of operations, atomically."""
        if not request.reads_only:
            self._check_writable(request.table)
        request.check()
        if request.reads_only:
            return await self._read_only_txn(request, context)
        if request.revision or request.time_ms:
            field = "revision" if request.revision else "time_ms"
            raise InvalidArgument(f"{field} may only be set in a read-only transaction")
        if request.adds_data:
            self._check_new_name(request.table, context)
        if not response_sizes.accepts_large(context) and self._engine.peers.all_have(ANSWER_BOUNDS):
            request.limit_response(limits.page_bytes_max)
        try:
            group, applied = await self._write(request, request, context)
        except NotFound:
            if request.adds_data or not self._is_created_by_put(request.table, context):
                raise
            return txn_on_nothing(request.txn(), self._header(0))
        head = TxnResponse(
            header=self._header(group.id, applied.revision), succeeded=not applied.failure_branch
        )
        return txn_response(head.SerializeToString(), applied.result)

    async def _read_only_txn(self, request: TxnBytes, context: Context) -> bytes:
        moment = Moment(request.revision, request.time_ms).checked()
        is_linearizable = not (request.serializable or moment.revision)
        await self._recency.wait_for(request.table, context, linearizable=is_linearizable)
        if not is_linearizable:
            await self._recency.wait_for_view(request.table, moment, context)

        def start(snapshot: ReadSnapshot) -> tuple[tuple[int, int], ReadTxn]:
            timeline = Timeline(snapshot, request.table)
            view = timeline.view(moment)
            read = ReadTxn(snapshot, view.table_id, request.txn(), view.past)
            return (timeline.group, view.revision), read

        async with self._engine.reading(context.client) as reading:
            place, read = await reading.begin(start)
            code, failure_branch, payload = read.result()
        group, revision = place
        if code:
            raise native_error(code, payload)
        head = TxnResponse(header=self._header(group), succeeded=not failure_branch)
        end = TxnResponse(revision=revision).SerializeToString()
        return txn_response(head.SerializeToString(), payload) + end

    def _is_created_by_put(self, table: bytes, context: Context) -> bool:
        """Return whether a put by the same caller would create the missing table."""
        return not context.hint and self._engine.tables.is_created_by_put(table)

    def _check_new_name(self, table: bytes, context: Context) -> None:
        """Reject a REST request that would create a table whose name was meant as text."""
        if context.hint and not self._engine.tables.has(table):
            raise InvalidArgument(f"table: a new table's name must be UTF-8: {context.hint}")

    def _check_writable(self, table: bytes) -> None:
        if table in self._read_only:
            raise table_read_only()

    async def _write(
        self,
        request: SingleRequest | TxnBytes,
        write: SingleWrite | TxnBytes,
        context: Context,
        *,
        empties: bool = False,
    ) -> tuple[Replica, Applied]:
        group = await self._engine.tables.for_write(
            request.table, adds_data=write.adds_data, empties=empties, client=context.peer
        )
        waiter = self._engine.propose(
            group,
            self._command(write),
            adds_data=write.adds_data,
            author=context.author(request),
            work_us=write.work_us if isinstance(write, TxnBytes) else None,
        )
        context.proposed = True
        return group, await waiter

    def _header(self, group: int, revision: int = 0) -> ResponseHeader:
        return header_of(self._engine, group, revision)


def header_of(engine: Engine, group: int, revision: int = 0) -> ResponseHeader:
    """Return the header of a response; *revision* is that of a write."""
    term, leader = engine.leaders.get(group)
    return ResponseHeader(
        shard_id=group,
        replica_id=engine.node,
        revision=revision,
        raft_term=term,
        raft_leader_id=leader,
    )


def ttl_field(request: SingleRequest) -> str:
    """Return the name of the field by which a request adds a TTL."""
    return "add_ttl_ms" if isinstance(request, TouchRequest) else "ttl_ms"


def deleted_by(result: CommandResult) -> int:
    """Return how many keys a step deleted, or 0 if they were not counted."""
    return result.responses[0].response_delete_range.deleted


def check_range(request: RangeRequest) -> None:
    """Raise InvalidArgument for invalid options."""
    if request.limit < 0:
        raise InvalidArgument("limit must be a positive number")
    if request.keys_only and request.count_only:
        raise InvalidArgument("keys_only and count_only must not be set at the same time")
    for field in revision_filters:
        if getattr(request, field) < 0:
            raise InvalidArgument(f"{field} must not be negative")
    Moment(request.revision, request.time_ms).checked()


def check_names(request: RangeRequest) -> None:
    """Raise InvalidArgument unless table and key are set."""
    if not request.table:
        raise InvalidArgument("table must be set")
    if not request.key:
        raise InvalidArgument("key must be set")
