"""Reads and writes many keys without a Python object for each. This is not a public interface."""

from __future__ import annotations

import copy
import math
from collections.abc import AsyncIterator
from typing import Protocol, TypeVar

from regatta_client import features, pb
from regatta_client.aio.nodes import AsyncNodes
from regatta_client.aio.scanning import AsyncScanning
from regatta_client.errors import RegattaError, RevisionMissing, Unimplemented
from regatta_client.freshness import feature_of, unmet_by_linearizable
from regatta_client.messages import decode
from regatta_client.settings import Metadata
from regatta_client.snapshot import Snapshot
from regatta_client.values import key_range

TXN = "/regatta.v1.KV/Txn"


class AsyncBulkTable(Protocol):
    """The parts of a table that this module uses."""

    name: bytes
    _nodes: AsyncNodes
    _change_id: int | None
    _last_step: int

    def _recency(
        self, linearizable: bool | None, max_age_s: float | None, end_to_end: bool
    ) -> tuple[bool, Metadata]: ...

    async def _look_for_revision(self, key: bytes, error: RegattaError) -> None: ...

    async def _txn(self, request: pb.TxnRequest, *, is_read: bool) -> pb.TxnResponse: ...


Handle = TypeVar("Handle", bound=AsyncBulkTable)


def as_one_change(table: Handle, first_revision: int = 0) -> Handle:
    """Return a handle whose transactions, deletes and touches are one change in the history.

    Without a *first_revision*, its first write begins the change, and must not overlap with others.
    """
    handle = copy.copy(table)
    handle._change_id = first_revision
    return handle


async def scan_pages(
    table: AsyncBulkTable,
    request: pb.RangeRequest,
    snapshot: Snapshot | None,
    recency: tuple[bool | None, float | None, bool] = (None, None, False),
    timeout_s: float = math.inf,
) -> AsyncIterator[pb.RangeResponse]:
    """Yield the pages of a scan. *recency* is linearizable, max_age_s and end_to_end of scan()."""
    key = request.key
    request.hold = True  # so that a broken scan can resume if the history is off
    request.linearizable, needs = table._recency(*recency)
    scanning = AsyncScanning(table._nodes, request, snapshot, timeout_s)
    try:
        async for page in scanning.pages(needs, feature_of(needs)):
            yield page
        return
    except RevisionMissing as error:  # before the first page
        await table._look_for_revision(key, error)
    except Unimplemented:  # likewise; a linearizable read meets any age within its cluster
        if feature_of(needs) is not features.MAX_AGE_READS:
            raise
    request.linearizable, needs = True, unmet_by_linearizable(needs)
    async for page in scanning.pages(needs, feature_of(needs)):
        yield page


def last_revision(table: AsyncBulkTable) -> int:
    """Return the revision of the latest write or touch through this handle, 0 if there is none."""
    return table._last_step


async def encoded_pages(
    table: AsyncBulkTable,
    at: Snapshot | None,
    prefix: bytes | None = None,
    start: bytes | None = None,
    end: bytes | None = None,
) -> AsyncIterator[bytes]:
    """Yield the keys of a table, selected as in scan(), as encoded RangeResponses."""
    key, range_end = key_range(prefix, start, end)
    request = pb.RangeRequest(table=table.name, key=key, range_end=range_end)
    async for page in scan_pages(table, request, at):
        yield page.SerializeToString()


async def put_encoded(table: AsyncBulkTable, puts: bytes, *, has_ttl: bool) -> int:
    """Run a transaction of *puts*, the encoded field `success` of a TxnRequest.

    Return its revision. Later reads and mirrors of this client need not wait for it.
    """
    request = pb.TxnRequest(table=table.name, change_id=table._change_id).SerializeToString() + puts
    # Only a node that supports TTLs may get one, and a change needs its first revision.
    if has_ttl or table._change_id == 0:
        response = await table._txn(decode(request, pb.TxnRequest), is_read=False)
    else:
        response = decode(await table._nodes.exchange(TXN, request), pb.TxnResponse)
    return response.header.revision
