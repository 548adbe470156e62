"""Limits on the number of tables and on the rate of table creation."""

import pytest

from regatta.base import limits
from regatta.base.errors import ResourceExhausted
from regatta.tables.kv.table_limit import TableLimit
from testing import virtual_time

pytestmark = pytest.mark.usefixtures("frozen_time")


def taken(table_limit: TableLimit, tries: int, table_count: int = 0) -> int:
    """Return how many of *tries* table creations are allowed right now."""
    for number in range(tries):
        try:
            table_limit.take(table_count)
        except ResourceExhausted:
            return number
    return tries


def test_table_count_is_limited_by_flag() -> None:
    table_limit = TableLimit(tables_max=3)
    table_limit.take(2)
    for count in (3, 4, 100_000):
        with pytest.raises(ResourceExhausted, match=rf"^there are {count} tables and --ta"):
            table_limit.take(count)


def test_reaching_limit_is_logged_once(caplog: pytest.LogCaptureFixture) -> None:
    table_limit = TableLimit(tables_max=3)
    table_limit.take(2)
    assert caplog.messages == []
    assert taken(table_limit, 5, table_count=3) == taken(table_limit, 5, table_count=4) == 0
    assert caplog.messages == [
        "there are 3 tables and --tables.max is 3: writes to new tables are rejected"
    ]


def test_limit_of_zero_allows_no_tables() -> None:
    with pytest.raises(ResourceExhausted):
        TableLimit(tables_max=0).take(0)


def test_burst_is_allowed_and_then_rate_applies() -> None:
    burst = int(5 * limits.tables_made_burst_s)
    table_limit = TableLimit(tables_max=10**6, per_second_max=5)
    assert taken(table_limit, 1000) == burst
    with pytest.raises(ResourceExhausted, match=r"--tables\.max-made-per-second is 5; retry"):
        table_limit.take(0)
    for _ in range(3):
        virtual_time.advance(1)
        assert taken(table_limit, 1000) == 5
    virtual_time.advance(0.25)
    assert taken(table_limit, 1000) == 1
    virtual_time.advance(1e6)  # at most one burst accumulates
    assert taken(table_limit, 1000) == burst


def test_rejection_by_count_takes_no_rate_token() -> None:
    table_limit = TableLimit(tables_max=1, per_second_max=5)
    assert taken(table_limit, 1000, table_count=1) == 0
    assert taken(table_limit, 1000) == int(5 * limits.tables_made_burst_s)
