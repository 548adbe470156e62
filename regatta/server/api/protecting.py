"""Serves regatta.v1.History/Protect."""

import asyncio

from regatta.base import limits
from regatta.base.errors import RegattaError
from regatta.pb.regatta_pb2 import ProtectRequest, ProtectResponse
from regatta.replication.forwarding import UpstreamWriter, route_write
from regatta.server.api.call_context import Context
from regatta.server.api.kv import header_of
from regatta.server.api.watch import check_selection, selected
from regatta.tables.engine import Engine, KeySelection
from regatta.tables.engine.undo_protection import (
    ChangedKeys,
    as_cannot_undo,
    cannot_undo,
    listed_keys,
    protect_undo,
)
from regatta.tables.rollback.planning import fits_transaction

PROTECT = "/regatta.v1.History/Protect"


async def protect_table(
    engine: Engine, upstream: UpstreamWriter | None, request: ProtectRequest, context: Context
) -> ProtectResponse:
    """Protect a table's state in the cluster that accepts its writes, and so its rollbacks."""
    name, keys, author = request.table, changed_keys(request), context.author(request)
    if context.may_read(name, *selected(request)):  # others must not learn the size of the values
        request.refuse_staging |= not (context.may_read(name) and context.may_write(name))
    else:
        request.refuse_staging = False

    async def local() -> ProtectResponse:
        await engine.catch_up(name)
        if engine.tables.has(name):  # otherwise there is nothing to lose
            await protect_undo(engine, context.client, name, keys, author, dry_run=request.dry_run)
            if request.refuse_staging and not await asyncio.to_thread(
                fits_transaction, engine, name, list(request.keys)
            ):
                raise cannot_undo(
                    "a rollback of this size needs read and write permission on the whole table"
                )
        replica = engine.tables.intact.get(name)
        return ProtectResponse(
            header=header_of(engine, replica.id if replica else 0),
            duration_ms=int(1000 * limits.undo_protection_s),
        )

    async def forward(writer: UpstreamWriter) -> ProtectResponse:
        encoded, left_s = request.SerializeToString(), context.left_s(limits.write_timeout_s)
        response = await writer.write(PROTECT, name, encoded, left_s, (), author)
        return ProtectResponse.FromString(response)

    try:
        return await route_write(upstream, name, local, forward)
    except RegattaError as error:
        raise as_cannot_undo(error) from None


def changed_keys(request: ProtectRequest) -> ChangedKeys:
    """Return the keys that a request names. Raises InvalidArgument."""
    check_selection(request)
    selection = KeySelection(*selected(request))
    return listed_keys(request.keys, selection) if request.keys else selection
