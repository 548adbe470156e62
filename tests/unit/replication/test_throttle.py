"""Under a rate limit, changes wait only for other changes; full copies wait for both."""

import pytest

from regatta.base import clock
from regatta.replication.throttle import Throttle
from testing import virtual_time

pytestmark = pytest.mark.usefixtures("frozen_time")


def test_copy_does_not_delay_changes() -> None:
    throttle = Throttle(1000)
    throttle.count(1_000_000, is_copy=True)
    assert throttle.changes_s <= clock.monotonic()
    assert not virtual_time.run(throttle.wait_for_copy(0.01))


def test_changes_delay_copies_and_other_changes() -> None:
    throttle, begun_s = Throttle(1000), clock.monotonic()
    throttle.count(50, is_copy=False)
    assert throttle.changes_s >= begun_s + 0.05
    assert virtual_time.run(throttle.wait_for_copy())
    assert clock.monotonic() >= begun_s + 0.05


def test_nothing_waits_without_a_limit() -> None:
    throttle = Throttle(0)
    throttle.count(1 << 40, is_copy=False)
    assert throttle.changes_s == 0
    assert virtual_time.run(throttle.wait_for_copy(0))
