"""Reads ranges of any size. A response is complete, or an error."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable
from contextlib import aclosing
from copy import copy
from operator import attrgetter
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import ResourceExhausted
from regatta.base.wire._json import last_field
from regatta.etcd._reads import EtcdScan
from regatta.etcd.callers import Caller
from regatta.etcd.key_space import KeySpace, check_revision
from regatta.etcd.pb.kv_pb2 import KeyValue
from regatta.etcd.pb.rpc_pb2 import RangeRequest, RangeResponse
from regatta.tables.engine import ReadSnapshot

SORTED_FIELDS = "key", "version", "create_revision", "mod_revision", "value"  # by sort target
object_bytes = 200  # the memory of a KeyValue as a Python object, besides its encoded size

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
            return scan.take() if scan.work(0) else None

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

    def tail(self) -> bytes:
        """Return the encoded fields after the keys, once all pages are read."""
        return RangeResponse(more=self._position.more, count=self._count).SerializeToString()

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
            last = KeyValue.FromString(last_field(last_page, RangeResponse.KVS_FIELD_NUMBER))
            rest = RangeRequest(key=last.key + b"\0", range_end=self._request.range_end)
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
                return (await self.whole(request, caller)).SerializeToString()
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
        return b"".join([read.head(), *kept, read.tail()])

    async def whole(self, request: RangeRequest, caller: Caller) -> RangeResponse:
        """Return the response as a message. Raises ResourceExhausted if it is too large."""
        read, size = self.read(unsorted(request), caller), 0
        kept: list[KeyValue] = []
        count = 0  # of the keys that pass the filters
        async with aclosing(read.pages()) as pages:
            async for page in pages:
                found = RangeResponse.FromString(page).kvs
                count, size = count + len(found), size + len(page) + object_bytes * len(found)
                if len(found) <= limits.slice_pairs_max:
                    kept.extend(found)
                else:
                    await asyncio.to_thread(kept.extend, found)
                if size > limits.etcd_held_bytes_max and 0 < request.limit < len(kept):
                    kept, size = await asyncio.to_thread(first_of, kept, request)
                if size > limits.etcd_held_bytes_max:
                    raise ResourceExhausted(TOO_MUCH_TO_HOLD)
        response = RangeResponse.FromString(read.head() + read.tail())
        if len(kept) <= limits.slice_pairs_max:
            fill_sorted(response, kept, request, count)
        else:
            await asyncio.to_thread(fill_sorted, response, kept, request, count)
        return response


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


def in_order(kvs: Iterable[KeyValue], request: RangeRequest) -> list[KeyValue]:
    """Return the first keys in the order of a request. Equal ones keep their order."""
    by = attrgetter(SORTED_FIELDS[request.sort_target])
    ordered = sorted(kvs, key=by, reverse=request.sort_order == RangeRequest.DESCEND)
    return ordered[: request.limit] if request.limit > 0 else ordered


def first_of(kvs: list[KeyValue], request: RangeRequest) -> tuple[list[KeyValue], int]:
    """Return copies of the keys within the limit, which frees their pages, and their memory."""
    kept = [copy(one) for one in in_order(kvs, request)]
    return kept, sum(one.ByteSize() + object_bytes for one in kept)


def fill_sorted(
    response: RangeResponse, kvs: Iterable[KeyValue], request: RangeRequest, count: int
) -> None:
    """Replace the keys of a response with the first *kvs*; *count* keys passed the filters."""
    ordered = RangeResponse(kvs=in_order(kvs, request))
    if request.keys_only:
        for one in ordered.kvs:
            one.ClearField("value")
    del response.kvs[:]
    response.MergeFrom(ordered)
    response.more = response.more or 0 < request.limit < count
