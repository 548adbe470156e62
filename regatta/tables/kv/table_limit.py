"""Limits the creation of tables, since any put to a new name creates one."""

import logging

from regatta.base import clock, limits
from regatta.base.errors import Reason, ResourceExhausted

log = logging.getLogger("regatta.engine")


class TableLimit:
    """Limits the number of tables, and the rate at which clients create them.

    The rate is a token bucket: unused tokens are saved for a burst, so that an application can
    create all its tables at once.
    """

    def __init__(
        self,
        tables_max: int = limits.tables_max,
        per_second_max: int = limits.tables_made_per_second_max,
        *,
        by_writes: bool = True,
    ) -> None:
        """*by_writes* is whether a write to an unknown table creates it."""
        self.by_writes = by_writes
        self._tables_max = tables_max
        self._per_second_max = per_second_max
        self._burst = per_second_max * limits.tables_made_burst_s
        self._tokens = self._burst
        self._warned = False  # a warning about reaching the limit was logged
        self._seen_s = clock.monotonic()

    def take(self, table_count: int) -> None:
        """Take a token for a new table, given that *table_count* tables exist.

        Raises ResourceExhausted, which names the flag, if a limit is reached.
        """
        self.check(table_count)
        self._tokens -= 1

    def check(self, table_count: int) -> None:
        """Raise the error of `take`, without taking a token."""
        if refusal := self.refusal(table_count):
            raise ResourceExhausted(refusal, reason=Reason.TOO_MANY_TABLES)

    def refusal(self, table_count: int) -> str:
        """Return why no table may be created when *table_count* exist, or "" if one may."""
        if table_count >= self._tables_max:
            text = f"there are {table_count} tables and --tables.max is {self._tables_max}"
            if not self._warned:
                self._warned = True
                log.warning("%s: writes to new tables are rejected", text)
            return f"{text}: write to an existing table, or restart the node with a higher limit"
        now_s = clock.monotonic()
        saved = (now_s - self._seen_s) * self._per_second_max
        self._tokens, self._seen_s = min(self._burst, self._tokens + saved), now_s
        if self._tokens >= 1:
            return ""
        return (
            "tables are being created too fast: --tables.max-made-per-second is "
            f"{self._per_second_max}; retry in a second"
        )
