"""Paged browsing of a table's keys: one level of a tree at a time, or by substring search."""

import asyncio
import unicodedata
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from regatta.base import limits
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from regatta.server.api.event_stream import end_of_prefix

entries_max = 1_000  # per page
page_bytes_max = 256 * 1024  # total size of the keys in a page
read_keys = 100  # per read when keys have folders; further keys of a folder are skipped uncounted
reads_max = 200  # per page
search_reads_max = 10  # per page of search results, with entries_max keys per read

ALL = b"\0"  # as the end of a range
Read = Callable[[RangeRequest], Awaitable[RangeResponse]]


@dataclass
class KeyOrFolder:
    """A key, or the common prefix of the keys in a folder."""

    name: bytes
    revision: int = 0  # of the key's last write; 0 for a folder
    key_count: int = 0  # keys in the folder; 0 for a key
    has_more: bool = False  # the folder has more keys than were counted

    def pass_over(self) -> bytes:
        """Skip the rest of a folder; return the first possible key after it."""
        self.key_count, self.has_more = min(self.key_count, read_keys), True
        return end_of_prefix(self.name)


@dataclass
class Page:
    """A page of entries, and the key where the next page starts (empty on the last page)."""

    limit: int  # maximum number of entries
    entries: list[KeyOrFolder] = field(default_factory=list)
    after: bytes = b""
    size_bytes: int = 0  # total size of the names

    def take_key(self, name: bytes, revision: int) -> bool:
        """Add a key; return False if the page is full."""
        return self._take(KeyOrFolder(name, revision=revision))

    def take_into_folder(self, name: bytes) -> bool:
        """Count a key towards its folder; return False if the page is full."""
        last = self.entries[-1] if self.entries else None
        if last is not None and last.key_count and last.name == name:
            last.key_count += 1
            return True
        return self._take(KeyOrFolder(name, key_count=1))

    def _take(self, entry: KeyOrFolder) -> bool:
        if len(self.entries) >= self.limit or self.size_bytes >= page_bytes_max:
            return False
        self.entries.append(entry)
        self.size_bytes += len(entry.name)
        return True


async def page(
    read: Read, table: bytes, prefix: bytes, separator: bytes, begin: bytes, limit: int
) -> Page:
    """Return the keys and folders directly below *prefix*, starting at the key *begin* if given.

    Keys that contain *separator* after the prefix form folders. Without a separator there are none.
    """
    found = Page(min(limit, entries_max))
    request = RangeRequest(table=table, range_end=end_of_prefix(prefix), keys_only=True)
    request.limit = read_keys if separator else found.limit
    request.key = max(begin, prefix) or ALL
    for _ in range(reads_max):
        response = await read(request)
        for pair in response.kvs:
            cut = pair.key.find(separator, len(prefix)) if separator else -1
            if cut < 0:
                has_space = found.take_key(pair.key, pair.mod_revision)
            else:
                has_space = found.take_into_folder(pair.key[: cut + len(separator)])
            if not has_space:
                found.after = pair.key
                return found
        if not response.more:
            return found
        last = found.entries[-1]
        request.key = next_key(response.kvs[-1].key)
        if last.key_count >= read_keys:
            request.key = last.pass_over()
        if request.key == ALL:
            return found
        if len(found.entries) == found.limit and (last.has_more or not last.key_count):
            break
        await asyncio.sleep(0)
    # A page never starts inside a folder.
    is_within = last.key_count and not last.has_more
    found.after = last.pass_over() if is_within else request.key
    return found


@dataclass
class Found:
    """One page of search results."""

    keys: list[bytes] = field(default_factory=list)
    searched_count: int = 0  # keys examined
    after: bytes = b""  # where to resume; empty on the last page


async def search(read: Read, table: bytes, prefix: bytes, text: str, begin: bytes) -> Found:
    """Return keys that start with *prefix* and contain *text*, ignoring case.

    Examines several thousand keys, starting at *begin* if given.
    """
    found, wanted, size_bytes = Found(), folded(text), 0
    request = RangeRequest(table=table, range_end=end_of_prefix(prefix), keys_only=True)
    request.key, request.limit = max(begin, prefix) or ALL, entries_max
    for _ in range(search_reads_max):
        response = await read(request)
        found.searched_count += len(response.kvs)
        names = [pair.key for pair in response.kvs]
        new = [name for name in names if wanted in folded(name.decode(errors="replace"))]
        found.keys += new
        size_bytes += sum(map(len, new))
        found.after = next_key(response.kvs[-1].key) if response.more else b""
        if found.after in (b"", ALL):
            return found
        if size_bytes >= page_bytes_max or len(found.keys) >= entries_max:
            break
        request.key = found.after
        await asyncio.sleep(0)
    return found


def folded(text: str) -> str:
    """Normalize case and the encoding of accents, for searching."""
    return text.casefold() if text.isascii() else unicodedata.normalize("NFC", text).casefold()


def next_key(key: bytes) -> bytes:
    """Return the smallest valid key after *key*, which may have the maximum length."""
    return key + b"\0" if len(key) < limits.key_bytes_max else end_of_prefix(key)
