"""Times that flags have."""

day_s = 86400.0
ttl_s_max = 100 * 365 * day_s


def seconds(text: str) -> float:
    """Return a time in seconds, written as a number or as a duration. Raises ValueError."""
    return bounded(text, 1e6)


def waiting_time(text: str) -> float:
    """Return the same, which may also be 0. Raises ValueError."""
    return 0.0 if text == "0" else seconds(text)


def time_to_live(text: str) -> float:
    """Return the same, which may also be longer, or in days. Raises ValueError."""
    if text[-1:] == "d":
        return bounded(str(float(text[:-1]) * day_s), ttl_s_max)
    return bounded(text, ttl_s_max)


def bounded(text: str, seconds_max: float) -> float:
    """Return a time in seconds that is above 0 and not above the bound. Raises ValueError."""
    try:
        found = float(text)
    except ValueError:
        from regatta.config.durations import parse_duration  # takes long to load

        found = parse_duration(text)
    if not 0 < found <= seconds_max:
        raise ValueError(text)
    return found
