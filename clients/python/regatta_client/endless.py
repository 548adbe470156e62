"""Calls without an end, such as watches: they are ended when a node is silent, or by the client."""

import math
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from regatta_client import clock

look_s = 0.5  # between two looks for silent nodes


class EndlessCall:
    """A call that goes on at other nodes. Any thread may end it."""

    def __init__(self, silent_s_max: float) -> None:
        self.silent_s_max = silent_s_max
        self.is_over = False
        self.is_silent = False  # the node, so that its call was cancelled
        self.due_s = math.inf  # when the next answer must be there
        self._call: Any = None  # of gRPC, at the present node
        self._loop: Any = None

    def begin(self, call: Any, loop: Any) -> None:
        """Take the call to the next node. *loop* is its event loop, or None where calls block."""
        self._call, self._loop, self.is_silent = call, loop, False
        if self.is_over:  # since a moment ago
            self.cancel()

    def wait(self) -> None:
        """Expect an answer from now on: until then, the caller was busy with the one before."""
        self.due_s = clock.monotonic() + self.silent_s_max

    def note_answer(self) -> None:
        """Take note of an answer."""
        self.due_s = math.inf

    def end(self) -> None:
        """End it for good."""
        self.is_over = True
        self.cancel()

    def leave(self) -> None:
        """Go on at another node: this one has nothing new."""
        self.is_silent = True
        self.cancel()

    def cancel(self) -> None:
        """End the call to the present node."""
        if self._loop is None:
            if self._call is not None:
                self._call.cancel()
        elif not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._call.cancel)


class EndlessCalls:
    """Those of a client."""

    def __init__(self) -> None:
        self._running: set[EndlessCall] = set()
        self._is_looking = False
        self._lock = threading.Lock()

    @contextmanager
    def running(self, call: EndlessCall) -> Iterator[None]:
        """Keep an eye on a call in this block."""
        with self._lock:
            self._running.add(call)
            if not self._is_looking:
                self._is_looking = True
                threading.Thread(target=self._look, name="regatta-watches", daemon=True).start()
        try:
            yield
        finally:
            with self._lock:
                self._running.remove(call)

    def close(self) -> None:
        """End all calls."""
        with self._lock:
            running = list(self._running)
        for call in running:
            call.end()

    def _look(self) -> None:
        """Cancel calls to silent nodes, as long as there are any calls."""
        while True:
            time.sleep(look_s)
            with self._lock:
                if not self._running:
                    self._is_looking = False
                    return
                late = [call for call in self._running if call.due_s < clock.monotonic()]
            for call in late:
                call.leave()
