from typing_extensions import disjoint_base

@disjoint_base
class Scheduler:
    """Divides the time of the event loop among the sessions of a server.

    The owner of the event loop implements it in a subclass. A session calls `reset_soon()` once
    there are counts to reset, `admit(session)` before it begins a call for Python, and
    `enqueue(session)` to get its resume() called later. `busy_calls_max` limits the concurrent
    Python calls of a session.
    """

    @property
    def is_exhausted(self) -> bool:
        """Whether this iteration has used up its quota of requests, so that others wait."""
    def count(self, size: int) -> None:
        """Add the size of a request that Python will read."""
    def reset(self) -> None:
        """Reset the counts for a new iteration of the event loop."""
