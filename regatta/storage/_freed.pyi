from typing import Self, final

from regatta.storage._env import Environment

@final
class FreedPages:
    """Counts the pages that transactions free. Older snapshots keep them from being reused.

    While a snapshot is open, all pages freed since it began stay in LMDB's free list, so occasional
    calls of `measure` miss none. Not thread-safe.
    """

    def __new__(cls, environment: Environment) -> Self: ...
    def begin(self) -> None:
        """Ignore the pages freed so far, and count from the newest transaction on."""
    def measure(self) -> tuple[int, int, int]:
        """Return (pages freed so far, pages used by ``data``, bytes per page)."""
