"""Warns when a certificate of the node is about to expire, has expired or is not valid yet."""

import asyncio
import logging
import ssl
from datetime import UTC, datetime
from pathlib import Path

from regatta.base import clock
from regatta.server.net import Validity, validity

DAY_S = 86400.0
warning_before_s = 30 * DAY_S  # how long before expiry the warnings begin
check_interval_s = 3600.0  # between checks


class Expiry:
    """The expiry of a port's certificate."""

    def __init__(
        self,
        context: ssl.SSLContext,
        cert_file: Path,
        log: logging.Logger,
        readers: str = "clients",
    ) -> None:
        """*context* is the port's TLS context, *cert_file* the file of its certificate.

        *readers* says who verifies the certificate, for log lines.
        """
        self._context = context
        self._cert_file = cert_file
        self._log = log
        self._readers = readers
        self.end_s: float | None = None  # Unix time of expiry; None if it is unknown

    async def watch(self) -> None:
        """Keep *end_s* up to date, and warn of a problem now and once a day."""
        warned_s = -DAY_S
        while True:
            problem = self.problem(clock.unix_time())
            if problem and clock.monotonic() - warned_s >= DAY_S:
                warned_s = clock.monotonic()
                self._log.warning("the certificate %s %s", self._cert_file, problem)
            await asyncio.sleep(check_interval_s)

    def problem(self, now_s: float) -> str:
        """Return the problem with the certificate at the time *now_s*, or ""."""
        try:
            found = validity(self._context)
        except ssl.SSLError as error:
            self.end_s = None
            return f"cannot be inspected: {error.reason}"
        self.end_s = found.end_s
        return problem_of(found, now_s, self._readers)


def problem_of(found: Validity, now_s: float, readers: str) -> str:
    """Return the problem as the end of a sentence that begins with "the certificate", or ""."""
    if now_s < found.begin_s:
        return (
            f"is not valid before {moment(found.begin_s)}, and {readers} reject it until then: "
            "replace it, or correct the clock"
        )
    replace_it = "replace the certificate and key files; no restart is needed"
    if now_s >= found.end_s:
        return f"expired on {moment(found.end_s)}, and {readers} reject it: {replace_it}"
    if now_s >= found.end_s - warning_before_s:
        days = int((found.end_s - now_s) / DAY_S)
        return f"expires on {moment(found.end_s)}, in {days} days: {replace_it}"
    return ""


def moment(unix_s: float) -> str:
    """Format a Unix time for display."""
    return datetime.fromtimestamp(unix_s, UTC).strftime("%Y-%m-%d %H:%M UTC")
