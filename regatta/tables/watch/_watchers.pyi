from collections.abc import Callable
from typing import final

from regatta.base.http2 import Call
from regatta.base.measure import CallCounts
from regatta.raft import Entry
from regatta.storage import TableState
from regatta.storage._env import Environment

@final
class Sleeper:
    """A call that waits in Python for a change of its keys."""

@final
class Watchers:
    """The watchers of a table that wait for its next changes, without Python objects.

    A watcher that is behind, since it doesn't read or the table was replaced, is given back by
    `take_ready`. Watchers must have ended before this object goes.
    """

    count: int
    """All watchers and sleepers, with those that are behind."""
    revision: int
    """Of the last entry, while watchers wait."""

    def __new__(
        cls,
        group: int,
        data: Environment,
        on_work: Callable[[], object],
        counts: CallCounts,
    ) -> Watchers:
        """*on_work* is called when `work` or `take_ready` have something to do.

        *counts* are those of the method.
        """
    def move_to(self, table: TableState, index: int, revision: int, is_followed: bool) -> bool:
        """Set the position of the next watcher or sleeper: the last entry that the replica applied.

        Returns False if others wait at another revision. A table that *is followed* has the
        revisions of another cluster.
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
        told_ns: int,
    ) -> bool:
        """Have the call of a watcher wait for changes, after `move_to`; *call* has ended then.

        Returns False if it can't wait here. `take_ready` returns *options*. *interval_ms* is the
        time between progress responses, or 0; the last one was sent at *told_ns*.
        """
    def add_sleeper(
        self, key: bytes, range_end: bytes, on_wake: Callable[[int, int], object]
    ) -> Sleeper:
        """Call *on_wake* once, when the selected keys may have changed; use it after `move_to`.

        Its arguments are the index and the revision up to which they have not.
        """
    def wake(self, sleeper: Sleeper) -> None:
        """Wake a sleeper now, unless it is awake."""
    def take(self, entries: list[Entry], results: object = None) -> None:
        """Send the changes of applied entries; without entries, all watchers are given back."""
    def work(self) -> None:
        """Continue to send messages."""
    def take_ready(self) -> tuple[Call, object, tuple[bytes, bytes], int, int, int] | None:
        """Return a watcher that is behind, or None if there is none.

        It is its call, its options, its key and range_end, the revision up to which it has
        everything, when it began, and when it was last sent the progress.
        """
    def release(self) -> None:
        """Give all watchers back, and wake all sleepers."""
    def end(self, code: int, text: str) -> None:
        """End the calls of all watchers with an error."""
    def progress_due_s(self) -> float | None:
        """Return the time until a watcher is to be told the progress, None if none wants it."""
    def tell_progress(self, lag_ms: int) -> None:
        """Tell the progress to those watchers for which it is time."""
