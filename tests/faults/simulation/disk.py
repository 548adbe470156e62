"""A node's simulated disks, one for the log and one for the state machine, and their crashes."""

from collections.abc import Callable
from random import Random
from typing import NamedTuple

from regatta.raft import Backing, ConfState, Entry, HardState


class LogDisk(Backing):
    """The disk under a StableLog. Writes wait in a queue until a sync has made them durable.

    Reads return only durable data, as StableLog requires.
    """

    def __init__(self, index: int, term: int) -> None:
        self.state = HardState(term=term, commit=index)
        self.compacted_index = index
        self.compacted_term = term
        self.durable: list[Entry] = []  # starts after the compacted entry
        self.queued: list[tuple[Callable[..., None], tuple[object, ...]]] = []
        self.done_count = 0

    # The Backing interface.

    def load(self) -> tuple[HardState, int, int, int]:
        return self.state, self.compacted_index, self.compacted_term, self.last_index

    def read(self, low: int, high: int, bytes_max: int) -> list[Entry]:
        found: list[Entry] = []
        size = 0
        for entry in self.durable[low - self.compacted_index - 1 : high - self.compacted_index - 1]:
            size += entry.size
            if found and size > bytes_max:
                break
            found.append(entry)
        return found

    def set_hard_state(self, state: HardState) -> None:
        self.queued.append((self._set_hard_state, (state,)))

    def truncate(self, first: int) -> None:
        self.queued.append((self._truncate, (first,)))

    def append(self, entries: list[Entry]) -> None:
        self.queued.append((self._append, (list(entries),)))

    def compact(self, index: int, term: int) -> None:
        self.queued.append((self._compact, (index, term)))

    def reset(self, index: int, term: int) -> None:
        self.queued.append((self._reset, (index, term)))

    # Syncs and crashes.

    @property
    def asked_count(self) -> int:
        """The total number of writes requested so far."""
        return self.done_count + len(self.queued)

    def sync(self, asked_count: int) -> None:
        """Make the first *asked_count* writes durable."""
        count = asked_count - self.done_count
        for write, arguments in self.queued[:count]:
            write(*arguments)
        del self.queued[:count]
        self.done_count = asked_count

    def crash(self, random: Random, begun_count: int) -> tuple[int, bool]:
        """Lose a random suffix of the queue. Return the number lost, and whether one was torn.

        Writes after the first *begun_count* are always lost, because their sync had not begun.
        """
        begun_count = max(begun_count, self.done_count)
        self.sync(random.randint(self.done_count, begun_count))
        lost_count, is_torn = len(self.queued), False
        if self.done_count < begun_count:
            write, arguments = self.queued[0]
            if write == self._append and len(arguments[0]) > 1 and random.random() < 0.7:
                is_torn = True
                write(arguments[0][: random.randrange(1, len(arguments[0]))])
        self.queued.clear()
        return lost_count, is_torn

    # State that the invariants inspect.

    @property
    def last_index(self) -> int:
        return self.compacted_index + len(self.durable)

    def holds(self, index: int, term: int) -> bool:
        """Return whether the entry is durable here. Compacted entries count as durable."""
        offset = index - self.compacted_index
        if offset <= 0:
            return True
        return offset <= len(self.durable) and self.durable[offset - 1].term == term

    # The writes themselves, when they become durable.

    def _set_hard_state(self, state: HardState) -> None:
        self.state = state

    def _truncate(self, first: int) -> None:
        del self.durable[first - self.compacted_index - 1 :]

    def _append(self, entries: list[Entry]) -> None:
        if entries[0].index != self.last_index + 1:
            raise AssertionError(f"{entries[0]} written after {self.last_index}")
        self.durable += entries

    def _compact(self, index: int, term: int) -> None:
        if index > self.compacted_index:
            del self.durable[: index - self.compacted_index]
            self.compacted_index, self.compacted_term = index, term

    def _reset(self, index: int, term: int) -> None:
        self.durable.clear()
        self.compacted_index, self.compacted_term = index, term


class State(NamedTuple):
    """A state machine's state after an entry. The digest covers all applied entries."""

    index: int
    term: int
    membership: ConfState
    digest: int


class MachineDisk:
    """A state machine's disk. A crash may lose the last batch, and leaves the rest intact."""

    def __init__(self, state: State) -> None:
        self.state = state
        # Set while a snapshot is installed but the log has not been reset to it yet.
        self.installing = False
        self._durable = state, False

    def sync(self) -> None:
        """Make everything applied so far durable."""
        self._durable = self.state, self.installing

    def install(self, state: State) -> None:
        """Replace the state with a snapshot."""
        self.state, self.installing = state, True

    def crash(self, random: Random) -> None:
        if random.random() < 0.5:
            self.state, self.installing = self._durable
        self.sync()
