"""Limits the creation of tables, since any put to a new name creates one."""

import logging

from regatta.base import clock, limits
from regatta.base.errors import ResourceExhausted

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
        """*by_writes* says whether a write to a new name creates a table."""
        self.by_writes = by_writes
        self._tables_max = tables_max
        self._per_second_max = per_second_max
        self._burst = per_second_max * limits.tables_made_burst_s
        self._tokens = self._burst
        self._warned = False  # the log has a warning that the limit is reached
        self._seen_s = clock.monotonic()

    def take(self, table_count: int) -> None:
        """Take a token for a new table beside *table_count* others.

        Raises ResourceExhausted, which names the flag, if a limit is reached.
        """
        refusal = self.refusal(table_count)
        if refusal:
            raise ResourceExhausted(refusal)
        self._tokens -= 1

    def refusal(self, table_count: int) -> str:
        """Return why no table may be created beside *table_count* others, or ""."""
        if table_count >= self._tables_max:
            text = f"there are {table_count} tables and --tables.max is {self._tables_max}"
            if not self._warned:
                self._warned = True
                log.warning("%s: writes to new ones are refused", text)
            return f"{text}: write to one that there is, or start the node with more"
        now_s = clock.monotonic()
        saved = (now_s - self._seen_s) * self._per_second_max
        self._tokens, self._seen_s = min(self._burst, self._tokens + saved), now_s
        if self._tokens >= 1:
            return ""
        return (
            "tables are being made too fast: --tables.max-made-per-second is "
            f"{self._per_second_max}; try again in a second"
        )
