"""The loop that advances followed tables lets the event loop run."""

import asyncio
from unittest.mock import MagicMock

import pytest

from regatta.pb.following_pb2 import FollowRequest
from regatta.replication.receiving import Receiver
from testing import virtual_time


class TooManyPassesError(Exception):
    pass


@pytest.mark.parametrize("waker", ["measure", "advance"])
def test_work_that_waits_for_the_event_loop_does_not_block_it(waker):
    """A stored table may be ahead of its replica until the event loop hears of the entry."""

    async def run():
        table = MagicMock(position=None, gone_s=None)
        follower = MagicMock(has_work=asyncio.Event(), tables={b"table": table})
        receiver, heard, passes = Receiver.__new__(Receiver), asyncio.Event(), []
        receiver._follower, receiver._engine, receiver._copier = follower, MagicMock(), MagicMock()
        receiver._request, receiver._receive = FollowRequest, lambda *_: heard.wait()

        def find_work(*_, **__):
            passes.append(heard.is_set())
            if len(passes) > 100:
                raise TooManyPassesError
            if not heard.is_set():
                follower.has_work.set()
                asyncio.get_running_loop().call_soon(heard.set)

        (follower.measure_changed if waker == "measure" else table.advance).side_effect = find_work
        await receiver._follow()
        assert passes[0] is False
        assert len(passes) <= 3

    virtual_time.run(run())
