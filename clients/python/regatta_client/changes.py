"""The results of a watch: changes of a table, and positions from which a watch can resume."""

import re
from collections.abc import Iterator
from itertools import groupby
from typing import Any, Literal, NamedTuple

from regatta_client.arguments import Text, to_bytes, wrong_type
from regatta_client.cluster import to_lag_s
from regatta_client.errors import RegattaError
from regatta_client.pb.regatta_pb2 import WatchRequest, WatchResponse
from regatta_client.values import Pair, includes, to_pair

POSITION = re.compile(r"([0-9]{1,20})(?:-([0-9a-f]{32})(?:@([0-9]{1,19})\.([0-9]{1,19}))?)?")


class PositionFields(NamedTuple):
    """The tuple fields of a Position."""

    revision: int  # 0 while the state is being sent, which cannot be resumed, only restarted
    incarnation: bytes = b""  # of the table; it changes with a restore or a reset


class Position(PositionFields):
    """A position in a table's history. `since` also accepts its str() form."""

    # A revision and the time of the last write up to it, by which a node notices that it has gone
    # back to a copy of its directories; None if unknown.
    _last_write: tuple[int, int] | None = None

    def __str__(self) -> str:
        if not self.incarnation:
            return f"{self.revision}"
        suffix = "@{}.{}".format(*self._last_write) if self._last_write else ""
        return f"{self.revision}-{self.incarnation.hex()}{suffix}"


def position_at(revision: int, incarnation: bytes, last_write: tuple[int, int] | None) -> Position:
    """Return a position with its last write."""
    position = Position(revision, incarnation)
    position._last_write = last_write
    return position


def position_after(before: Position, response: WatchResponse, incarnation: bytes) -> Position:
    """Return the position after the complete revisions in a response."""
    last_write = None if response.state_end else before._last_write
    if response.written_ms:
        last_write = response.revision, response.written_ms
    return position_at(response.revision - response.more, incarnation, last_write)


def resume_from(request: WatchRequest, position: Position) -> None:
    """Make a request begin after a position."""
    request.since_revision, request.incarnation = position
    request.written_revision, request.written_ms = position._last_write or (0, 0)


class ChangeFields(NamedTuple):
    """The tuple fields of a Change."""

    key: bytes
    value: bytes | None  # None: deleted
    revision: int
    # None for a delete. Nodes without history send create_revision 0 if the key was deleted since.
    pair: Pair | None
    # If a range was deleted as a whole: the first key after it, or b"\0" if it has no end.
    range_end: bytes | None
    # A watch that starts from this position resumes after this change. If the change is not the
    # last of its revision, all changes of that revision are delivered again.
    position: Position
    expired: bool = False  # the key was deleted because its TTL ran out


class Change(ChangeFields):
    """A put of a key, or a deletion of a key or of a range of keys."""

    # If the watch asked for it: the key before this revision. None if it did not exist.
    previous: Pair | None = None

    def concerns(self, key: Text) -> bool:
        """Return whether this change affects *key*."""
        return includes((self.key, self.range_end or b""), to_bytes(key, "key"))


class UpdateFields(NamedTuple):
    """The tuple fields of an Update."""

    kind: Literal["changes", "state-begin", "state", "state-end", "progress", "interrupted"]
    position: Position
    changes: tuple[Change, ...] = ()
    # For progress: all writes older than this have been delivered, whichever cluster accepted them.
    # It is infinite if the node does not know its lag, and None if the node has not measured it.
    lag_s: float | None = None
    error: RegattaError | None = None


class Update(UpdateFields):
    """One step of a watch.

    | kind | meaning |
    |---|---|
    | changes | all changes of one revision |
    | state-begin | the table's current keys follow; discard everything received before |
    | state | some of those keys, and changes that were made meanwhile, each in order |
    | state-end | the state is complete as of the position |
    | progress | there are no other changes up to the position |
    | interrupted | the node failed with `error`; the watch resumes at the next node |
    """

    # Set with `lag_s`: the lag behind the node's own cluster, even if that is a follower cluster.
    local_lag_s: float | None = None


class Reader:
    """Converts responses to updates, and keeps the request at the position to resume from."""

    def __init__(self, request: WatchRequest) -> None:
        self._request = request
        self._is_in_state = False
        self._begun: list[Any] = []  # changes of a revision that is not complete yet

    @property
    def position(self) -> Position:
        """The position after the updates read so far."""
        request = self._request
        last_write = (request.written_revision, request.written_ms) if request.written_ms else None
        return position_at(request.since_revision, request.incarnation, last_write)

    def interrupt(self, error: RegattaError) -> Update:
        """Return the update for a call that has failed."""
        self._begun.clear()
        return Update("interrupted", self.position, error=error)

    def rewind(self, position: Position) -> None:
        """Go back to an earlier position, from which the call restarts."""
        resume_from(self._request, position)
        self._is_in_state, self._begun = False, []

    def read(self, response: WatchResponse) -> Iterator[Update]:
        """Yield the updates in a response."""
        before = self.position
        after = self._advance(before, response)
        resume_from(self._request, after)
        if response.state_begin:
            yield Update("state-begin", after)
        elif self._is_in_state or response.state_end:
            changes = [to_change(change, before) for change in response.changes]
            changes += [to_put(pair, before) for pair in response.pairs]
            if changes:
                if response.state_end:
                    last, changes[-1] = changes[-1], changes[-1]._replace(position=after)
                    changes[-1].previous = last.previous
                yield Update("state", before, tuple(changes))
            if response.state_end:
                yield Update("state-end", after)
        elif response.changes:
            yield from self._revisions(response, before, after)
        else:
            yield to_progress(response, after)

    def _advance(self, before: Position, response: WatchResponse) -> Position:
        if response.state_begin:
            self._is_in_state, self._begun = True, []
        if response.state_end:
            self._is_in_state = False
        incarnation = response.incarnation or before.incarnation
        if self._is_in_state:
            return Position(0, incarnation)
        return position_after(before, response, incarnation)

    def _revisions(
        self, response: WatchResponse, before: Position, after: Position
    ) -> Iterator[Update]:
        """Yield an update for each revision that is complete."""
        found = [*self._begun, *response.changes]
        revisions = [(revision, list(group)) for revision, group in groupby(found, revision_of)]
        self._begun = revisions.pop()[1] if response.more else []
        for number, (revision, group) in enumerate(revisions, 1):
            is_last = number == len(revisions)
            done = after if is_last else position_at(revision, after.incarnation, after._last_write)
            changes = [to_change(event, before) for event in group[:-1]]
            yield Update("changes", done, (*changes, to_change(group[-1], done)))
            before = done


def lag_of(response: WatchResponse) -> float:
    """Return the lag behind the cluster that accepts the writes, of a response with `lag_ms`."""
    is_followed = response.HasField("origin_lag_ms")
    return to_lag_s(response.origin_lag_ms if is_followed else response.lag_ms)


def to_progress(response: WatchResponse, position: Position) -> Update:
    """Convert a response without changes."""
    if not response.HasField("lag_ms"):
        return Update("progress", position)
    update = Update("progress", position, lag_s=lag_of(response))
    update.local_lag_s = to_lag_s(response.lag_ms)
    return update


def revision_of(message: Any) -> int:
    """Return the revision of a message of type Change."""
    return int(message.put.mod_revision if message.HasField("put") else message.revision)


def to_change(message: Any, position: Position) -> Change:
    """Convert a Change message."""
    if message.HasField("put"):
        change = to_put(message.put, position)
    else:
        range_end = message.range_end or None
        change = Change(
            message.deleted, None, message.revision, None, range_end, position, message.expired
        )
    if message.HasField("prev_kv"):
        change.previous = to_pair(message.prev_kv)
    return change


def to_put(message: Any, position: Position) -> Change:
    """Convert a KeyValue message to the change that wrote it."""
    pair = to_pair(message)
    return Change(pair.key, pair.value, pair.mod_revision, pair, None, position)


def to_position(since: int | str | Position | None) -> Position:
    """Convert *since* to a Position, with revision 0 for None. Raises ValueError or TypeError."""
    if since is None or isinstance(since, Position):
        return since or Position(0)
    if isinstance(since, str):
        match = POSITION.fullmatch(since)
        if match is None:
            raise ValueError(f"`since` is not a valid position: {since!r:.60}")
        last_write = (int(match[3]), int(match[4])) if match[3] else None
        return position_at(int(match[1]), bytes.fromhex(match[2] or ""), last_write)
    if not hasattr(since, "__index__"):
        raise wrong_type("since", "a revision or a position", since)
    return Position(int(since))
