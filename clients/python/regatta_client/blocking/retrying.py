# Generated from aio/retrying.py by `make python-client`. Do not edit.
"""Retries the writes of locks and sessions, which are safe to repeat."""

from typing import Protocol

from regatta_client import clock
from regatta_client.blocking.key_watch import PAUSE_S
from regatta_client.errors import Cancelled, NoConnection
from regatta_client.tries import PASSING

retry_s_max = 5.0  # enough for an election, or for a proxy to avoid a dead node


class Attempt(Protocol):
    """A write that is safe to retry."""

    def __call__(self) -> None:
        """Raise RegattaError if it fails."""


def succeeds_by(attempt: Attempt, until_s: float) -> bool:
    """Repeat *attempt* after transient errors, and raise any other error.

    Return false if no node accepts a connection, the client is closed, or *until_s* has passed.
    """
    while True:
        try:
            attempt()
        except (NoConnection, Cancelled):
            return False
        except PASSING:
            if clock.monotonic() >= until_s:
                return False
            clock.sleep(PAUSE_S)
        else:
            return True
