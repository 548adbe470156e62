"""Background work has threads of its own, which give way to the event loop."""

import asyncio
import os
import threading

import pytest

from regatta.base import limits
from regatta.base.threads import in_background


def test_request_does_not_queue_behind_background_work() -> None:
    release = threading.Event()

    async def main() -> None:
        jobs = [in_background(release.wait) for _ in range(64 + limits.background_threads)]
        waiting = asyncio.gather(*jobs)
        await asyncio.sleep(0)
        await asyncio.to_thread(release.set)
        assert all(await waiting)

    asyncio.run(main())


@pytest.mark.skipif(os.sched_getscheduler(0) != os.SCHED_OTHER, reason="needs the usual policy")
def test_background_thread_keeps_its_nice_value_but_preempts_nobody() -> None:
    found = asyncio.run(in_background(lambda: (os.sched_getscheduler(0), os.nice(0))))
    assert found == (os.SCHED_BATCH, os.nice(0))
