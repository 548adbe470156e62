def has_few_operations(message: bytes, count_max: int) -> bool:
    """Return whether an encoded TxnRequest has at most *count_max* comparisons and operations."""
