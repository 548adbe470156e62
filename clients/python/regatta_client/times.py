"""Converts between times, Unix milliseconds and text."""

from datetime import UTC, datetime, timedelta

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
MILLISECOND = timedelta(milliseconds=1)


def unix_ms(time: datetime) -> int:
    """Return a time in Unix milliseconds. Without a zone, it is a local time."""
    return ((time if time.tzinfo else time.astimezone()) - EPOCH) // MILLISECOND


def time_text(time_ms: int) -> str:
    """Format Unix milliseconds as a local time, for all output of the client and the command line.

    With its fraction and its offset, the text means the same moment wherever it is given to a flag.
    """
    return (EPOCH + time_ms * MILLISECOND).astimezone().isoformat(" ", "milliseconds")
