from collections import deque
from collections.abc import Callable, Iterable
from enum import IntEnum
from typing import final

from typing_extensions import disjoint_base

from regatta.base.errors import RegattaError
from regatta.raft import Entry

class Deadline(IntEnum):
    """The result of checking a write's deadline."""

    SETTLED = 0  # the deadline is checked elsewhere
    WAITS = 1  # the deadline has not passed
    OVER = 2  # the caller is gone, or was just sent a timeout

class Taken(IntEnum):
    """Whether a command was accepted."""

    TAKEN = 0
    BUSY = 1  # too many writes are pending
    NO_SPACE = 2  # the disk is full

@final
class Backlog:
    """The count, command bytes and estimated work of the writes that await a response.

    A node has one backlog for all its groups, and each group has its own.
    """

    is_open: bool  # accepts new writes
    count: int
    bytes: int
    work_us: int
    # Reserves disk space. Called with the bytes, the command count, and whether they add data.
    reserve_space: Callable[[int, int, bool], bool]
    def take(
        self,
        share: Backlog,
        command_bytes: int,
        work_us: int,
        adds_data: bool,
        count: int = 1,
        in_advance: bool = False,
    ) -> Taken:
        """Add *count* commands to this backlog and to *share*, their group's, if they fit.

        A group may use as much as all groups together leave free. With *in_advance*, disk space is
        reserved for a batch of small commands at once.
        """
    def add(self, count: int, command_bytes: int, work_us: int) -> int:
        """Add commands, or remove them if the numbers are negative."""

@disjoint_base
class PendingWrite:
    """A proposed command; subclasses pass its result on to the caller.

    *command* is an encoded Command. *work_us* estimates the data thread's time to apply it.
    """

    def __init__(self, command: bytes, work_us: int) -> None: ...
    @property
    def command(self) -> bytes: ...
    @property
    def work_us(self) -> int: ...
    @property
    def index(self) -> int:
        """The index of its log entry; 0 until it is appended."""
    @property
    def term(self) -> int:
        """The term of its log entry; 0 until it is appended."""
    def complete(self, code: int, failure_branch: bool, payload: bytes) -> int:
        """Deliver the result: an encoded CommandResult, or a packed status and its message."""
    def fail(self, error: RegattaError) -> int:
        """Report that the write was not applied, or that its outcome is unknown."""
    def check_deadline(self, time_ns: int, is_dropped: bool) -> Deadline:
        """Time out the write if its deadline was before *time_ns*, a clock.monotonic_ns() time.

        *is_dropped* means that a write that times out will never be applied.
        """

def assign_indexes(writes: list[PendingWrite], first_index: int, term: int) -> None:
    """Assign *term* and consecutive log indexes to *writes*, starting at *first_index*."""

def complete(
    pending: deque[PendingWrite] | tuple[()],
    entries: list[Entry],
    results: list[tuple[int, bool, bytes]],
) -> tuple[int, int, int]:
    """Remove the writes that *entries* decide from *pending*, and complete them.

    Each entry has a result. A write gets that result if its index and term match the entry's. If
    the term differs, the write was overwritten. Return the count, command bytes and work of the
    removed writes.
    """

def take_unwanted(proposed: list[PendingWrite], time_ns: int) -> list[PendingWrite]:
    """Remove and return the writes whose callers are gone at *time_ns*."""

def take_late(writes: list[PendingWrite], time_ns: int) -> list[PendingWrite]:
    """Like `take_unwanted`, but for writes that may already be in a log."""

def check_deadlines(writes: Iterable[PendingWrite], time_ns: int) -> int:
    """Time out the writes whose deadline was before *time_ns*. Return how many deadlines remain."""

# Writes that are forwarded to another node.

def forward(
    writes: list[PendingWrite],
    run: bytes,
    first: int,
    term: int,
    forwarded: dict[int, PendingWrite],
) -> list[Entry]:
    """Return entries for the leader of *term*. Their commands carry *run*, this node's run id.

    The writes are added to *forwarded*, numbered from *first*. Each entry's index field carries
    the write's estimated work.
    """

def forward_again(forwarded: dict[int, PendingWrite], run: bytes, term: int) -> list[Entry]:
    """Return the entries already forwarded to the leader of *term*, oldest first.

    Entries forwarded to an earlier leader are omitted, because they may already be in the log.
    """

def take_new(entries: list[Entry], taken: dict[bytes, int]) -> list[Entry]:
    """Return the *entries* not received before. *taken* holds each run's last write number."""

def has_waiter(data: bytes) -> bool:
    """Return whether the data of an entry ends with the id of a forwarded write."""

def take_back(
    forwarded: dict[int, PendingWrite], run: bytes, entries: list[Entry]
) -> list[PendingWrite]:
    """Remove and return the *forwarded* writes of *entries*, which are in no log."""

def take_lost(forwarded: dict[int, PendingWrite], term: int) -> list[PendingWrite]:
    """Remove and return the writes that were *forwarded* to leaders of terms before *term*."""

def take_late_forwarded(forwarded: dict[int, PendingWrite], time_ns: int) -> list[PendingWrite]:
    """Time out the writes whose deadline was before *time_ns*; remove and return them."""

def complete_forwarded(
    forwarded: dict[int, PendingWrite],
    run: bytes,
    entries: list[Entry],
    results: list[tuple[int, bool, bytes]],
) -> list[PendingWrite]:
    """Complete the *forwarded* writes whose *entries* were applied; remove and return them."""
