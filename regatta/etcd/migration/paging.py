"""Reads all keys of etcd at one revision, in linear time.

For each page, etcd counts all keys in the requested range. If every page asked for the rest of the
key space, the time would be quadratic. So a page asks for a window: keys are treated as numbers,
and the window is a few times as wide as the last full page. It widens to cross gaps between keys.
"""

from collections.abc import Callable, Iterator, Sequence

from regatta.base import limits
from regatta.etcd.migration.errors import MigrationError, ResponseTooLarge, about_key, reject_key
from regatta.etcd.migration.source import EtcdSource
from regatta.etcd.pb.kv_pb2 import KeyValue

# etcd limits a page only by its number of keys, and builds all of it in memory. The number follows
# the size of recent values, and is low enough for a page on which they suddenly become large.
page_bytes = 4 * limits.MIB
page_keys_first, page_keys_max = 8, 256

window_pages = 4  # the width of a window, in widths of the last full page
window_growth = 16  # the factor by which a window widens if it did not fill a page
position_bytes = limits.key_bytes_max + 1
NO_END = b"\0"


def position_of(key: bytes) -> int:
    """Return a number that never decreases in key order."""
    return int.from_bytes(key[:position_bytes].ljust(position_bytes, b"\0"))


def window_end(start: bytes, width: int) -> bytes:
    """Return the range_end of a window. It is above *start* if *width* is positive."""
    position = position_of(start) + width
    if position.bit_length() > 8 * position_bytes:
        return NO_END
    return position.to_bytes(position_bytes).rstrip(b"\0")


def read_pages(
    source: EtcdSource, revision: int, key_count: int, on_misfit: Callable[[str], None] = reject_key
) -> Iterator[Sequence[KeyValue]]:
    """Yield the *key_count* keys of *revision* in order. Raises MigrationError.

    A value that is too large to be read is reported to *on_misfit*, and left out.
    """
    start, width = b"\0", 1 << 8 * position_bytes
    limit, left = page_keys_first, key_count
    while left > 0:
        end = window_end(start, width)
        # The revision determines the result, so the member need not consult its leader.
        window = {"key": start, "range_end": end, "revision": revision, "serializable": True}
        try:
            page = source.range(**window, limit=limit)
        except ResponseTooLarge:
            if limit > 1:
                limit = max(limit // 16, 1)
                continue
            page = source.range(**window, limit=1, keys_only=True)
            problem = f"has a value of more than {limits.value_bytes_max:,} bytes"
            on_misfit(about_key(page.kvs[0].key, problem))
        if page.kvs:
            left -= len(page.kvs)
            fitting = page_bytes * len(page.kvs) // page.ByteSize()
            limit = max(min(fitting, 2 * limit, page_keys_max), 1)
            yield page.kvs
        if page.more:
            last = page.kvs[-1].key
            last_byte = 1 << 8 * max(position_bytes - len(last), 0)
            width = window_pages * max(position_of(last) - position_of(start), last_byte)
            start = last + b"\0"
        elif end == NO_END:
            break
        else:
            start, width = end, width * window_growth
    if left:
        raise MigrationError(f"etcd counted {key_count:,} keys, but returned {key_count - left:,}")
