"""A table's keys as people look at them: one level of a tree at a time, or by a word, in pages."""

import asyncio
import unicodedata
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from regatta.base import limits
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from regatta.server.api.event_stream import end_of_prefix

entries_max = 1_000  # of a page
page_bytes_max = 256 * 1024  # of the keys in it
read_keys = 100  # at a time where keys have folders. So many are counted, and the rest passed over
reads_max = 200  # for a page
search_reads_max = 10  # for a page of what is searched for, of entries_max keys each

ALL = b"\0"  # as the end of a range
Read = Callable[[RangeRequest], Awaitable[RangeResponse]]


@dataclass
class KeyOrFolder:
    """A key, or the beginning that the keys of a folder have in common."""

    name: bytes
    revision: int = 0  # that last wrote the key; 0 of a folder
    key_count: int = 0  # in the folder; 0 of a key
    has_more: bool = False  # keys in the folder than were counted

    def pass_over(self) -> bytes:
        """Count no more of a folder; return where the next one may begin."""
        self.key_count, self.has_more = min(self.key_count, read_keys), True
        return end_of_prefix(self.name)


@dataclass
class Page:
    """Some entries, and where the next page begins: empty after the last."""

    limit: int  # of entries
    entries: list[KeyOrFolder] = field(default_factory=list)
    after: bytes = b""
    size_bytes: int = 0  # of the names

    def take_key(self, name: bytes, revision: int) -> bool:
        """Add a key; return whether there was room for it."""
        return self._take(KeyOrFolder(name, revision=revision))

    def take_into_folder(self, name: bytes) -> bool:
        """Count a key for its folder; return whether there was room for that."""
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
    """Return what comes in a table directly below *prefix*, from the key *begin* on if it is given.

    Keys that have the *separator* after the prefix are in folders; without one there are none.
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
                has_room = found.take_key(pair.key, pair.mod_revision)
            else:
                has_room = found.take_into_folder(pair.key[: cut + len(separator)])
            if not has_room:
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
    # No page begins within a folder.
    is_within = last.key_count and not last.has_more
    found.after = last.pass_over() if is_within else request.key
    return found


@dataclass
class Found:
    """Some of the keys that a search is for."""

    keys: list[bytes] = field(default_factory=list)
    searched_count: int = 0  # keys that were looked at
    after: bytes = b""  # where to go on; empty after the last


async def search(read: Read, table: bytes, prefix: bytes, text: str, begin: bytes) -> Found:
    """Return keys that begin with *prefix* and have a *text* in them, whatever its case.

    It looks at some thousand keys, from *begin* on if that is given.
    """
    found, wanted, size_bytes = Found(), folded(text), 0
    request = RangeRequest(table=table, range_end=end_of_prefix(prefix), keys_only=True)
    request.key, request.limit = max(begin, prefix) or ALL, entries_max
    for _ in range(search_reads_max):
        response = await read(request)
        found.searched_count += len(response.kvs)
        names = [one.key for one in response.kvs]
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
    """Return a text without what means nothing to people: case, and how accents are stored."""
    return text.casefold() if text.isascii() else unicodedata.normalize("NFC", text).casefold()


def next_key(key: bytes) -> bytes:
    """Return the least key that comes after *key*, which may be as long as keys can be."""
    return key + b"\0" if len(key) < limits.key_bytes_max else end_of_prefix(key)
