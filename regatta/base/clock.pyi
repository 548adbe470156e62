def monotonic() -> float:
    """Return the monotonic time in seconds, which is also the time of the event loop."""

def monotonic_ns() -> int:
    """Return the monotonic time in nanoseconds."""

def boottime_ns() -> int:
    """Return the time since the machine was started, also while it was suspended."""

def unix_time() -> float:
    """Return the time of day in seconds since 1970. An operator may set it back or forward."""

def set_virtual(time_ns: int) -> None:
    """Stop the monotonic time of this process at *time_ns*, or return to the real time for 0.

    Tests call it through testing.virtual_time. The other clocks advance with the monotonic one.
    """
