def live_streams() -> int:
    """Return the number of streams that exist in the whole process; 0 when nothing leaks."""

def empty_pool() -> None:
    """Free all pooled streams, so that new streams inherit no buffers from earlier calls."""
