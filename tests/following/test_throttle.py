"""Changes wait only for changes, and copies for both."""

import asyncio
import time

from regatta.following.throttle import Throttle


def test_a_copy_holds_up_no_changes() -> None:
    throttle = Throttle(1000)
    throttle.count(1_000_000, is_copy=True)
    assert throttle.changes_s < time.monotonic()
    assert not asyncio.run(throttle.wait_for_copy(0.01))


def test_changes_hold_up_copies_and_each_other() -> None:
    throttle, begun_s = Throttle(1000), time.monotonic()
    throttle.count(50, is_copy=False)
    assert throttle.changes_s >= begun_s + 0.05
    assert asyncio.run(throttle.wait_for_copy())
    assert time.monotonic() >= begun_s + 0.05


def test_nothing_waits_without_a_limit() -> None:
    throttle = Throttle(0)
    throttle.count(1 << 40, is_copy=False)
    assert throttle.changes_s == 0
    assert asyncio.run(throttle.wait_for_copy(0))
