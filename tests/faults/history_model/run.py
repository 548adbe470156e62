"""The state of one seeded run, and what all of its operations and checks need."""

import random
import re
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import zip_longest
from typing import Any, NamedTuple

import grpc

from regatta.pb.regatta_pb2 import HistoryChange, TableHistory
from testing.waiting import wait_until
from tests.faults.history_model.nodes import Node
from tests.faults.history_model.reference import ALL_KEYS, END, Keys, Reference, Step, pair_of

# Some keys are prefixes of others. The bulk keys lie in the middle.
KEYS = [
    group + name
    for group in (b"a", b"c", b"d\xff", b"e")
    for name in (b"", b"\0", *(b"/%d" % number for number in range(9)))
]
BULK = Keys(b"b/", b"b0")
CLOCK_ERROR_MS = 1000  # between the cluster's clock and the machine's
COMPACTED = re.compile(r"has been compacted(?:: the oldest available revision is (\d+))?")


class Moment(NamedTuple):
    """A revision, or a time at which the table was as in that revision."""

    revision: int
    time_ms: int = 0

    def fields(self, prefix: str = "") -> dict[str, int]:
        name = "time_ms" if self.time_ms else "revision"
        return {prefix + name: self.time_ms or self.revision}


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def expect_equal(found: Sequence[object], expected: Sequence[object], what: object) -> None:
    """Assert that two lists are equal, and show only their first difference."""
    for index, (one, other) in enumerate(zip_longest(found, expected)):
        assert one == other, (
            f"{what}: item {index} of {len(found)} (expected {len(expected)}) is\n"
            f"{one!s:.500}\ninstead of\n{other!s:.500}"
        )


class Run:
    """A table on some nodes, its reference, and the random choices."""

    def __init__(self, nodes: list[Node], seed: int) -> None:
        self.all_nodes, self.draw = nodes, random.Random(seed)
        self.name = f"history-{seed}"
        self.table = self.name.encode()
        self.seen: Counter[str] = Counter()  # what has happened, and what was checked
        self.watchers: list[Any] = []  # the live ones
        self.protected: list[int] = []  # the revision before each reset
        self.is_off = self.is_trimming = False
        self.leaders[0].call("Tables/Create", name=self.name)
        self.newest = self.current_revision()
        self.reference = Reference(self.newest)
        for node in nodes:
            self.wait_for(node)
            node.floor_max = node.log_floor = self.newest

    @property
    def nodes(self) -> list[Node]:
        return [node for node in self.all_nodes if node.daemon.is_running()]

    @property
    def leaders(self) -> list[Node]:
        """The running nodes of the leader cluster."""
        return [node for node in self.nodes if not node.is_follower]

    # Random choices.

    def chance(self, share: float) -> bool:
        return self.draw.random() < share

    def any_node(self) -> Node:
        return self.draw.choice(self.nodes)

    def any_key(self) -> bytes:
        """Return a key; a few are frequent, so that they get long chains of versions."""
        return self.draw.choice(KEYS[::11] if self.chance(0.4) else KEYS)

    def any_value(self) -> bytes:
        """Return a number; small ones repeat, so that keys return to earlier values."""
        return b"%d" % self.draw.randrange(self.draw.choice((3, 10**9)))

    def any_range(self) -> Keys:
        first, last = sorted(self.draw.sample([END, b"b/0500", *KEYS], 2))
        return Keys(first, END if self.chance(0.2) else last)

    def any_keys(self) -> Keys:
        single, bulk = Keys(self.any_key()), Keys(b"b/0007")
        return self.draw.choices((single, bulk, self.any_range(), ALL_KEYS), (8, 1, 6, 5))[0]

    def any_moment(self, node: Node, time_share: float = 0.25) -> Moment:
        """Return a moment at or next to a change; mostly one that *node* still has."""
        steps = self.reference.steps
        kept = self.reference.index_at(node.floor)
        first = self.draw.choice((0, kept, kept, kept, kept, max(kept, len(steps) - 8)))
        index = self.draw.randrange(first, len(steps))
        index = max(kept - self.draw.randrange(2), 0) if self.chance(0.1) else index
        index -= self.is_ambiguous(node, steps[index].revision)
        step, later = steps[index], steps[index + 1 :]
        end_ms = later[0].time_ms if later else step.time_ms + 1
        if 0 < step.time_ms < end_ms and self.chance(time_share):
            return Moment(step.revision, self.draw.choice((step.time_ms, end_ms - 1)))
        last = later[0].revision - 1 if later else self.newest
        return Moment(self.draw.choice((step.revision, last)))

    def is_ambiguous(self, node: Node, revision: int) -> bool:
        """Return whether a follower cluster may still show a table that a revision has deleted."""
        return node.is_follower and self.reference.at(revision).kind == HistoryChange.TABLE_DELETED

    def revision_of(self, moment: Moment, reported: int) -> int:
        """Check the revision that a node reports for a moment, and return it."""
        same_step = self.reference.at(reported) is self.reference.at(moment.revision)
        assert same_step if moment.time_ms else reported == moment.revision, (
            f"revision {reported} was read for {moment}"
        )
        return reported

    # Writing.

    def write(self, method: str, node: Node | None = None, /, **fields: Any) -> Any:
        """Send a write to the table. Repeat it if it has failed during an election."""

        def attempt() -> list[Any]:
            try:
                return [(node or self.any_node()).call(method, table=self.table, **fields)]
            except grpc.RpcError as error:
                if error.code() != grpc.StatusCode.UNAVAILABLE:
                    raise
                self.check_state()
                return []

        return wait_until(attempt, method)[0]

    def append(self, step: Step) -> None:
        """Add a step to the reference, with the time that the cluster has given it."""
        if not (step.operations or step.is_table_event):
            return
        self.reference.steps.append(step)
        if self.is_off:
            return
        fields = {"table": self.table, "limit": 1, "to_revision": step.revision}
        for change in self.leaders[0].read("History/Changes", **fields).changes:
            step.time_ms = change.time_ms if change.revision == step.revision else 0
        earlier_ms = self.reference.steps[-2].time_ms - CLOCK_ERROR_MS
        is_plausible = earlier_ms <= step.time_ms <= now_ms() + CLOCK_ERROR_MS
        assert is_plausible or not step.time_ms, f"revision {step.revision} has a wrong time"

    # The present.

    def current(self, keys: Keys = ALL_KEYS, revision: int = 0) -> list[Any]:
        """Return the newest pairs, or those of a revision that was just written."""
        fields = {"table": self.table, "linearizable": True, "revision": revision, **keys._asdict()}
        pages = self.leaders[0].read("KV/IterateRange", **fields)
        return [pair for page in pages for pair in page.kvs]

    def current_revision(self) -> int:
        fields = {"table": self.table, "key": END, "linearizable": True}
        return int(self.leaders[0].read("KV/Range", **fields).revision)

    def check_state(self) -> None:
        state = self.reference.state
        expect_equal(self.current(), [pair_of(state[key]) for key in sorted(state)], "the table")

    def settle(self) -> None:
        """Wait until all nodes and live watchers have all writes."""
        self.newest = self.current_revision()
        for node in self.nodes:
            self.wait_for(node)
            self.status(node)
        self.watchers = [watcher for watcher in self.watchers if watcher.catch_up()]

    def wait_for(self, node: Node) -> None:
        def has_newest() -> bool:
            try:
                response = node.read("KV/Range", table=self.table, key=END)
                return bool(response.revision >= self.newest)
            except grpc.RpcError as error:
                if error.code() != grpc.StatusCode.NOT_FOUND:
                    raise
                return False

        wait_until(has_newest, f"revision {self.newest} on {node}")

    def close_watchers(self) -> None:
        while self.watchers:
            self.watchers.pop().close()

    def note_replacement(self, synced: int) -> None:
        """Note that the table was replaced after the revision *synced*, which all nodes had."""
        self.close_watchers()
        self.newest = self.current_revision()
        for node in self.nodes:
            self.wait_for(node)
            node.log_floor = self.newest
            if node.is_follower:
                self.note_copy(node, synced)

    def note_copy(self, node: Node, synced: int) -> None:
        """Note that a follower cluster has copied the table. Its list of changes must say so."""
        listed = node.read("History/Changes", table=self.table, keys_only=True)
        kinds = {change.kind for change in listed.changes if change.revision > synced}
        is_told = kinds & {HistoryChange.TABLE_COPIED, HistoryChange.TABLE_DELETED}
        assert is_told or listed.oldest_revision > synced, f"{node} does not list its copy"
        # It drops the history that the sending node lacks, which may have been compacted.
        node.floor_max = max(node.floor_max, *(one.floor_max for one in self.leaders))
        node.gaps.append((synced, listed.revision))
        node.log_floor = listed.revision
        self.seen["follower: copy"] += 1

    # Floors.

    def status(self, node: Node) -> TableHistory:
        """Return the extent of a node's history, and check that it has not dropped too much."""
        status: TableHistory = node.read("History/Status", name=self.name).tables[0]
        floor = status.oldest_revision
        assert node.floor <= floor, f"the floor of {node} fell from {node.floor} to {floor}"
        if floor > self.readable_from(node, node.floor_max):
            assert self.is_off or self.is_trimming or node.has_small_budget, (
                f"{node} has trimmed to {floor}, but had a reason only up to {node.floor_max}"
            )
            self.seen["trimmed: budget"] += not (self.is_off or self.is_trimming)
            node.floor_max = floor
        node.floor = floor
        return status

    def readable_from(self, node: Node, revision: int) -> int:
        """Return the first revision from *revision* on that no deletion or copy has skipped."""
        while True:
            later = self.reference.steps[self.reference.index_at(revision) :]
            is_deleted = later[0].kind == HistoryChange.TABLE_DELETED
            following = later[1].revision if len(later) > 1 else 2**63
            end = node.gap_end(following if is_deleted else revision)
            if end in (revision, 2**63):
                return end
            revision = end

    def justifies(self, node: Node, moment: Moment, named: int | None) -> bool:
        """Return whether a node may refuse a moment; *named* is the floor in its error."""
        status, revision = self.status(node), moment.revision
        if moment.time_ms:
            steps = self.reference.steps[self.reference.index_at(revision) :]
            last = steps[1].revision if len(steps) > 1 else self.newest
            is_in_gap = any(after < last and revision <= end for after, end in node.gaps)
            is_deleted = steps[0].kind == HistoryChange.TABLE_DELETED
            return moment.time_ms < status.oldest_time_ms or is_in_gap or is_deleted
        end = max(status.oldest_revision, self.readable_from(node, revision))
        return revision < (end if named is None else named) <= end

    @contextmanager
    def unless_compacted(
        self, nodes: Sequence[Node], *moments: Moment, is_lazy: bool = False
    ) -> Iterator[None]:
        """Accept a refusal in the block only if the floor of one of *nodes* justifies it.

        A moment below the floor must be refused, unless the request *is_lazy* in using the history.
        """
        floor = min(node.floor for node in nodes)
        try:
            yield
        except grpc.RpcError as error:
            match = COMPACTED.search(reason := error.details())
            is_deleted = self.reference.steps[-1].kind == HistoryChange.TABLE_DELETED
            codes = grpc.StatusCode.OUT_OF_RANGE, grpc.StatusCode.NOT_FOUND
            if error.code() != codes[is_deleted and not match] or not (match or is_deleted):
                raise
            named = int(match[1]) if match and match[1] else None
            assert any(self.justifies(node, one, named) for node in nodes for one in moments), (
                f"{nodes} with floor {floor} refused {moments}: {reason}"
            )
            self.seen["refused: compacted"] += 1
        else:
            oldest = min((one.revision for one in moments if not one.time_ms), default=floor)
            assert oldest >= floor or is_lazy, f"{nodes} with floor {floor} served {moments}"
