from collections.abc import Callable
from typing import final

from regatta.base.http2 import Call
from regatta.base.measure import CallCounts
from regatta.raft import Entry
from regatta.storage import TableState
from regatta.storage._env import Environment

@final
class Sleeper:
    """A watch that waits in Python for a change to its keys."""

@final
class Watchers:
    """The watchers waiting for a table's next changes, stored without Python objects.

    A watcher that lags, because it is not reading or the table was replaced, is handed back through
    `take_ready`. All watchers must have ended before this object is freed.
    """

    count: int
    """The number of watchers and sleepers, including lagging watchers."""
    revision: int
    """The revision of the last entry; valid while watchers wait."""

    def __new__(
        cls,
        group: int,
        data: Environment,
        on_work: Callable[[], object],
        counts: CallCounts,
    ) -> Watchers:
        """*on_work* is called when `work` or `take_ready` has something to do.

        *counts* are the counters of the Watch method.
        """
    def move_to(
        self, table: TableState, index: int, revision: int, written_ms: int, is_followed: bool
    ) -> bool:
        """Set the position of the next watcher or sleeper: the last entry that the replica applied.

        Returns False if other watchers wait at a different revision. *written_ms* is the time of
        the last write, or 0. *is_followed* means that the table has a leader cluster's revisions.
        """
    def add(
        self,
        call: Call,
        options: object,
        key: bytes,
        range_end: bytes,
        *,
        keys_only: bool,
        interval_ms: int,
        begun_ns: int,
        reported_ns: int,
        prev_kv: bool = False,
        every_key: bool = False,
    ) -> bool:
        """Take over the stream of *call* to wait for changes. Call `move_to` first.

        On success *call* has ended; returns False if the stream cannot be taken over. *options* is
        passed back by `take_ready`. *interval_ms* is the time between progress responses, or 0; the
        last one was sent at *reported_ns*.
        """
    def add_sleeper(
        self, key: bytes, range_end: bytes, on_wake: Callable[[int, int], object]
    ) -> Sleeper:
        """Call *on_wake* once, when the selected keys may have changed. Call `move_to` first.

        *on_wake* receives the index and the revision up to which the keys are unchanged.
        """
    def wake(self, sleeper: Sleeper) -> None:
        """Wake a sleeper now, unless it is awake."""
    def take(self, entries: list[Entry], results: object = None) -> None:
        """Send the changes of applied entries. Without entries, hand back all watchers."""
    def work(self) -> None:
        """Continue sending pending messages."""
    def take_ready(self) -> tuple[Call, object, tuple[bytes, bytes], int, int, int] | None:
        """Remove and return a lagging watcher, or None if there is none.

        The tuple holds its call, its options, its key and range_end, the revision that it has
        reached, when it began, and when its last progress response was sent.
        """
    def release(self) -> None:
        """Hand back all watchers, and wake all sleepers."""
    def end(self, code: int, text: str) -> None:
        """End the streams of all watchers with an error."""
    def progress_due_s(self) -> float | None:
        """Return the time until the next progress response, or None if no watcher wants any."""
    def report_progress(self, lag_ms: int, origin_lag_ms: int | None = None) -> None:
        """Send a progress response to each watcher that is due for one."""
