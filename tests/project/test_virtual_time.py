"""Virtual time jumps to the next timer, and stands still while there is work to do."""

import asyncio
import math
import socket
import threading
import time

import pytest

import regatta_client.clock
from regatta.base import clock
from regatta.cluster.replica._cluster_clock import ClusterClock
from testing import virtual_time


def readings() -> list[float]:
    cluster = ClusterClock()
    return [
        *(clock.monotonic(), clock.monotonic_ns() / 1e9, clock.boottime_ns() / 1e9),
        *(clock.unix_time(), cluster.steady_ms / 1000, cluster.machine_ms / 1000),
        *(regatta_client.clock.monotonic(), asyncio.get_running_loop().time()),
    ]


def test_all_clocks_advance_together() -> None:
    async def run() -> None:
        before = readings()
        await asyncio.sleep(86_400)
        assert readings() == pytest.approx([each + 86_400 for each in before], abs=0.002, rel=0)

    virtual_time.run(run())


def test_real_time_is_restored_after_failure() -> None:
    with pytest.raises(TimeoutError):
        virtual_time.run(asyncio.wait_for(asyncio.Event().wait(), 3600))
    assert time.monotonic_ns() <= clock.monotonic_ns() <= time.monotonic_ns()
    assert regatta_client.clock.sleep is not virtual_time.advance


def test_no_time_passes_while_job_or_thread_is_busy() -> None:
    def compute(sender: socket.socket) -> None:
        sum(number * number for number in range(500_000))
        sender.send(b"done")

    async def run() -> None:
        receiver, sender = socket.socketpair()
        receiver.setblocking(False)
        with receiver, sender:
            async with asyncio.timeout(1e-6):
                await asyncio.to_thread(time.sleep, 0.02)
                threading.Thread(target=compute, args=(sender,)).start()
                assert await asyncio.get_running_loop().sock_recv(receiver, 4) == b"done"

    virtual_time.run(run())


@pytest.mark.parametrize("earlier_days", [0, 195, 3650])
@pytest.mark.parametrize("seconds", [0, 1e-7, 0.1, 0.7, 2.2, 86_400.1])
def test_sleep_is_never_too_short(earlier_days: int, seconds: float) -> None:
    async def run() -> None:
        virtual_time.advance(earlier_days * 86_400)
        loop, begun_s = asyncio.get_running_loop(), clock.monotonic()
        timer = loop.create_future()
        loop.call_later(seconds, timer.set_result, None)
        await timer
        assert seconds <= clock.monotonic() - begun_s < seconds + 1e-6

    virtual_time.run(run())


def test_infinite_wait_fails_and_prints_task(capsys, monkeypatch) -> None:
    async def wait_forever() -> None:
        await asyncio.sleep(math.inf)

    monkeypatch.setattr(virtual_time, "YEARS_MAX", 1)
    with pytest.raises(TimeoutError, match="a wait never ends"):
        virtual_time.run(wait_forever())
    assert "in wait_forever" in capsys.readouterr().err


def test_advance_requires_frozen_clock_and_rejects_negative_time() -> None:
    with pytest.raises(RuntimeError, match="frozen_time"):
        virtual_time.advance(5)
    assert time.monotonic_ns() <= clock.monotonic_ns() <= time.monotonic_ns()
    with virtual_time.frozen(), pytest.raises(ValueError, match="cannot go back"):
        virtual_time.advance(-5)
