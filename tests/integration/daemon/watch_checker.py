"""Assembles the responses of a client's watches, and compares them with what was written."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import groupby, zip_longest
from typing import Any

from regatta.pb import regatta_pb2 as pb
from regatta.pb.mvcc_pb2 import KeyValue
from tests.integration.daemon.write_log import (
    EVERYTHING,
    Change,
    Log,
    Pair,
    Reported,
    Selection,
    apply,
)

shown_max = 3  # faults reported per watcher


@dataclass
class Span:
    """A gapless sequence of received changes: all after revision *begin*, up to *end*."""

    begin: int
    end: int
    state: dict[bytes, Pair] | None = None  # as of *begin*, if it was sent
    changes: list[Reported] = field(default_factory=list)


class Follower:
    """The client state of a watch, which resumes on any node after each interruption."""

    def __init__(self, name: str, selection: Selection, **request: Any) -> None:
        """Watch *selection*. *request* has additional fields for the first WatchRequest."""
        self.name, self.selection = name, selection
        self.spans: list[Span] = []
        self.faults: list[str] = []
        self._request = pb.WatchRequest(
            key=selection.key, range_end=selection.range_end, progress_interval_ms=200, **request
        )
        self._is_first = True  # the next response is the first of a watch
        self._least = 0  # the lowest revision at which the watch may begin
        self._state: dict[bytes, Pair] | None = None  # the initial state, while it is incomplete
        self._pending: list[Reported] = []  # changes of an incomplete revision

    @property
    def newest_only(self) -> bool:
        """Whether changes that were superseded may be missing."""
        return self._request.newest_only

    @property
    def end(self) -> int:
        """The revision up to which all changes have been received."""
        return self.spans[-1].end if self.spans else 0

    def skip(self) -> None:
        """Resume from the current revision, because no node has the older history any more."""
        self._request.since_revision = 0

    def next_request(self, newest: int) -> pb.WatchRequest:
        """Return the request of the next watch. Writes up to *newest* were acknowledged."""
        # An incomplete state or revision is sent again.
        self._is_first, self._state, self._pending = True, None, []
        self._request.linearizable = not self._request.since_revision
        self._least = newest if self._request.linearizable else 0
        return self._request

    def take(self, response: pb.WatchResponse) -> None:
        """Process the next response of a watch."""
        self._note_incarnation(response)
        changes = [reported(change) for change in response.changes]
        if response.state_begin:
            self._state, self._pending, self._request.since_revision = {}, [], 0
        if self._state is not None:
            self._build(self._state, response, changes)
        elif self._is_first and not (self.spans and self._request.since_revision):
            self._begin(self._request.since_revision or response.revision, None)
        self._is_first = False
        if self._state is None:
            self._add(response, changes)

    def _note_incarnation(self, response: pb.WatchResponse) -> None:
        known = self._request.incarnation
        if (self._is_first or response.state_begin) != bool(response.incarnation):
            self.faults.append(f"a response has the incarnation {response.incarnation.hex()!r}")
        if response.incarnation:
            if known not in (b"", response.incarnation) and not response.state_begin:
                self.faults.append("the incarnation changed without a new state")
            self._request.incarnation = response.incarnation

    def _build(
        self, state: dict[bytes, Pair], response: pb.WatchResponse, changes: list[Reported]
    ) -> None:
        if changes and response.pairs:
            self.faults.append("one response has both pairs and changes")
        for revision, change, _ in changes:
            apply(state, change, revision)
        for pair in response.pairs:
            state[pair.key] = Pair(pair.value, pair.create_revision, pair.mod_revision)
        changes.clear()
        if response.state_end:
            self._begin(response.revision, state)
            self._state = None

    def _begin(self, revision: int, state: dict[bytes, Pair] | None) -> None:
        if revision < self._least:
            self.faults.append(f"begins at {revision}, after {self._least} was acknowledged")
        self.spans.append(Span(revision, revision, state))

    def _add(self, response: pb.WatchResponse, changes: list[Reported]) -> None:
        span = self.spans[-1]
        least = self._pending[-1].revision if self._pending else span.end + 1
        revisions = [change.revision for change in changes]
        if [least, *revisions] != sorted([least, *revisions]) or response.revision < max(
            revisions, default=span.end
        ):
            self.faults.append(f"{revisions} up to {response.revision} come after {span.end}")
        self._pending += changes
        if not response.more:
            span.changes += self._pending
            self._pending, span.end = [], response.revision
            self._request.since_revision = response.revision


def reported(change: pb.Change) -> Reported:
    """Convert a change from its protobuf form."""
    if not change.HasField("put"):
        return Reported(change.revision, Change(change.deleted, None, change.range_end))
    pair: KeyValue = change.put
    return Reported(pair.mod_revision, Change(pair.key, pair.value), pair.create_revision)


# Comparing with the log.


def judge(log: Log, followers: Sequence[Follower]) -> list[str]:
    """Return the errors in what the watchers received.

    The first watcher must have seen all writes in doubt. If it had to skip revisions, later
    changes cannot be checked.
    """
    last = followers[0].spans[0].end if len(followers[0].spans) > 1 else math.inf
    # Watchers of the whole table go first, to establish which writes in doubt took effect.
    for follower in sorted(followers, key=lambda other: other.selection != EVERYTHING):
        if not follower.newest_only:
            learn(log, follower)
    found = list(log.faults)
    for follower in followers:
        faults = follower.faults + [
            fault
            for span in follower.spans
            if span.end <= last
            for fault in compare(log, follower, span)
        ]
        found += [f"{follower.name}: {fault}" for fault in faults[:shown_max]]
    return found


def learn(log: Log, follower: Follower) -> None:
    """Resolve the writes in doubt that a watcher received."""
    for span in follower.spans:
        for revision, group in groupby(span.changes, lambda one: one.revision):
            log.find(revision, tuple(one.change for one in group))


def compare(log: Log, follower: Follower, span: Span) -> list[str]:
    """Return how a span differs from the log."""
    selection = follower.selection
    written = log.changes(selection, span.begin, span.end)
    if follower.newest_only:
        sent = {change[:2] for change in span.changes}
        needless = log.superseded(selection)
        written = [one for one in written if one[:2] in sent or one not in needless]
    return wrong_pairs(span, log.state(selection, span.begin)) or first_difference(span, written)


def wrong_pairs(span: Span, expected: dict[bytes, Pair]) -> list[str]:
    """Return the differences between a span's initial state, if it has one, and *expected*."""
    if span.state is None:
        return []
    return [
        f"{key!r} is {span.state.get(key)} in revision {span.begin}, and not {expected.get(key)}"
        for key in sorted(span.state.keys() | expected.keys())
        if span.state.get(key) != expected.get(key)
    ]


def first_difference(span: Span, written: list[Reported]) -> list[str]:
    """Describe the first difference between a span's changes and the log."""
    pairs = enumerate(zip_longest(span.changes, written))
    number = next((number for number, pair in pairs if not is_same(*pair)), None)
    if number is None:
        return []
    here = slice(number, number + shown_max)
    return [
        f"after {span.begin} up to {span.end}, change {number}: {shown(span.changes[here])} was "
        f"sent, and {shown(written[here])} written"
    ]


def is_same(sent: Reported | None, written: Reported | None) -> bool:
    """Return whether a received change matches. Its create revision may be omitted."""
    if sent is None or written is None:
        return False
    return sent in (written, written._replace(create_revision=0))


def shown(what: object) -> str:
    """Return *what* as text, truncated to a readable length."""
    text = str(what)
    return text if len(text) < 600 else f"{text[:600]}..."
