def monotonic() -> float:
    """Return the monotonic time in seconds, which is also the time of the event loop."""

def monotonic_ns() -> int:
    """Return the monotonic time in nanoseconds."""

def boottime_ns() -> int:
    """Return the nanoseconds since boot, including time spent in suspend."""

def unix_time() -> float:
    """Return the wall-clock time in seconds since 1970. An operator may set it back or forward."""

def set_virtual(time_ns: int, unix_time_ns: int = 0) -> None:
    """Freeze this process's monotonic clock at *time_ns*; 0 restores the real clock.

    Tests call it through testing.virtual_time. The other clocks advance with the monotonic one.
    The call that freezes the clocks may set the wall clock to *unix_time_ns*.
    """
