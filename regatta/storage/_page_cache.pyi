def simulate_misses(share: float, seed: int = 0) -> None:
    """Report that share of the cached pages as missing, in all threads; 0 ends that. For tests."""

def can_check_pages() -> bool:
    """Return whether the kernel tells which pages are cached. A seccomp filter may forbid that."""

def thread_miss_count() -> int:
    """Return a number that grows whenever the calling thread finds that a page is not cached."""
