"""Measures lists that are read in pages, as Kubernetes reads them."""

from dataclasses import replace
from functools import partial

from bench.etcd.options import Options
from bench.etcd.servers import RANGE, Store, calls_module, expect, started
from bench.etcd.turns import Load, at_least, at_most, elapsed_us, measure, rate, report
from bench.load.pairs import Family
from regatta.etcd.pb import rpc_pb2 as pb

SHORT_LIST_DIVISOR = 10
# The time per key of the long list, relative to the short one. Quadratic time would give 10.
LINEAR_RATIO_MAX = 1.5


class Listing:
    """A list of all keys of a family, at the revision of its first page."""

    def __init__(self, store: Store, family: Family, page_keys: int, step: int = 1) -> None:
        """With a *step* above 1, read only one in that many pages."""
        self._store, self._family = store, family
        self._request = pb.RangeRequest(range_end=family.key(family.pair_count), limit=page_keys)
        self._firsts = range(0, family.pair_count, page_keys * step)  # the first key of each page

    @property
    def page_count(self) -> int:
        """The number of pages that are left."""
        return len(self._firsts)

    def read(self, pages: int | None = None) -> int:
        """Read this many further pages, or all; return the number of keys."""
        firsts = self._firsts[:pages]
        self._firsts = self._firsts[len(firsts) :]
        return sum(map(self._read_page, firsts))

    def _read_page(self, first: int) -> int:
        family, request = self._family, self._request
        request.key = family.key(first - 1) + b"\0" if first else family.key(0)
        newest, *found = calls_module().read_page(
            self._store.call_encoded(RANGE, request), family, first, request.revision
        )
        left = family.pair_count - first
        keys = min(left, request.limit)
        expect(f"keys, more and count at key {first}", found, [keys, left > keys, left])
        if not request.revision:
            expect("presence of the first page's revision", newest > 0, True)
            request.revision = newest
            # The other pages then read the past, as they do in a store that is in use. The next
            # list has a new revision, and so cannot profit from what the server has cached.
            last = family.pair_count - 1
            self._store.put(family.key(last), family.value(last))
        return keys


def read_list(store: Store, family: Family, page_keys: int) -> int:
    """Read a whole list; return the number of keys."""
    return Listing(store, family, page_keys).read()


def in_parts(listing: Listing, count: int) -> Load:
    """Return a load that reads *listing* in *count* turns."""
    turns_left = iter(range(count, 0, -1))
    return lambda: listing.read(listing.page_count // next(turns_left))


def paged_list(given: Options) -> None:
    """Compare one list in both servers, and then Regatta's lists of two lengths."""
    family = Family(b"key-", given.list_keys, given.value_bytes)
    short = replace(family, pair_count=max(family.pair_count // SHORT_LIST_DIVISOR, 1))
    with started(given) as stores:
        listings = []
        for store, step in zip(stores, (1, given.etcd_page_step), strict=True):
            store.fill(family)
            listings.append(Listing(store, family, given.page_keys, step))
        rounds = min(given.rounds, listings[1].page_count)
        loads = [in_parts(listing, rounds) for listing in listings]
        measured = measure(stores, loads, rounds, warm_up=False)
        title = f"list of {family.pair_count:,} keys"
        sample = f" (etcd: 1 page in {given.etcd_page_step})" if given.etcd_page_step > 1 else ""
        report(title + sample, "keys/s", measured, rate, at_least(3), is_sequential=True)

        loads = [partial(read_list, stores[0], one, given.page_keys) for one in (family, short)]
        measured = measure([stores[0]] * 2, loads, min(given.rounds, 3), warm_up=False)
        report(
            f"{title}; of {short.pair_count:,}",
            "µs per key",
            measured,
            elapsed_us,
            at_most(LINEAR_RATIO_MAX),
            is_sequential=True,
            same_server=True,
        )
