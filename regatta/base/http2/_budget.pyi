def set_memory_max(bytes_max: int) -> None:
    """Set the memory limit for all requests and responses in this process."""

def memory_state() -> dict[str, int]:
    """Return the bytes in use by kind, the limit ("max"), and eviction and rejection counts.

    "received" are requests, "making" responses that are being built, and "unsent" complete ones.
    """

def add_making(size: int) -> None:
    """Add *size* to the memory of responses that are being built; negative when it is released."""

def add_received(size: int) -> None:
    """Add *size* to the memory of requests outside sessions; negative when it is released."""

def memory_is_tight() -> bool:
    """Return whether three quarters of the memory budget is in use, so that new work waits."""

def memory_is_spent() -> bool:
    """Return whether the whole memory budget is in use, so that new work is rejected."""

def count_refusal() -> None:
    """Count a call that was rejected for lack of memory."""
