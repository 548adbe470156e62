"""A rate limit for log lines that clients and peers can cause, so they cannot flood the log."""

import logging

from regatta.base import clock


class PacedLog:
    """Logs up to *lines_max* lines per interval, and later reports how many were suppressed."""

    def __init__(
        self,
        logger: logging.Logger,
        lines_max: int,
        interval_s: float,
    ) -> None:
        self._logger = logger
        self._lines_max = lines_max
        self._interval_s = interval_s
        self._begun_s = -interval_s
        self._count = 0  # lines in this interval, including suppressed ones

    def debug(self, text: str, *arguments: object) -> None:
        """Log a debug line, subject to the rate limit."""
        self._log(logging.DEBUG, text, arguments)

    def info(self, text: str, *arguments: object) -> None:
        """Log an info line, subject to the rate limit."""
        self._log(logging.INFO, text, arguments)

    def warning(self, text: str, *arguments: object) -> None:
        """Log a warning, subject to the rate limit."""
        self._log(logging.WARNING, text, arguments)

    def _log(self, level: int, text: str, arguments: tuple[object, ...]) -> None:
        if not self._logger.isEnabledFor(level):
            return
        now_s = clock.monotonic()
        if now_s - self._begun_s >= self._interval_s:
            left_out = self._count - self._lines_max
            if left_out > 0:
                text, arguments = f"{text} (%d similar lines suppressed)", (*arguments, left_out)
            self._begun_s, self._count = now_s, 0
        self._count += 1
        if self._count <= self._lines_max:
            self._logger.log(level, text, *arguments, stacklevel=3)
