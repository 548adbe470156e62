"""Keeps repeated lines out of the log: librdkafka's, and the consumer's own warnings."""

import logging
import re

from regatta.base import clock

repeat_s = 60.0  # time before an identical line is logged again
numbers = re.compile(r"\d+")
# Suffix of errors for connections that never reached state UP. Later disconnections are normal.
not_connected = re.compile(r" \(after \d+ms in state (?!UP\b).*")


class RepeatFilter(logging.Filter):
    """Logs lines that differ only in numbers once a minute, and lowers their level to INFO.

    Otherwise each attempt to reach a missing broker would cause a line. The consumer itself logs
    what operators must know, including failed connections.
    """

    def __init__(self) -> None:
        super().__init__()
        self._shown_s: dict[str, float] = {}  # when each kind of line was last logged

    def filter(self, record: logging.LogRecord) -> bool:
        """Return whether to log the record, by its own timestamp."""
        if not_connected.search(record.getMessage()):
            return False
        text, now_s = numbers.sub("", record.getMessage()), record.created
        self._shown_s = {
            kind: shown_s for kind, shown_s in self._shown_s.items() if now_s - shown_s < repeat_s
        }
        if record.levelno > logging.INFO:
            record.levelno, record.levelname = logging.INFO, "INFO"
        return self._shown_s.setdefault(text, now_s) == now_s


class PacedWarnings:
    """Logs each warning at most once a minute."""

    def __init__(self, log: logging.Logger) -> None:
        self._log = log
        self._logged: dict[str, float] = {}  # when each warning was last logged

    def warn(self, text: str) -> None:
        """Log a warning, unless the same one was logged in the last minute."""
        now_s = clock.monotonic()
        if now_s - self._logged.get(text, -repeat_s) >= repeat_s:
            self._logged = {t: at_s for t, at_s in self._logged.items() if now_s - at_s < repeat_s}
            self._logged[text] = now_s
            self._log.warning("%s", text)
