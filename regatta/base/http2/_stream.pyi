def live_streams() -> int:
    """Return the number of streams that exist in the whole process; 0 when nothing leaks."""

def empty_pool() -> None:
    """Free all streams in the pool, so that the next ones have no buffers of earlier calls."""
