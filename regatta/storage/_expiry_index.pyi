def count_added() -> int:
    """Return how many expiry times were stored since the process started."""
