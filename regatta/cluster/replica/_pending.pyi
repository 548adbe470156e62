from collections import deque
from collections.abc import Callable, Iterable
from enum import IntEnum
from typing import final

from typing_extensions import disjoint_base

from regatta.base.errors import RegattaError
from regatta.raft import Entry

class Deadline(IntEnum):
    """The result of a check of a write's deadline."""

    SETTLED = 0  # its deadline is checked elsewhere
    WAITS = 1  # it is yet to come
    OVER = 2  # its caller has gone, or was answered now

class Taken(IntEnum):
    """Whether a command was accepted."""

    TAKEN = 0
    BUSY = 1  # too many writes are pending
    NO_ROOM = 2  # the disk is full

@final
class Backlog:
    """The writes that are not answered yet: their number, the bytes of their commands, their work.

    A node has one for all of its groups, and each group has one.
    """

    is_open: bool  # takes more
    count: int
    bytes: int
    work_us: int
    # Takes space on the disk: called with bytes, number of commands and whether they add data.
    reserve_room: Callable[[int, int, bool], bool]
    def take(
        self,
        share: Backlog,
        command_bytes: int,
        work_us: int,
        adds_data: bool,
        count: int = 1,
        in_advance: bool = False,
    ) -> Taken:
        """Add *count* commands, if there is room, also to *share*, the backlog of their group.

        A group may have as much as all of them together leave free. *in_advance* takes space on the
        disk for some small commands at once.
        """
    def add(self, count: int, command_bytes: int, work_us: int) -> int:
        """Add commands, or with negative numbers remove them."""

@disjoint_base
class PendingWrite:
    """A proposed command; subclasses pass its result on to the caller.

    *command* is an encoded Command, and *work_us* how long the data thread may need for it.
    """

    def __init__(self, command: bytes, work_us: int) -> None: ...
    @property
    def command(self) -> bytes: ...
    @property
    def work_us(self) -> int: ...
    @property
    def index(self) -> int:
        """The index of its log entry, 0 before it has one."""
    @property
    def term(self) -> int:
        """The term of its log entry, 0 before it has one."""
    def complete(self, code: int, failure_branch: bool, payload: bytes) -> int:
        """Pass on the result: an encoded CommandResult, or the text of an error."""
    def fail(self, error: RegattaError) -> int:
        """Pass on that it was not applied, or that this is unknown."""
    def check_deadline(self, time_ns: int, is_dropped: bool) -> Deadline:
        """Answer if the deadline was before *time_ns*, on the clock of clock.monotonic_ns().

        *is_dropped* says that a late write is never applied.
        """

def assign_indexes(writes: list[PendingWrite], first_index: int, term: int) -> None:
    """Set the indexes and the term of *writes*, the log entries from *first_index* on."""

def complete(
    pending: deque[PendingWrite] | tuple[()],
    entries: list[Entry],
    results: list[tuple[int, bool, bytes]],
) -> tuple[int, int, int]:
    """Remove the writes that *entries* decide from *pending*, and answer them.

    Each entry has a result. A write is answered with it if the entry has its index and its term;
    an entry of another term has replaced it. Returns how many were taken out, the bytes of their
    commands and their work.
    """

def take_unwanted(proposed: list[PendingWrite], time_ns: int) -> list[PendingWrite]:
    """Remove and return the writes whose callers have gone at *time_ns*."""

def take_late(writes: list[PendingWrite], time_ns: int) -> list[PendingWrite]:
    """Do likewise with writes that may be in some log."""

def check_deadlines(writes: Iterable[PendingWrite], time_ns: int) -> int:
    """Answer those whose deadline was before *time_ns*; return how many still have one to come."""

# Writes that are forwarded to another node.

def forward(
    writes: list[PendingWrite],
    run: bytes,
    first: int,
    term: int,
    forwarded: dict[int, PendingWrite],
) -> list[Entry]:
    """Return entries for the leader of *term*; their commands name this *run* of the node.

    *forwarded* gets each write by its number, the first one by *first*. An entry's index is its
    work.
    """

def forward_again(forwarded: dict[int, PendingWrite], run: bytes, term: int) -> list[Entry]:
    """Return the entries for the leader of *term* once more, oldest first.

    Those for an earlier leader may be in the log already.
    """

def take_new(entries: list[Entry], taken: dict[bytes, int]) -> list[Entry]:
    """Return the *entries* that were not received before; *taken* has each run's last number."""

def take_back(
    forwarded: dict[int, PendingWrite], run: bytes, entries: list[Entry]
) -> list[PendingWrite]:
    """Remove the writes of *entries*, which no log has, from *forwarded*, and return them."""

def take_lost(forwarded: dict[int, PendingWrite], term: int) -> list[PendingWrite]:
    """Remove the writes for leaders before *term* from *forwarded*, and return them."""

def take_late_forwarded(forwarded: dict[int, PendingWrite], time_ns: int) -> list[PendingWrite]:
    """Answer those whose deadline was before *time_ns*; remove and return the answered ones."""

def complete_forwarded(
    forwarded: dict[int, PendingWrite],
    run: bytes,
    entries: list[Entry],
    results: list[tuple[int, bool, bytes]],
) -> list[PendingWrite]:
    """Answer the writes of *forwarded* whose *entries* were applied; remove and return them."""
