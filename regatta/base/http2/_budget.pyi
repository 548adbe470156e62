def set_memory_max(bytes_max: int) -> None:
    """Set the limit for the memory of all requests and responses in this process."""

def memory_state() -> dict[str, int]:
    """Return the bytes in use by kind, their limit "max", and counts of evictions and refusals.

    "received" are requests, "making" responses that are being built, and "unsent" complete ones.
    """

def add_making(size: int) -> None:
    """Add *size* to the memory of responses that are being built; negative when it is released."""

def add_received(size: int) -> None:
    """Add *size* to the memory of requests outside sessions; negative when it is released."""

def memory_is_tight() -> bool:
    """Whether three quarters of the memory are in use, so that new work waits."""

def memory_is_spent() -> bool:
    """Whether all of the memory is in use, so that new work is refused."""

def count_refusal() -> None:
    """Count a call that was refused for lack of memory."""
