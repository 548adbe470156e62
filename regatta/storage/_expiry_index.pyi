def count_added() -> int:
    """Return how many deadlines were stored since the start of the process."""
