"""Reads ranges of any size. A response is complete, or an error."""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from copy import copy
from functools import partial
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import ResourceExhausted
from regatta.etcd._reads import EtcdScan
from regatta.etcd._sorting import sort_pairs
from regatta.etcd.callers import Caller
from regatta.etcd.key_space import KeySpace, check_revision
from regatta.etcd.pb.rpc_pb2 import RangeRequest, RangeResponse
from regatta.server.api.responses import joined
from regatta.tables.engine import ReadSnapshot
from regatta.tables.history import last_key_in

pair_bytes = 200  # the memory of a key while it is sorted or parsed, besides its encoded size

TOO_MUCH_TO_HOLD = (
    "the keys that are sorted, or read at an earlier revision in a transaction, exceed "
    f"{limits.etcd_held_bytes_max // limits.MIB} MiB: set a limit, or read them in key order "
    "outside of a transaction"
)

CountKey = tuple[int, bytes, int, bytes, bytes]  # group, incarnation, revision, key, range_end


class RangePosition(NamedTuple):
    """How far a range has been read."""

    key: bytes  # the next one; empty at the end
    counted: int = 0
    taken: int = 0
    more: bool = False


class LongResponse(NamedTuple):
    """An encoded RangeResponse whose keys are read again while it is sent."""

    head: bytes
    pages: Callable[[], AsyncGenerator[bytes]]  # each has only the field `kvs`
    pages_size: int
    tail: bytes


class Counts:
    """The counts of the ranges with which paged reads will continue.

    Each page has the count of the whole remaining range. Counting it each time would be quadratic.
    """

    def __init__(self) -> None:
        self._counts: dict[CountKey, int] = {}

    def get(self, key: CountKey) -> int | None:
        """Return the count of a range, if it is known. Thread-safe."""
        return self._counts.get(key)

    def put(self, key: CountKey, count: int) -> None:
        """Remember the count of a range, and forget the oldest one if there are too many."""
        self._counts[key] = count
        if len(self._counts) > limits.etcd_counts_max:
            del self._counts[next(iter(self._counts))]


class RangeRead:
    """One read of a validated, storable request, in key order and at one revision."""

    def __init__(
        self, space: KeySpace, counts: Counts, request: RangeRequest, caller: Caller
    ) -> None:
        self._space, self._counts, self._request, self._caller = space, counts, request, caller
        self._encoded = request.SerializeToString()
        self._position = RangePosition(request.key)
        # These are set by the first page.
        self._count_key: CountKey | None = None
        self._known_count: int | None = None
        self.changed = 0  # the revision for the header

    async def pages(self) -> AsyncGenerator[bytes]:
        """Yield the encoded field `kvs` in parts. Each further call reads the same keys again."""
        self._position = RangePosition(self._request.key)
        engine, count_key = self._space.engine, self._count_key

        def read(snapshot: ReadSnapshot) -> tuple[bytes, tuple[bytes, int, int, bool]] | None:
            self._count_key = count_key  # an attempt that has missed a page fixes no revision
            _, scan = self._scan(snapshot)
            return scan.take() if scan.work_briefly() else None

        if (found := await engine.loader.read(read, self._caller.client)) is None:
            self._count_key = count_key
        else:
            self._position = RangePosition(*found[1])
            yield found[0]
        if not self._position.key:
            return
        async with engine.history.holds.hold(self._space.name) as hold:
            if self._count_key is not None:
                hold.revision = self._count_key[2]
            while self._position.key:
                async with engine.reading(self._caller.client) as reading:
                    page = self._take((await reading.begin(self._scan))[1])
                assert self._count_key is not None
                hold.revision = self._count_key[2]
                yield page

    def head(self) -> bytes:
        """Return the encoded fields of the response before the keys, once a page is read."""
        return RangeResponse(header=self._space.header(self.changed)).SerializeToString()

    def tail(self, *, more: bool = False) -> bytes:
        """Return the encoded fields after the keys, once all pages are read."""
        more = more or self._position.more
        return RangeResponse(more=more, count=self._count).SerializeToString()

    @property
    def taken(self) -> int:
        """The number of keys in the pages so far."""
        return self._position.taken

    @property
    def _count(self) -> int:
        return self._position.counted if self._known_count is None else self._known_count

    def _scan(self, snapshot: ReadSnapshot) -> tuple[None, EtcdScan]:
        """Begin the next page. Unless it is the first one and short, this runs in a thread."""
        request, table = self._request, self._space.state(snapshot)
        if self._count_key is None:
            check_revision(table, request.revision)
            self.changed = table.meta.key_space.changed
            revision = request.revision if request.revision > 0 else self.changed
            self._count_key = (
                *(table.group, table.incarnation, revision),
                *(request.key, request.range_end),
            )
            self._known_count = self._counts.get(self._count_key)
        place = self._space.place_of(snapshot, table, self._count_key[2])
        counts_all = self._known_count is None
        return None, EtcdScan(snapshot, *place, self._encoded, self._position, counts_all)

    def _take(self, scan: EtcdScan) -> bytes:
        page, position = scan.take()
        self._position = RangePosition(*position)
        return page

    def remember_rest(self, last_page: bytes) -> None:
        """Remember the count of the keys after those returned, which a client may ask for next."""
        if self._position.more and self._count_key and not has_filters(self._request):
            last_key = last_key_in(last_page, RangeResponse.KVS_FIELD_NUMBER)
            rest = RangeRequest(key=last_key + b"\0", range_end=self._request.range_end)
            count_key = (*self._count_key[:3], rest.key, rest.range_end)
            self._counts.put(count_key, self._count - self._position.taken)


class Ranges:
    """Reads the ranges of a key space, once the node has caught up."""

    def __init__(self, space: KeySpace) -> None:
        self._space, self._counts = space, Counts()

    def read(self, request: RangeRequest, caller: Caller) -> RangeRead:
        """Return a read that ignores the request's sorting."""
        return RangeRead(self._space, self._counts, request, caller)

    async def response(self, request: RangeRequest, caller: Caller) -> bytes | LongResponse:
        """Return the response to a request."""
        if needs_sorting(request):
            async with caller.reserve(limits.etcd_held_bytes_max):
                return await self._whole(request, caller)
        read, size, last_page = self.read(request, caller), 0, b""
        kept: list[bytes] = []
        async with caller.reserve(limits.page_bytes_max), aclosing(read.pages()) as pages:
            async for page in pages:
                size, last_page = size + len(page), page or last_page
                kept = [*kept, page] if size <= limits.page_bytes_max else []
                if size > limits.etcd_response_bytes_max - limits.KIB:
                    raise ResourceExhausted("the response exceeds 2 GiB: set a limit")
        read.remember_rest(last_page)
        if size > limits.page_bytes_max:
            return LongResponse(read.head(), read.pages, size, read.tail())
        return await joined(read.head(), *kept, read.tail())

    async def whole(self, request: RangeRequest, caller: Caller) -> RangeResponse:
        """Return the response as a message. Raises ResourceExhausted if it is too large."""
        return RangeResponse.FromString(await self._whole(request, caller))

    async def _whole(self, request: RangeRequest, caller: Caller) -> bytes:
        read, size = self.read(unsorted(request), caller), 0
        kept: list[bytes] = []
        dropped = 0  # keys that are known to be beyond the limit
        async with aclosing(read.pages()) as pages:
            async for page in pages:
                kept.append(page)
                size += len(page)
                held = read.taken - dropped
                if 0 < request.limit < held and (
                    size + pair_bytes * held > limits.etcd_held_bytes_max
                    or (size > limits.page_bytes_max and held > 2 * request.limit)
                ):
                    kept = [await asyncio.to_thread(first_of, kept, request, keys_only=False)]
                    size, dropped = len(kept[0]), read.taken - request.limit
                if size + pair_bytes * (read.taken - dropped) > limits.etcd_held_bytes_max:
                    raise ResourceExhausted(TOO_MUCH_TO_HOLD)
        if needs_sorting(request):
            first = partial(first_of, kept, request, keys_only=request.keys_only)
            kept = [first() if size <= limits.slice_bytes_max else await asyncio.to_thread(first)]
        return await joined(read.head(), *kept, read.tail(more=0 < request.limit < read.taken))


def has_filters(request: RangeRequest) -> bool:
    """Return whether a request selects keys by their revisions."""
    return bool(
        request.min_mod_revision
        or request.max_mod_revision
        or request.min_create_revision
        or request.max_create_revision
    )


def needs_sorting(request: RangeRequest) -> bool:
    """Return whether a response may differ from one in key order."""
    is_in_order = not request.sort_target and request.sort_order != RangeRequest.DESCEND
    # When it sorts by value, etcd returns the leases even with keys_only.
    matters = request.range_end or (request.keys_only and request.sort_target == RangeRequest.VALUE)
    return bool(matters) and not (is_in_order or request.count_only)


def unsorted(request: RangeRequest) -> RangeRequest:
    """Return the request that reads, in key order, all that is needed to sort a response."""
    if not needs_sorting(request):
        return request
    plain = copy(request)
    plain.keys_only = request.keys_only and request.sort_target != RangeRequest.VALUE
    for field in ("limit", "sort_order", "sort_target"):
        plain.ClearField(field)
    return plain


def first_of(pages: list[bytes], request: RangeRequest, *, keys_only: bool) -> bytes:
    """Return the encoded keys within a request's limit, in its order."""
    is_descending = request.sort_order == RangeRequest.DESCEND
    return sort_pairs(pages, request.sort_target, is_descending, max(request.limit, 0), keys_only)


def sort_response(response: RangeResponse, request: RangeRequest) -> None:
    """Sort and limit the keys of a response, which has all that have passed the filters."""
    response.more = response.more or 0 < request.limit < len(response.kvs)
    pairs = first_of([response.SerializeToString()], request, keys_only=request.keys_only)
    del response.kvs[:]
    response.MergeFromString(pairs)
