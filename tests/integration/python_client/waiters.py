"""Helpers for tests of lock queues."""

import pytest

from regatta_client import Table
from testing.waiting import wait_until

HOUR_S = 3600


@pytest.fixture
def no_polling(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make waiters with a long TTL depend on their watches, and renew nothing."""
    for kind in ("aio", "blocking"):
        monkeypatch.setattr(f"regatta_client.{kind}.claim.waiter_ttl_s_max", HOUR_S)


def waiters(table: Table) -> list[bytes]:
    """Return the values of all waiters in a table, in arrival order for each lock."""
    return [pair.value for pair in table.scan() if b"~waiters/" in pair.key][::-1]


def wait_for_waiters(table: Table, count: int) -> None:
    wait_until(lambda: len(waiters(table)) == count, f"{count} waiters")
