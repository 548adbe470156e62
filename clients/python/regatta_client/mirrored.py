"""The contents of a mirror, and how the responses of its watch change them."""

import math
import sys
from collections import deque
from collections.abc import (
    Callable,
    Container,
    ItemsView,
    Iterable,
    Iterator,
    KeysView,
    Mapping,
    ValuesView,
)
from itertools import chain
from operator import attrgetter
from typing import TYPE_CHECKING, Any, TypeVar, cast, overload

from regatta_client import clock
from regatta_client.arguments import Text, to_bytes
from regatta_client.changes import Position, lag_of, position_after, resume_from
from regatta_client.cluster import to_lag_s
from regatta_client.draft import Changes, Draft, list_differences, steps_at_once
from regatta_client.errors import KeyNotFound
from regatta_client.pb.regatta_pb2 import WatchRequest, WatchResponse
from regatta_client.sorted_keys import SortedKeys
from regatta_client.values import ZERO

Default = TypeVar("Default")
# Called with a key and its new value, or None if it was deleted.
Listener = Callable[[bytes, bytes | None], object]

POSITION, BY_KEY = attrgetter("_position"), attrgetter("_by_key")
deleted_in_place_max = 20_000  # more keys are deleted in a copy, if they are a tenth of all


class TextContainer(Container[Any]):
    """Lets mypy accept text before `in`. It takes the type of the keys from the first base."""

    if TYPE_CHECKING:  # mypy also doubts that the __eq__() of Mapping can be true for a dict

        def __eq__(self, other: object) -> bool: ...


class Mirrored(TextContainer, Mapping[bytes, bytes]):
    """A copy of a table or of a range, which one thread or task keeps up to date.

    Reads take no lock. Contents and position change together in _publish(), which runs no
    bytecode in between, so neither another thread nor a fork can see a part of the change.
    """

    def __init__(self, *, has_listener: bool) -> None:
        self._by_key: dict[bytes, bytes] = {}
        self._position = Position(0)
        self._unreported: Changes = deque()  # applied, but not yet passed to the listener
        self._has_listener = has_listener
        self._reports_load = False  # the listener also gets the initial state
        self._keys: SortedKeys | None = None  # of _by_key; None while a draft changes them
        self._current_s = -math.inf  # the mirror has all writes from before this time
        self._caught_up_s = -math.inf  # likewise, of the writes that its cluster had received
        # Data from the current call that is not yet visible to readers.
        self._incarnation = b""
        self._state: Draft | None = None
        self._incomplete: list[WatchResponse] = []
        self._call_begun_s = clock.monotonic()
        # Any state that the call sends from now on has all writes from before this time.
        self._state_s = self._call_begun_s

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
        """Return the value of a key, or *default* if the key does not exist."""
        return self._by_key.get(key if type(key) is bytes else to_bytes(key, "key"), default)

    def __contains__(self, key: Text) -> bool:  # type: ignore[override]
        return to_bytes(key, "key") in self._by_key

    def __len__(self) -> int:
        return len(self._by_key)

    # Iteration uses a copy, since the contents may change meanwhile.

    def __iter__(self) -> Iterator[bytes]:
        return iter(list(self._by_key))

    def keys(self) -> KeysView[bytes]:
        """Return a snapshot of all keys."""
        return self._by_key.copy().keys()

    def values(self) -> ValuesView[bytes]:
        """Return a snapshot of all values."""
        return self._by_key.copy().values()

    def items(self) -> ItemsView[bytes, bytes]:
        """Return a snapshot of all keys and values."""
        return self._by_key.copy().items()

    def snapshot(self) -> tuple[int, dict[bytes, bytes]]:
        """Return a revision, and a copy of the contents at exactly that revision."""
        # No bytecode runs between the two steps, as in _publish().
        position, contents = chain(map(POSITION, [self]), map(dict.copy, map(BY_KEY, [self])))
        return cast(Position, position).revision, contents

    @property
    def revision(self) -> int:
        """The revision of the table whose contents the mirror has; 0 until it is loaded."""
        return self._position.revision

    @property
    def is_loaded(self) -> bool:
        """Whether the mirror has received the table. Until then it is empty."""
        return self._position.revision > 0

    @property
    def age_s(self) -> float:
        """The maximum staleness: the mirror has all writes older than this many seconds.

        At a follower cluster it counts from the cluster that accepts the writes, and is infinite
        until that lag is known.
        """
        return clock.monotonic() - self._current_s

    # Updates. Other threads and tasks can run whenever one of these generators yields.

    def _rewind(self, request: WatchRequest) -> None:
        """Drop the unpublished data, and set *request* to resume from the published position.

        Even an interrupted state resumes from there, so that no node sends an older one.
        """
        resume_from(request, self._position)
        self._state, self._incomplete, self._call_begun_s = None, [], clock.monotonic()
        self._state_s = self._call_begun_s  # the call is linearizable

    def _apply(self, response: WatchResponse) -> Iterator[None]:
        """Apply a response, or hold it back until the state or the revision is complete."""
        now_s = clock.monotonic()
        self._incarnation = response.incarnation or self._incarnation
        position = position_after(self._position, response, self._incarnation)
        if response.HasField("origin_lag_ms") and not response.HasField("lag_ms"):
            # The first response of a follower cluster, which is linearizable only within itself.
            self._state_s = self._call_begun_s - to_lag_s(response.origin_lag_ms)
        if response.state_begin:
            self._state, self._incomplete = Draft({}, SortedKeys(), lists_changes=False), []
        if (state := self._state) is not None:
            yield from state.add(response)
            if response.state_end:
                yield from self._replace(state, position)
        elif response.more:
            self._incomplete.append(response)
        elif response.changes or self._incomplete:
            responses, self._incomplete = [*self._incomplete, response], []
            yield from self._change(responses, position)
        else:
            self._position = position
        if response.HasField("lag_ms") and self._state is None and not self._incomplete:
            self._state_s = max(self._state_s, now_s - lag_of(response))
            self._current_s = max(self._current_s, self._state_s)
            self._caught_up_s = max(self._caught_up_s, now_s - response.lag_ms / 1000)

    def _change(self, responses: list[WatchResponse], position: Position) -> Iterator[None]:
        """Apply responses in one step.

        They may omit overwritten changes, so only the final result is a real state of the table.
        """
        by_key, keys, self._keys = self._by_key, self._keys, None
        if keys is None:  # this process was forked in the middle of a change
            keys = SortedKeys()
            keys.extend(sorted(by_key))
        draft = Draft(by_key, keys, lists_changes=self._has_listener)
        for response in responses:
            yield from draft.add(response)
        if len(draft.deleted) > max(deleted_in_place_max, len(by_key) // 10):
            by_key = by_key.copy()
            while draft.deleted:
                for _ in range(min(steps_at_once, len(draft.deleted))):
                    del by_key[draft.deleted.pop()]
                yield
        old = self._by_key
        self._publish(by_key, position, draft.changes, draft.deleted, draft.written)
        self._keys = keys
        if old is not by_key:
            del draft  # it refers to the old dict
            yield from free(old)

    def _replace(self, state: Draft, position: Position) -> Iterator[None]:
        """Publish a complete state, and free the previous one."""
        old, old_keys, changes = self._by_key, self._keys, Changes()
        if self._has_listener and (self.is_loaded or self._reports_load):
            yield from list_differences(old, state.written, changes)
        self._keys = self._state = None
        # A follower cluster may still have a table that was replaced, so the age can increase.
        self._current_s = min(self._current_s, self._state_s)
        self._publish(state.written, position, changes)
        self._keys = state.keys
        self._current_s = self._state_s
        self._caught_up_s = max(self._caught_up_s, self._call_begun_s)
        if old_keys is not None:
            yield from (None for _ in old_keys.delete(b"", ZERO))
        yield from free(old)

    def _publish(
        self,
        by_key: dict[bytes, bytes],
        position: Position,
        changes: Changes,
        deleted: Iterable[bytes] = (),
        written: Mapping[bytes, bytes] | None = None,
    ) -> None:
        """Update *by_key* and publish it as the contents, all in one call into C code."""
        names, values = ("_by_key", "_position", "_unreported"), (by_key, position, changes)
        steps = chain(
            map(by_key.pop, deleted),
            map(by_key.update, [written or {}]),
            map(setattr, [self] * 3, names, values),
        )
        deque(steps, maxlen=0)


def free(old: dict[bytes, bytes]) -> Iterator[None]:
    """Empty a dict incrementally, unless a reader still has a reference to it."""
    if sys.getrefcount(old) <= 3:  # the caller's reference, this function's, and the argument
        while len(old) > steps_at_once:
            for _ in range(steps_at_once):
                old.popitem()
            yield
