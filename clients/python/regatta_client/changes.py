"""What a watch tells: the changes of a table, and from where another watch can go on."""

import re
from collections.abc import Iterator
from itertools import groupby
from typing import Any, Literal, NamedTuple

from regatta_client.arguments import wrong_type
from regatta_client.errors import RegattaError
from regatta_client.pb.regatta_pb2 import WatchRequest, WatchResponse
from regatta_client.values import Pair, includes, to_pair

POSITION = re.compile(r"([0-9]{1,20})(?:-([0-9a-f]{32}))?")


class Position(NamedTuple):
    """How far a table was followed. str() makes text of it, which `since` takes as well."""

    revision: int  # 0 while the pairs of a state are sent, which can only begin anew
    incarnation: bytes = b""  # of the table: another one after a restore or a reset

    def __str__(self) -> str:
        return f"{self.revision}-{self.incarnation.hex()}" if self.incarnation else f"{self[0]}"


class Change(NamedTuple):
    """A pair that was written, or a key or a range of keys that was deleted."""

    key: bytes
    value: bytes | None  # None: deleted
    revision: int
    # None for a delete. Its create_revision is 0 if the key was deleted since.
    pair: Pair | None
    # If a range was deleted as a whole: the first key behind it, or b"\0" if it has no end.
    range_end: bytes | None
    # A watch that begins there goes on after this change. After one that is not the last of its
    # revision, all changes of the revision come again.
    position: Position
    expired: bool = False  # it was deleted because its time to live had passed

    def concerns(self, key: bytes) -> bool:
        """Tell whether it has changed a key."""
        return includes((self.key, self.range_end or b""), key)


class Update(NamedTuple):
    """One step of a watch.

    | kind | meaning |
    |---|---|
    | changes | all changes of one revision |
    | state-begin | the pairs of the table follow: what was known before no longer counts |
    | state | some pairs of it, and changes that were made meanwhile: both in their order |
    | state-end | the pairs are complete, as of the position |
    | progress | there are no other changes up to the position |
    | interrupted | the node has failed for the reason `error`; the watch goes on at the next one |
    """

    kind: Literal["changes", "state-begin", "state", "state-end", "progress", "interrupted"]
    position: Position
    changes: tuple[Change, ...] = ()
    lag_s: float | None = None  # of progress: everything written so long ago has come
    error: RegattaError | None = None


class Reader:
    """Converts responses to updates, and keeps the request at the position to resume from."""

    def __init__(self, request: WatchRequest) -> None:
        self._request = request
        self._is_in_state = False
        self._begun: list[Any] = []  # changes of a revision that has more of them

    @property
    def position(self) -> Position:
        """How far the updates go."""
        return Position(self._request.since_revision, self._request.incarnation)

    def interrupt(self, error: RegattaError) -> Update:
        """Return the update for a call that has failed."""
        self._begun.clear()
        return Update("interrupted", self.position, error=error)

    def rewind(self, position: Position) -> None:
        """Go back to an earlier position, from which the call begins again."""
        self._request.since_revision, self._request.incarnation = position
        self._is_in_state, self._begun = False, []

    def read(self, response: WatchResponse) -> Iterator[Update]:
        """Yield what a response says."""
        before = self.position
        self._advance(response)
        after = self.position
        if response.state_begin:
            yield Update("state-begin", after)
        elif self._is_in_state or response.state_end:
            changes = [to_change(one, before) for one in response.changes]
            changes += [to_put(pair, before) for pair in response.pairs]
            if changes:
                if response.state_end:
                    changes[-1] = changes[-1]._replace(position=after)
                yield Update("state", before, tuple(changes))
            if response.state_end:
                yield Update("state-end", after)
        elif response.changes:
            yield from self._revisions(response, before, after)
        else:
            lag_s = response.lag_ms / 1000 if response.HasField("lag_ms") else None
            yield Update("progress", after, lag_s=lag_s)

    def _advance(self, response: WatchResponse) -> None:
        if response.incarnation:
            self._request.incarnation = response.incarnation
        if response.state_begin:
            self._is_in_state, self._request.since_revision, self._begun = True, 0, []
        if response.state_end:
            self._is_in_state = False
        if not self._is_in_state:
            self._request.since_revision = response.revision - response.more

    def _revisions(
        self, response: WatchResponse, before: Position, after: Position
    ) -> Iterator[Update]:
        """Yield an update for each revision that is complete."""
        found = [*self._begun, *response.changes]
        revisions = [(revision, list(group)) for revision, group in groupby(found, revision_of)]
        self._begun = revisions.pop()[1] if response.more else []
        for number, (revision, group) in enumerate(revisions, 1):
            is_last = number == len(revisions)
            done = after if is_last else Position(revision, after.incarnation)
            changes = [to_change(one, before) for one in group[:-1]]
            yield Update("changes", done, (*changes, to_change(group[-1], done)))
            before = done


def revision_of(message: Any) -> int:
    """Return the revision of a message of type Change."""
    return int(message.put.mod_revision if message.HasField("put") else message.revision)


def to_change(message: Any, position: Position) -> Change:
    """Return what a message of type Change has."""
    if message.HasField("put"):
        return to_put(message.put, position)
    range_end = message.range_end or None
    return Change(
        message.deleted, None, message.revision, None, range_end, position, message.expired
    )


def to_put(message: Any, position: Position) -> Change:
    """Return the change that has made a pair, which is a message of type KeyValue."""
    pair = to_pair(message)
    return Change(pair.key, pair.value, pair.mod_revision, pair, None, position)


def to_position(since: int | str | Position | None) -> Position:
    """Return the position that was given, revision 0 for none. Raises ValueError or TypeError."""
    if since is None or isinstance(since, Position):
        return since or Position(0)
    if isinstance(since, str):
        match = POSITION.fullmatch(since)
        if match is None:
            raise ValueError(f"`since` has no position: {since!r:.60}")
        return Position(int(match[1]), bytes.fromhex(match[2] or ""))
    if not hasattr(since, "__index__"):
        raise wrong_type("since", "a revision or a position", since)
    return Position(int(since))
