import asyncio

import pytest

from regatta.base.errors import DeadlineExceeded
from regatta.server.api.timeouts import TimerWheel, slot_count, tick_s
from testing import virtual_time

pytestmark = pytest.mark.usefixtures("frozen_time")


def too_late() -> DeadlineExceeded:
    return DeadlineExceeded("too late")


async def elapsed_s(awaitable) -> float:
    loop = asyncio.get_running_loop()
    start = loop.time()
    with pytest.raises(DeadlineExceeded, match="too late"):
        await awaitable
    return loop.time() - start


async def sleep_under(wheel: TimerWheel, limit_s: float | None, sleep_s: float) -> None:
    async with wheel.limit(limit_s, too_late):
        await asyncio.sleep(sleep_s)


@pytest.mark.parametrize("limit_s", [0.001, 0.010, 0.035, 0.1])
async def test_timeout_fires_on_time_and_never_early(limit_s):
    took_s = await elapsed_s(sleep_under(TimerWheel(), limit_s, 10))
    assert limit_s <= round(took_s, 6) <= round(limit_s + tick_s, 6)


async def test_zero_timeout_fires_before_body_starts():
    with pytest.raises(DeadlineExceeded):
        async with TimerWheel().limit(0, too_late):
            pytest.fail("the body ran")


async def test_body_within_timeout_is_not_cancelled():
    await sleep_under(TimerWheel(), 5, 0.001)
    await sleep_under(TimerWheel(), None, 0.001)


async def test_timeout_can_span_wheel_revolutions():
    wheel = TimerWheel()
    # Two timeouts that share a slot, one revolution apart.
    near = asyncio.create_task(elapsed_s(sleep_under(wheel, 0.055, 10)))
    far = asyncio.create_task(elapsed_s(sleep_under(wheel, 0.055 + slot_count * tick_s, 10)))
    assert await near == pytest.approx(0.06)
    assert await far == pytest.approx(0.06 + slot_count * tick_s)


async def test_cancelled_timeout_does_not_fire():
    async with TimerWheel().limit(0.02, too_late) as limit:
        limit.cancel()
        await asyncio.sleep(0.06)


async def test_wheel_is_idle_without_timeouts():
    wheel = TimerWheel()
    assert wheel.is_idle
    async with wheel.limit(60, too_late):
        assert not wheel.is_idle
    await asyncio.sleep(1.5 * tick_s)
    assert wheel.is_idle


def test_many_timeouts_share_one_timer():
    async def limit_many() -> None:
        wheel = TimerWheel()
        tasks = [asyncio.create_task(sleep_under(wheel, 30, 0)) for _ in range(1000)]
        await asyncio.sleep(0)
        # asyncio's own loop, unlike uvloop, lets us count its timers.
        assert len(asyncio.get_running_loop()._scheduled) == 1
        await asyncio.gather(*tasks)

    virtual_time.run(limit_many())


async def test_external_cancellation_propagates():
    task = asyncio.create_task(sleep_under(TimerWheel(), 30, 30))
    await asyncio.sleep(0)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task


async def test_cancellation_at_expiry_is_not_swallowed():
    limits = []

    async def body(wheel):
        async with wheel.limit(30, too_late) as limit:
            limits.append(limit)
            await asyncio.sleep(30)

    task = asyncio.create_task(body(TimerWheel()))
    await asyncio.sleep(0)
    limits[0].expire()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task


async def test_shorter_of_nested_timeouts_raises_its_error():
    wheel = TimerWheel()

    def inner():
        return DeadlineExceeded("inner")

    with pytest.raises(DeadlineExceeded, match="inner"):
        async with wheel.limit(20, too_late), wheel.limit(0.01, inner):
            await asyncio.sleep(10)
    with pytest.raises(DeadlineExceeded, match="too late"):
        async with wheel.limit(0.01, too_late), wheel.limit(20, inner):
            await asyncio.sleep(10)
