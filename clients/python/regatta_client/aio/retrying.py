"""Retries the writes of locks and sessions, which are safe to repeat."""

import asyncio
from typing import Protocol

from regatta_client import clock
from regatta_client.aio.key_watch import PAUSE_S
from regatta_client.errors import Cancelled, NoConnection
from regatta_client.tries import PASSING

retry_s_max = 5.0  # enough for an election, or for a proxy to avoid a dead node


class AsyncAttempt(Protocol):
    """A write that is safe to retry."""

    async def __call__(self) -> None:
        """Raise RegattaError if it fails."""


async def succeeds_by(attempt: AsyncAttempt, until_s: float) -> bool:
    """Repeat *attempt* after transient errors, and raise any other error.

    Return false if no node accepts a connection, the client is closed, or *until_s* has passed.
    """
    while True:
        try:
            await attempt()
        except (NoConnection, Cancelled):
            return False
        except PASSING:
            if clock.monotonic() >= until_s:
                return False
            await asyncio.sleep(PAUSE_S)
        else:
            return True
