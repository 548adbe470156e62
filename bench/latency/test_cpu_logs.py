"""The time that logging takes while nothing reads standard error."""

import logging
import os
import time

from regatta.base.logs import LineHandler

LINES = 2000


def test_stalled_reader_does_not_delay_logging() -> None:
    """Lines that do not fit in the pipe are queued."""
    reading, writing = os.pipe()
    handler = LineHandler(logging.Formatter("%(message)s"), writing)
    begun_s = time.monotonic()
    for number in range(LINES):
        message = f"{number} " + 1000 * "x"
        handler.handle(logging.LogRecord("regatta", logging.INFO, "a.py", 1, message, (), None))
    assert time.monotonic() - begun_s < 5.0
    with open(reading, "rb") as lines:
        assert all(lines.readline() for _ in range(LINES))
