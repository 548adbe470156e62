"""What the pages show of quotas: the limits of each table, and how much of them is used."""

import math
from typing import NamedTuple

from regatta.base import clock
from regatta.server.api.call_context import Context
from regatta.server.console.fields import Json, encoded
from regatta.tables.engine import Engine, TableState

warning_share = 0.8  # as in the alert RegattaQuotaNearlyUsed
warnings_max = 5
# A reading of all tables is reused for this long per table, since it takes longer with each one.
reuse_s_per_table = 0.001


class QuotaLimit(NamedTuple):
    """One limit of a table."""

    unit: str  # "keys" or "bytes"
    limit: int
    used: int

    @property
    def share(self) -> float:
        """The used share of the limit. It exceeds 1 if the limit was set below the table's size."""
        return self.used / self.limit


def limits_of(table: TableState) -> list[QuotaLimit]:
    """Return the limits that a table has."""
    options = table.meta.options
    found = (
        QuotaLimit("keys", options.quota_keys, table.key_count),
        QuotaLimit("bytes", options.quota_bytes, table.charged_bytes),
    )
    return [quota for quota in found if quota.limit]


def describe_limit(quota: QuotaLimit, *, shows_use: bool) -> Json:
    """Return a limit; with *shows_use*, also its use and whether that deserves a warning."""
    found: Json = {"unit": quota.unit, "limit": quota.limit}
    if shows_use:
        found |= {"used": quota.used, "is_high": quota.share > warning_share}
    return found


def describe_limits(name: bytes, quotas: list[QuotaLimit], context: Context) -> list[Json]:
    """Return the limits of a visible table, with as much as Tables/Quotas tells the caller."""
    return [describe_limit(quota, shows_use=context.may_measure(name)) for quota in quotas]


class QuotaReading:
    """The limits of all tables that have any. Use it in a thread."""

    def __init__(self) -> None:
        self._last: tuple[float, dict[bytes, list[QuotaLimit]]] = -math.inf, {}

    def by_table(self, engine: Engine) -> dict[bytes, list[QuotaLimit]]:
        """Return the limits by table name. With many tables they may be a few seconds old."""
        read_s, found = self._last
        if clock.monotonic() - read_s >= reuse_s_per_table * len(engine.tables):
            with engine.snapshot() as snapshot:
                tables = snapshot.groups()
            found = {table.name: quotas for table in tables if (quotas := limits_of(table))}
            self._last = clock.monotonic(), found
        return found

    def warnings(self, engine: Engine, context: Context) -> Json:
        """Return the fullest tables that the caller may measure, and the number of all such."""
        high = [
            (name, quota)
            for name, quotas in self.by_table(engine).items()
            if (quota := max(quotas, key=lambda quota: quota.share)).share > warning_share
            and context.may_measure(name)
        ]
        high.sort(key=lambda entry: (-entry[1].share, entry[0]))
        return {
            "count": len(high),
            "tables": [
                {"name": encoded(name), "quota": describe_limit(quota, shows_use=True)}
                for name, quota in high[:warnings_max]
            ],
        }
