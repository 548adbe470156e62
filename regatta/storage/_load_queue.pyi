from typing_extensions import disjoint_base

COUNT_NUMBERS: int

@disjoint_base
class PageWaiter:
    """A read that waits for pages. The queue calls exactly one of its methods."""

    def resume(self) -> int:
        """Try the read again."""
    def expire(self) -> int:
        """End the read, because its deadline has passed."""

@disjoint_base
class LoadQueue:
    """The reads that wait for pages, and the check that finds the pages which a read has missed.

    Clients take turns, so a short read does not wait behind the long ones of another connection.
    The owner of the event loop implements two methods in a subclass: `flush_soon()` is called for
    the first read that is added after a flush, and `expire_at(deadline_s)` for a new earliest
    deadline. Only `run` and `load_some` are for other threads.
    """

    def __init__(self, counts: memoryview) -> None:
        """*counts* has COUNT_NUMBERS 64-bit integers."""
    @property
    def wake(self) -> int:
        """An eventfd that is written when `resume_loaded` has work."""
    def begin_read(self) -> None:
        """Begin an attempt of a read, in a snapshot that uses this queue."""
    @property
    def has_missed(self) -> bool:
        """Whether that attempt has met a page that is not cached."""
    def add(self, waiter: PageWaiter, client: int, is_first: bool) -> bool:
        """Queue the pages that the attempt has missed; see the .pxd."""
    def flush(self) -> None:
        """Let the threads load the pages of the reads that were added."""
    def resume_loaded(self) -> None:
        """Resume the reads whose pages have arrived."""
    def expire_due(self) -> None:
        """End the reads whose deadlines have passed."""
    def close(self) -> None:
        """Resume all reads, accept no further ones, and make the threads exit."""
    def run(self) -> None:
        """Load pages until `close`, without the GIL."""
    def load_some(self) -> bool:
        """Do one step of `run`, for a simulation. Returns False if no read was queued."""
