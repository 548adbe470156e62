def open_alarm() -> int:
    """Return a new, unarmed timer descriptor. Raises OSError."""

def set_alarm(descriptor: int, at_s: float) -> None:
    """Make *descriptor* readable when time.monotonic() reaches *at_s*, replacing any earlier time.

    Reading its 8 bytes resets it. Raises OSError.
    """
