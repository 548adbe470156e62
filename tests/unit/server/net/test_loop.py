"""The event loop's timers, which are driven by a timerfd."""

import asyncio
import math
import random
import time
from collections.abc import Awaitable, Callable

import pytest
import uvloop

from regatta.server.net import Loop, _timers
from testing.processes import own_descriptors
from testing.waiting import TIMEOUT_S, wait_until_async


def run(scenario: Callable[[Loop], Awaitable[None]]) -> None:
    async def main() -> None:
        loop = asyncio.get_running_loop()
        assert isinstance(loop, Loop)
        await asyncio.wait_for(scenario(loop), TIMEOUT_S)

    uvloop.run(main(), loop_factory=Loop)


def test_timers_run_in_due_order_and_never_early() -> None:
    async def scenario(loop: Loop) -> None:
        ran: list[float] = []
        done = loop.create_future()

        def note(due_s: float) -> None:
            assert time.monotonic() >= due_s
            ran.append(due_s)

        chance = random.Random(4)
        now_s = time.monotonic()
        due = [now_s + chance.uniform(-0.01, 0.05) for _ in range(500)]
        for due_s in due:
            loop.call_at(due_s, note, due_s)
        loop.call_at(now_s + 0.06, done.set_result, None)
        await done
        assert ran == sorted(due)

    run(scenario)


def test_cancelled_timers_do_not_run_and_are_purged() -> None:
    async def scenario(loop: Loop) -> None:
        for _ in range(100 * _timers.cancelled_kept_max):
            loop.call_later(3600, pytest.fail).cancel()
        assert len(loop._timers) <= _timers.cancelled_kept_max + 2  # plus the scenario's timeout
        soon = loop.call_later(0.01, pytest.fail)
        later = asyncio.Event()
        loop.call_later(0.02, later.set)
        soon.cancel()
        soon.cancel()
        await later.wait()

    run(scenario)


def test_many_timers_do_not_block_the_event_loop() -> None:
    async def scenario(loop: Loop) -> None:
        ran = 0

        def count() -> None:
            nonlocal ran
            ran += 1

        at_s = time.monotonic() + 0.01
        for _ in range(10 * _timers.run_together_max):
            loop.call_at(at_s, count)
        while ran == 0:
            await asyncio.sleep(0)
        assert ran == _timers.run_together_max
        await wait_until_async(lambda: ran >= 10 * _timers.run_together_max)

    run(scenario)


def test_failing_timer_is_reported_and_does_not_block_others() -> None:
    async def scenario(loop: Loop) -> None:
        reports: list[str] = []
        loop.set_exception_handler(lambda _, context: reports.append(str(context["exception"])))
        later = asyncio.Event()
        loop.call_later(0.001, int, "no number")
        loop.call_later(0.001, later.set)
        await later.wait()
        assert len(reports) == 1
        assert "no number" in reports[0]

    run(scenario)


@pytest.mark.parametrize("delay_s", [-1e9, -1.0, 0.0])
def test_overdue_timer_runs_in_later_iteration(delay_s: float) -> None:
    async def scenario(loop: Loop) -> None:
        later = asyncio.Event()
        loop.call_later(delay_s, later.set)
        assert not later.is_set()
        await later.wait()

    run(scenario)


def test_timer_with_infinite_delay_is_accepted() -> None:
    async def scenario(loop: Loop) -> None:
        loop.call_later(math.inf, pytest.fail)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(asyncio.Event().wait(), 0.01)

    run(scenario)


def test_closed_loop_leaks_no_descriptor_and_rejects_timers() -> None:
    before = own_descriptors()
    loop = Loop()
    loop.close()
    loop.close()
    assert own_descriptors() - before == set()
    with pytest.raises(RuntimeError, match="closed"):
        loop.call_later(1, print)
