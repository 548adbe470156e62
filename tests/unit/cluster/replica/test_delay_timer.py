"""The timer for work that nobody waits for."""

import asyncio

import pytest

from regatta.base import clock
from regatta.cluster.replica.delay_timer import DelayTimer
from testing import virtual_time


def test_work_is_released_at_once_without_loop() -> None:
    released = []
    timer = DelayTimer(10.0, lambda: released.append(True))
    timer.note(True)
    timer.note(True)
    assert released == [True, True]


@pytest.mark.parametrize(
    ("notes", "expected_s"),
    [
        ([True], [10]),
        ([True, True, True], [10]),
        ([True, False], []),
        ([True, False, True], [16]),
        ([True] * 5, [10, 22]),
    ],
)
def test_delay_counts_from_oldest_waiting_work(notes: list[bool], expected_s: list[int]) -> None:
    released_s = []

    async def scenario() -> None:
        begun_s = clock.monotonic()
        timer = DelayTimer(10.0, lambda: released_s.append(clock.monotonic() - begun_s))
        timer.loop = asyncio.get_running_loop()
        for has_work in notes:
            timer.note(has_work)
            await asyncio.sleep(3)
        await asyncio.sleep(60)

    virtual_time.run(scenario())
    assert released_s == pytest.approx(expected_s, abs=0.01)
