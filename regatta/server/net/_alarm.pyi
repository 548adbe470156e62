def open_alarm() -> int:
    """Return a new timer descriptor that is not set. Raises OSError."""

def set_alarm(descriptor: int, at_s: float) -> None:
    """Make *descriptor* readable when time.monotonic() is *at_s*, in place of the time set before.

    Reading its 8 bytes resets it. Raises OSError.
    """
