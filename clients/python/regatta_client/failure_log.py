"""Logs when a mirror, watch, lock or session fails and when it recovers.

The logger has no handler of its own, so Python prints warnings and errors to standard error unless
the program configures logging. Messages contain no values and no credentials.
"""

from __future__ import annotations

import math
from functools import cache
from typing import TYPE_CHECKING

from regatta_client import clock

if TYPE_CHECKING:
    from logging import Logger

    from regatta_client.errors import RegattaError

Cause = tuple[str, str]  # an error's reason and remedy, which unlike its text do not vary

is_enabled = True  # the `regatta` command reports failures in its own words
# Limits the warnings about one cause if a node is flapping: a few at once, then one per interval.
warnings_at_once = 3
warning_interval_s = 60.0
name_length_max = 100


@cache
def logger() -> Logger:
    """Return the client's logger."""
    import logging  # slow to load, and a program that only reads and writes does not need it

    return logging.getLogger("regatta_client")


class FailureLog:
    """The outages of one mirror, watch, lock or session.

    Several threads may report the same event, which is logged once. There is no mutex, which a
    fork or a slow handler could leave locked.
    """

    def __init__(self, subject: str) -> None:
        """*subject* is a result of describe()."""
        self.subject = subject
        self._logger = logger()  # at once: an import can fail under the conditions of an outage
        self._begun_s = math.inf  # of the current outage
        self._warned: dict[Cause, object] = {}  # during the current outage
        self._rested_s: dict[Cause, float] = {}  # when a cause has all warnings_at_once again
        self._omitted_count = 0  # outages without a warning, since the last warning
        self._ended: dict[None, object] = {}

    def note_failure(self, error: RegattaError) -> None:
        """Record a failure that will be retried. Warn once about each cause in an outage."""
        now_s, cause, mark = clock.monotonic(), (error.reason, error.remedy), object()
        self._begun_s = min(self._begun_s, now_s)
        rested_s = max(self._rested_s.get(cause, now_s), now_s)
        if rested_s - now_s > (warnings_at_once - 1) * warning_interval_s:
            return
        if self._warned.setdefault(cause, mark) is mark and self._is_logging:
            self._rested_s[cause] = rested_s + warning_interval_s
            count, self._omitted_count = self._omitted_count, 0
            omitted = f" (outages that were not logged: {count})" if count else ""
            self._logger.warning(
                "%s has failed and is retrying%s: %s", self.subject, omitted, escaped(str(error))
            )

    def note_success(self) -> None:
        """End the current outage, if any, and log that if it had a warning."""
        if self._begun_s == math.inf:
            return
        begun_s, self._begun_s, warned, self._warned = self._begun_s, math.inf, self._warned, {}
        if not warned:
            self._omitted_count += 1
        elif self._is_logging:
            self._logger.info(
                "%s has recovered after %.1f s", self.subject, clock.monotonic() - begun_s
            )

    def note_end(self, problem: str) -> None:
        """Log a permanent failure, which *problem* states after the subject. Nothing follows it."""
        mark = object()
        if self._ended.setdefault(None, mark) is mark and is_enabled:
            self._logger.error("%s %s", self.subject, problem)

    def note_stopped(self, error: BaseException) -> None:
        """Log that an exception has ended the thread or task. Its text may contain values."""
        if not isinstance(error, GeneratorExit):  # Python may be shutting down
            self.note_end(f"was stopped by {type(error).__name__} before it was closed")

    @property
    def _is_logging(self) -> bool:
        return is_enabled and not self._ended


def describe(kind: str, table: bytes, key: bytes, range_end: bytes = b"") -> str:
    """Return the subject of messages, which names Regatta in case they are printed unformatted."""
    return f"Regatta {kind} ({describe_keys(table, key, range_end)})"


def describe_keys(table: bytes, key: bytes, range_end: bytes = b"") -> str:
    """Return the name of a table, with a key or the start of a range unless that is the first."""
    if key in (b"", b"\0"):
        return f"table {quoted(table)}"
    return f"table {quoted(table)}, {'keys from' if range_end else 'key'} {quoted(key)}"


def quoted(name: bytes) -> str:
    """Return a table name or a key as a Python literal, shortened if it is long."""
    try:
        text: str | bytes = name.decode()
    except UnicodeDecodeError:
        text = name
    return f"{text[:name_length_max]!r}{'...' if len(text) > name_length_max else ''}"


def escaped(text: str) -> str:
    """Return *text* with escapes for line breaks and other characters that are not printable."""
    return "".join(char if char.isprintable() else repr(char)[1:-1] for char in text)
