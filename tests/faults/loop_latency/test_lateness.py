"""The metric that reports how long the event loop is blocked."""

import asyncio
import time
from types import SimpleNamespace

import pytest

from regatta.base import clock, limits
from regatta.base.measure import Lateness, late_bounds_s
from testing import virtual_time
from testing.waiting import wait_until_async


async def next_measurement(lateness: Lateness) -> None:
    before = lateness.time.cumulated()[-1]
    await wait_until_async(lambda: lateness.time.cumulated()[-1] > before)


def test_blocked_loop_is_measured() -> None:
    async def run() -> Lateness:
        lateness = Lateness()
        lateness.start()
        await next_measurement(lateness)
        time.sleep(0.1 + limits.lateness_idle_interval_s)  # blocks the loop
        await next_measurement(lateness)
        lateness.stop()
        return lateness

    time_ = asyncio.run(run()).time
    place = late_bounds_s.index(0.1)
    assert time_.cumulated()[-1] - time_.cumulated()[place] >= 1
    assert time_.total_s >= 0.1


@pytest.mark.parametrize("is_busy", [False, True])
def test_idle_loop_is_sampled_less_often_than_busy_loop(
    monkeypatch: pytest.MonkeyPatch, *, is_busy: bool
) -> None:
    cpu_time = clock.monotonic if is_busy else lambda: 0.0
    clocks = SimpleNamespace(monotonic=clock.monotonic, thread_time=cpu_time)
    monkeypatch.setattr("regatta.base.measure.lateness.time", clocks)
    interval_s = limits.lateness_interval_s if is_busy else limits.lateness_idle_interval_s

    async def run() -> None:
        lateness = Lateness()
        lateness.start()
        await asyncio.sleep(limits.lateness_interval_s + 20.5 * interval_s)
        assert lateness.time.cumulated()[-1] == 1 + 20
        lateness.stop()

    virtual_time.run(run())


def test_stopped_monitor_takes_no_samples() -> None:
    async def run() -> None:
        lateness = Lateness()
        lateness.stop()
        lateness.start()
        lateness.stop()
        await asyncio.sleep(2 * limits.lateness_interval_s)
        assert lateness.time.cumulated()[-1] == 0

    virtual_time.run(run())
