import asyncio
from typing import Self, final

from typing_extensions import disjoint_base

@disjoint_base
class SweptConnection:
    """Base class of connections that a Sweeper checks."""

@final
class Sweeper:
    """Enforces time limits and the memory limit for the connections of a port."""

    is_scheduled: bool
    """Whether the timer runs, which it only does while calls are unfinished."""

    def __new__(cls, loop: asyncio.AbstractEventLoop) -> Self: ...
    def sweep(self) -> None:
        """Check the connections that are due; called by the timer."""
    def evict(self) -> None:
        """If the memory is used up, close connections that hold much and make little progress."""

def return_memory() -> None:
    """Make the C library return free memory to the system."""
