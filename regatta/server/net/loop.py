"""The event loop: uvloop with cheaper timers."""

import uvloop

from regatta.server.net._timers import Timers


class Loop(uvloop.Loop):
    """uvloop.Loop, with a timerfd for all timers.

    uvloop passes the time of the next timer to each epoll call. The kernel then sets a timer of its
    own and removes it again, for every single request: 6 % of a read.
    """

    def __init__(self) -> None:
        """Create a loop without timers."""
        super().__init__()
        self._timers = timers = Timers(self.call_exception_handler)
        # As attributes, they are called without a Python frame.
        vars(self).update(call_later=timers.call_later, call_at=timers.call_at)
        self.add_reader(timers.descriptor, timers.run_due)

    def close(self) -> None:
        """Close the loop without running the remaining timers."""
        if not self.is_closed():
            self.remove_reader(self._timers.descriptor)
            self._timers.close()
        super().close()
