"""The service regatta.v1.Tables, which creates, deletes and lists tables."""

import asyncio
from collections.abc import Mapping
from typing import TYPE_CHECKING, ClassVar

from regatta.base import limits
from regatta.base.errors import (
    TABLE_NOT_FOUND,
    TABLE_READ_ONLY,
    InvalidArgument,
    NotFound,
    Unimplemented,
)
from regatta.pb.regatta_pb2 import (
    DESCRIPTOR,
    CreateTableRequest,
    CreateTableResponse,
    DeleteTableRequest,
    DeleteTableResponse,
    ListTablesRequest,
    ListTablesResponse,
    RaiseRevisionRequest,
    RaiseRevisionResponse,
    TableInfo,
)
from regatta.server.api import response_sizes
from regatta.server.api.call_context import Context
from regatta.server.api.service import Policy
from regatta.tables.engine import Engine

if TYPE_CHECKING:  # only follower clusters load the gRPC client
    from regatta.replication.follower_node import Follower


class TablesService:
    """Handlers of regatta.v1.Tables. Clients expect InvalidArgument for a missing table."""

    descriptor = DESCRIPTOR.services_by_name["Tables"]
    policies: ClassVar[Mapping[str, Policy]] = {
        "Create": Policy(limits.write_timeout_s, request_bytes_max=limits.short_request_bytes_max),
        "Delete": Policy(limits.write_timeout_s, request_bytes_max=limits.short_request_bytes_max),
        "RaiseRevision": Policy(
            limits.write_timeout_s, request_bytes_max=limits.short_request_bytes_max
        ),
        "List": Policy(
            limits.read_timeout_s,
            response_sizes.of_tables,
            request_bytes_max=limits.short_request_bytes_max,
        ),
    }

    def __init__(
        self,
        engine: Engine,
        read_only: frozenset[bytes] = frozenset(),
        follower: "Follower | None" = None,
    ) -> None:
        """*read_only* names the tables filled from Kafka topics, which cannot be deleted."""
        self._engine, self._read_only, self._follower = engine, read_only, follower

    async def create(self, request: CreateTableRequest, context: Context) -> CreateTableResponse:
        """Create a table, and return once this node can read and write it."""
        name = name_in(request)
        if self._follower is not None and not self._follower.is_local(name):
            raise Unimplemented("method Create not implemented for follower")
        await self._engine.tables.refresh()
        if self._engine.tables.has(name):
            raise InvalidArgument("table already exists")
        context.proposed = True
        group = await self._engine.tables.for_write(name, is_explicit=True, client=context.peer)
        await self._engine.catch_up(name)
        return CreateTableResponse(id=str(group.id))

    async def delete(self, request: DeleteTableRequest, context: Context) -> DeleteTableResponse:
        """Delete a table and all its keys. The disk space is freed later."""
        name = name_in(request)
        if name in self._read_only:
            raise InvalidArgument(TABLE_READ_ONLY)
        if self._follower is not None and not self._follower.may_delete(name):
            raise Unimplemented("method Delete not implemented for follower")
        context.proposed = True
        try:
            await self._engine.tables.delete(name, context.peer)
        except NotFound:
            raise InvalidArgument(TABLE_NOT_FOUND) from None
        return DeleteTableResponse()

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

    async def list(self, request: ListTablesRequest, context: Context) -> ListTablesResponse:
        """Return all tables that the caller may see, sorted by name."""
        await self._engine.tables.refresh(limits.learn_tables_s_max)
        tables = [
            table for table in self._engine.tables.groups().items() if context.may_see(table[0])
        ]
        return await asyncio.to_thread(list_response, tables)


def name_in(request: CreateTableRequest | DeleteTableRequest | RaiseRevisionRequest) -> bytes:
    """Return the table's name in a request. Raises InvalidArgument if it is missing."""
    if not request.name:
        raise InvalidArgument("name must be set")
    return request.name.encode()


def list_response(tables: list[tuple[bytes, int]]) -> ListTablesResponse:
    """Return the response with *tables*, given as name and group.

    Runs in a thread, since it is slow with many tables. Names are text in the response: bytes that
    are not UTF-8 are shown as ``\\\\xff``.
    """
    return ListTablesResponse(
        tables=[
            TableInfo(name=name.decode(errors="backslashreplace"), id=str(group))
            for name, group in sorted(tables)
        ]
    )
