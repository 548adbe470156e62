"""Whether another table may be made."""

import pytest

from regatta.base import limits
from regatta.base.errors import ResourceExhausted
from regatta.tables.kv.table_limit import TableLimit
from testing import virtual_time

pytestmark = pytest.mark.usefixtures("frozen_time")


def taken(table_limit: TableLimit, tries: int, table_count: int = 0) -> int:
    """Return how many of so many tables may be made at this moment."""
    for number in range(tries):
        try:
            table_limit.take(table_count)
        except ResourceExhausted:
            return number
    return tries


def test_the_number_of_tables_is_bounded_by_the_flag() -> None:
    table_limit = TableLimit(tables_max=3)
    table_limit.take(2)
    for count in (3, 4, 100_000):
        with pytest.raises(ResourceExhausted, match=rf"^there are {count} tables and --ta"):
            table_limit.take(count)


def test_the_log_tells_once_that_no_more_are_made(caplog: pytest.LogCaptureFixture) -> None:
    table_limit = TableLimit(tables_max=3)
    table_limit.take(2)
    assert caplog.messages == []
    assert taken(table_limit, 5, table_count=3) == taken(table_limit, 5, table_count=4) == 0
    assert caplog.messages == [
        "there are 3 tables and --tables.max is 3: writes to new ones are refused"
    ]


def test_no_table_may_be_made_where_the_flag_is_0() -> None:
    with pytest.raises(ResourceExhausted):
        TableLimit(tables_max=0).take(0)


def test_a_burst_is_saved_up_and_then_the_rate_holds() -> None:
    burst = int(5 * limits.tables_made_burst_s)
    table_limit = TableLimit(tables_max=10**6, per_second_max=5)
    assert taken(table_limit, 1000) == burst
    with pytest.raises(ResourceExhausted, match=r"--tables\.max-made-per-second is 5; try again"):
        table_limit.take(0)
    for _ in range(3):
        virtual_time.advance(1)
        assert taken(table_limit, 1000) == 5
    virtual_time.advance(0.25)
    assert taken(table_limit, 1000) == 1
    virtual_time.advance(1e6)  # no more is saved up than a burst
    assert taken(table_limit, 1000) == burst


def test_what_is_refused_for_the_number_takes_nothing_from_the_rate() -> None:
    table_limit = TableLimit(tables_max=1, per_second_max=5)
    assert taken(table_limit, 1000, table_count=1) == 0
    assert taken(table_limit, 1000) == int(5 * limits.tables_made_burst_s)
