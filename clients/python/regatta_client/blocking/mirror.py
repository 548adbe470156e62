# Made from aio/mirror.py by `make python-client`: change that.
"""Mirrors: copies of tables in the memory of the program."""

from collections.abc import Iterable
from types import TracebackType
from typing import Self

from regatta_client import clock
from regatta_client.background import Background
from regatta_client.blocking.nodes import Nodes
from regatta_client.blocking.watch import WATCH
from regatta_client.endless import EndlessCall
from regatta_client.errors import DeadlineExceeded
from regatta_client.errors import RegattaError
from regatta_client.mirrored import Listener
from regatta_client.mirrored import Mirrored
from regatta_client.pb.regatta_pb2 import WatchRequest
from regatta_client.pb.regatta_pb2 import WatchResponse
from regatta_client.settings import Settings
from regatta_client.tries import jitter
from regatta_client.tries import longest_wait_s
from regatta_client.values import Range
from regatta_client.values import overlap

progress_s = 1.0  # between signs of life, which tell how old the mirror is


class Mirror(Mirrored):
    """A read-only mapping with the pairs of a table or of a range, which follows their changes.

    Reads look into the memory of the program, never at a node, and any thread may read.
    """

    def __init__(
        self,
        nodes: Nodes,
        request: WatchRequest,
        on_change: Listener | None,
        settings: Settings,
    ) -> None:
        request.progress_interval_ms = int(progress_s * 1000)
        super().__init__(request, on_change)
        self.table = request.table
        self._nodes, self._settings = nodes, settings
        self._call = EndlessCall(progress_s + settings.timeout_s)
        self._background = Background()

    def start(self, timeout_s: float) -> None:
        """Begin to follow the table, and return once all pairs are there. Raises RegattaError."""
        self._background.start(self._follow)
        is_there = self._background.wait_for(
            lambda: self._is_complete or self._call.is_over, timeout_s
        )
        if not self._is_complete:
            self.close()
            late = DeadlineExceeded(f"the pairs have not come within {timeout_s:g} s")
            raise self.error if is_there and self.error else late

    def wait_for(self, revision: int, timeout_s: float = 5.0) -> None:
        """Return once the mirror has a revision of the table. Raises DeadlineExceeded."""
        if not self._background.wait_for(lambda: self._revision >= revision, timeout_s):
            raise DeadlineExceeded(
                f"the mirror has revision {self._revision} after {timeout_s:g} s, not {revision}"
            )

    def wait_for_write(self, ranges: Iterable[Range], revision: int) -> None:
        """Return once the mirror has a write of its client to *ranges*, or after the time limit."""
        request = self._cursor.request
        own = request.key, request.range_end
        if self._background.is_current() or not any(overlap(own, one) for one in ranges):
            return
        self._background.wait_for(
            lambda: self._revision >= revision or self._call.is_over, self._settings.timeout_s
        )

    @property
    def is_closed(self) -> bool:
        """Whether it no longer follows the table, as it or its client was closed."""
        return self._call.is_over

    def close(self) -> None:
        """Stop following the table. The pairs stay as they are."""
        self._call.end()

    def _follow(self) -> None:
        """Apply all changes until the mirror or its client is closed."""
        with self._nodes.endless.running(self._call):
            try:
                while not self._call.is_over:
                    self._listen()
            finally:
                self._call.end()
                self._background.notify()

    def _listen(self) -> None:
        """Apply changes until an error that no other node can mend, though time may."""
        request = self._cursor.request
        try:
            for response in self._nodes.follow(WATCH, request, WatchResponse, self._call):
                if isinstance(response, RegattaError):
                    self.error = response
                    continue
                for _ in self._apply(response):
                    clock.sleep(0)
                self._background.notify()
                if response.lag_ms > self._call.silent_s_max * 1000:  # the others may have lost it
                    self._call.leave()
        except RegattaError as error:
            self.error = error
            if self._is_complete:
                clock.sleep(jitter(longest_wait_s))
            else:
                self._call.end()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.close()
