"""Counters with a TTL, and touches that add a TTL to a key."""

from concurrent.futures import ThreadPoolExecutor
from itertools import islice

import pytest

from regatta.base import limits
from regatta_client import Table
from testing.waiting import wait_until

HOUR_S = 3600


@pytest.mark.long
def test_concurrent_increments_share_one_window(table: Table) -> None:
    with table.watch("hits") as changes, ThreadPoolExecutor(8) as pool:
        counts = pool.map(lambda number: table.increment("hits", ttl_s=HOUR_S + number), range(100))
        assert sorted(counts) == list(range(1, 101))
        puts = [change.pair for change in islice(changes, 100)]
    assert [int(pair.value) for pair in puts] == list(range(1, 101))
    assert {pair.deadline_ms for pair in puts} == {table.get("hits").deadline_ms} != {0}


def test_counter_restarts_after_ttl_expires(table: Table) -> None:
    table.increment("hits", 100, ttl_s=0.001)
    wait_until(lambda: table.increment("hits", 0, ttl_s=HOUR_S) == 0, "the next window")
    assert table.increment("hits", ttl_s=0.001) == 1


@pytest.mark.parametrize("by", [1 << 63, -(1 << 63) - 1])
def test_increment_beyond_64_bits_is_rejected(table: Table, by: int) -> None:
    with pytest.raises(ValueError, match="by: must be between"):
        table.increment("hits", by)


def test_touch_adds_ttl_only_with_add_ttl(table: Table) -> None:
    before = table.get("a")
    assert not table.touch("a", HOUR_S)
    assert not table.touch("missing", HOUR_S, add_ttl=True)
    assert table.touch("a", HOUR_S, add_ttl=True)
    after = table.get("a", linearizable=True)
    assert after == before
    assert after.deadline_ms > before.deadline_ms == 0


def test_adding_ttl_to_all_keys_requires_everything(table: Table) -> None:
    with pytest.raises(ValueError, match="everything=True"):
        table.touch_range(ttl_s=HOUR_S, add_ttl=True)
    assert table.touch_range(ttl_s=HOUR_S, add_ttl=True, everything=True) == len(table)


@pytest.mark.long
def test_keys_given_ttl_in_several_batches_expire(table: Table) -> None:
    count = limits.touch_step_pairs_max + 1
    table.update((f"old/{number}", "") for number in range(count))
    assert table.touch_range(prefix="old/", ttl_s=0.001, add_ttl=True) == count
    wait_until(lambda: not table.count(prefix="old/"), "the expiry")
    assert "a" in table
