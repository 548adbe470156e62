"""Reads the pages of a range, for Range and IterateRange."""

from collections.abc import AsyncGenerator
from copy import copy
from functools import partial
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import (
    KEY_IS_RESERVED,
    InvalidArgument,
    OutOfRange,
    Reason,
    ResourceExhausted,
    too_long,
)
from regatta.pb.regatta_pb2 import RangeRequest
from regatta.server.api.call_context import Context
from regatta.tables.engine import LEASE_PREFIX, Engine, Moment, RangeScan, ReadSnapshot, Timeline


class RangePage(NamedTuple):
    """The keys of one response."""

    group: int
    revision: int
    pairs: bytes  # encoded as the field `kvs`
    pair_count: int
    more: bool  # the range has more keys, within the limit or beyond it
    next_key: bytes | None  # where the next page begins; None at the end, or at the limit


class RangeReader:
    """Serves the reads of one request. Each page has its own read snapshot."""

    def __init__(self, engine: Engine, request: RangeRequest, context: Context) -> None:
        self._engine, self._request, self._context = engine, request, context

    async def first_page(self) -> RangePage:
        """Return the first page, and hold its revision for the next one if that is requested."""
        request, holds = self._request, self._engine.history.holds
        if not (request.hold and request.range_end):
            return await self._short_page() or await self._long_page()
        async with holds.hold(request.table):
            page = await self._short_page() or await self._long_page()
            if page.more:
                holds.lease(request.table, page.revision)
        return page

    async def all_pages(self) -> AsyncGenerator[RangePage]:
        """Yield all pages at one revision. Only the last one has no `more`."""
        page = await self._short_page()
        if page is not None and page.next_key is None:
            yield page._replace(more=False)
            return
        request = self._request = copy(self._request)  # it becomes the request for each page
        holds, count = self._engine.history.holds, 0
        async with holds.hold(request.table) as hold:
            page = await self._long_page(limits.scan_visits_max)
            hold.revision = request.revision = page.revision
            request.time_ms = 0
            try:
                while page.next_key is not None and not 0 < request.limit == page.pair_count:
                    request.key = page.next_key
                    request.limit = max(request.limit - page.pair_count, 0)
                    if request.count_only:
                        count += page.pair_count
                    elif page.pair_count:
                        yield page
                    page = await self._later_page()
            finally:
                if request.hold:  # the client may lose pages that were sent, and resume the scan
                    holds.lease(request.table, hold.revision)
        yield page._replace(more=False, pair_count=count + page.pair_count)

    async def _later_page(self) -> RangePage:
        try:
            return await self._long_page(limits.scan_visits_max)
        except OutOfRange as error:
            raise ResourceExhausted(
                f"snapshot expired: {error}. The table was compacted or replaced during the scan, "
                "or more was written than --history.max-bytes allows: scan it again",
                reason=Reason.SNAPSHOT_EXPIRED,
            ) from None

    async def _short_page(self) -> RangePage | None:
        """Read a page on the event loop, or return None if that would block it."""

        def read(snapshot: ReadSnapshot) -> RangePage | None:
            head, scan = self._scan(0, snapshot)
            return page_of(head, scan) if scan.step() else None

        return await self._engine.loader.read(read, self._context.client)

    async def _long_page(self, visits_max: int = 0) -> RangePage:
        async with self._engine.reading(self._context.client) as reading:
            return page_of(*await reading.begin(partial(self._scan, visits_max)))

    def _scan(self, visits_max: int, snapshot: ReadSnapshot) -> tuple[tuple[int, int], RangeScan]:
        request = self._request
        timeline = Timeline(snapshot, request.table)
        view = timeline.view(Moment(request.revision, request.time_ms))
        check_keys(request)
        incarnation = timeline.table.incarnation if timeline.table else b""
        self._context.table_read = view.revision, incarnation
        scan = snapshot.scan(view.table_id, request, revision=view.past)
        if visits_max:
            scan.end_page_after(visits_max)
        return (timeline.group, view.revision), scan


def page_of(head: tuple[int, int], scan: RangeScan) -> RangePage:
    """Return the page that a scan has read; *head* is its group and revision."""
    pairs, count, more = scan.take_page()
    return RangePage(*head, pairs, count, more, scan.next_key)


def check_keys(request: RangeRequest) -> None:
    """Raise FailedPrecondition for a key that is too long, InvalidArgument for a reserved one."""
    if not request.range_end and request.key.startswith(LEASE_PREFIX):
        raise InvalidArgument(KEY_IS_RESERVED)
    for field in ("key", "range_end"):
        size = len(getattr(request, field))
        if size > limits.key_bytes_max:
            raise too_long(field, size)
