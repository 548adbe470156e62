"""The pairs that a mirror holds, and how the responses of its watch change them."""

import math
import sys
from collections.abc import Callable, ItemsView, Iterator, KeysView, Mapping, ValuesView
from operator import attrgetter
from typing import TypeVar, overload

from regatta_client import clock
from regatta_client.arguments import Text
from regatta_client.arguments import to_bytes
from regatta_client.changes import Cursor
from regatta_client.errors import KeyNotFound
from regatta_client.errors import RegattaError
from regatta_client.pb.regatta_pb2 import WatchRequest
from regatta_client.pb.regatta_pb2 import WatchResponse
from regatta_client.sorted_pairs import SortedPairs
from regatta_client.values import ZERO

Default = TypeVar("Default")
# Called with a key and its new value, or None if it was deleted.
Listener = Callable[[bytes, bytes | None], object]

KEY_AND_VALUE = attrgetter("key", "value")
steps_at_once = 1000  # until others get their turn


class Mirrored(Mapping[bytes, bytes]):
    """A copy of a table or of a range, which one thread or task keeps up to date.

    Reads take no lock: they use `_by_key`, which is replaced as a whole when a state has come.
    """

    def __init__(self, request: WatchRequest, on_change: Listener | None) -> None:
        self.error: RegattaError | None = None  # why it doesn't follow at the moment
        self._by_key: dict[bytes, bytes] = {}
        self._pairs = SortedPairs()
        self._coming: SortedPairs | None = None  # a state that is not complete
        self._cursor = Cursor(request)
        self._on_change = on_change
        self._is_complete = False
        self._revision = 0
        self._current_s = -math.inf  # it has everything that was written before
        self._state_begun_s = 0.0

    # Reads.

    def __getitem__(self, key: Text) -> bytes:
        """Return the value of a key. Raises KeyNotFound, which is a KeyError."""
        try:
            return self._by_key[key]  # type: ignore[index]
        except (KeyError, TypeError):
            if isinstance(key, bytes):
                raise KeyNotFound(f"key not found: {key!r:.100}") from None
        return self[to_bytes(key, "key")]

    @overload
    def get(self, key: Text, /) -> bytes | None: ...

    @overload
    def get(self, key: Text, /, default: bytes) -> bytes: ...

    @overload
    def get(self, key: Text, /, default: Default) -> bytes | Default: ...

    def get(self, key: Text, /, default: object = None) -> object:
        """Return the value of a key, or *default* if it is not there."""
        return self._by_key.get(key if type(key) is bytes else to_bytes(key, "key"), default)

    def __contains__(self, key: object) -> bool:
        return to_bytes(key, "key") in self._by_key  # type: ignore[arg-type]

    def __len__(self) -> int:
        return len(self._by_key)

    # Loops see the pairs of one moment, since others may change meanwhile.

    def __iter__(self) -> Iterator[bytes]:
        return iter(list(self._by_key))

    def keys(self) -> KeysView[bytes]:
        """Return all keys as they are now."""
        return self._by_key.copy().keys()

    def values(self) -> ValuesView[bytes]:
        """Return all values as they are now."""
        return self._by_key.copy().values()

    def items(self) -> ItemsView[bytes, bytes]:
        """Return all pairs as they are now."""
        return self._by_key.copy().items()

    @property
    def revision(self) -> int:
        """The revision of the table up to which the mirror has everything."""
        return self._revision

    @property
    def age_s(self) -> float:
        """How old it is at most: it has everything that was written so many seconds ago."""
        return clock.monotonic() - self._current_s

    # Changes. Others get their turn whenever one of these yields.

    def _apply(self, response: WatchResponse) -> Iterator[None]:
        """Change the pairs as a response says."""
        now_s, self.error = clock.monotonic(), None
        if response.state_begin:
            self._coming, self._state_begun_s = SortedPairs(), now_s
        if response.changes:
            yield from self._change(response)
        if response.pairs and self._coming is not None:
            self._coming.extend(dict(map(KEY_AND_VALUE, response.pairs)))
        self._cursor.note(response)
        if response.state_end:
            yield from self._replace()
        elif self._coming is None:
            self._revision = self._cursor.position.revision
        if response.HasField("lag_ms"):
            self._current_s = now_s - response.lag_ms / 1000

    def _change(self, response: WatchResponse) -> Iterator[None]:
        pairs, tell = self._pairs, self._tell
        if self._coming is not None:
            pairs, tell = self._coming, ignore
        for number, change in enumerate(response.changes, 1):
            put = change.put
            if key := put.key:  # which is empty in a delete
                value = put.value
                pairs.put(key, value)
                tell(key, value)
            else:
                for keys in pairs.delete(change.deleted, change.range_end):
                    for key in keys:
                        tell(key, None)
                    yield
            if number % steps_at_once == 0:
                yield

    def _replace(self) -> Iterator[None]:
        """Have readers see the state that has come, all at once, and free the one before."""
        old, new = self._pairs, self._coming
        assert new is not None
        self._pairs, self._coming, self._by_key = new, None, new.by_key
        self._revision, self._current_s = self._cursor.position.revision, self._state_begun_s
        if self._is_complete and self._on_change:
            yield from self._tell_differences(old.by_key, new.by_key)
        self._is_complete = True
        # A reader may be about to look into the old dict: then another reference to it is there.
        while sys.getrefcount(old.by_key) > 2:
            yield
        for _ in old.delete(b"", ZERO):
            yield

    # Calls of the listener.

    def _tell(self, key: bytes, value: bytes | None) -> None:
        if self._on_change is None:
            return
        try:
            self._on_change(key, value)
        except Exception:
            import logging  # rarely needed, and slow to load

            log = logging.getLogger("regatta_client")
            log.exception("a mirror's on_change has failed for %r", key)

    def _tell_differences(self, old: dict[bytes, bytes], new: dict[bytes, bytes]) -> Iterator[None]:
        for number, key in enumerate(old, 1):
            if key not in new:
                self._tell(key, None)
            if number % steps_at_once == 0:
                yield
        for number, (key, value) in enumerate(new.items(), 1):
            if old.get(key) != value:
                self._tell(key, value)
            if number % steps_at_once == 0:
                yield


def ignore(key: bytes, value: bytes | None) -> None:
    """Take no note of a change: readers don't see it yet."""
