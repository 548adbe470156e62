"""A node of a cluster, with bounds so low that what happens rarely happens all the time.

If HASTY is "hasty" it has a planted bug: as a follower it acknowledges what it has yet to write.
Usage: python -m tests.faults.powercut.member HASTY [flags of the daemon]
"""

import asyncio
import sys
from collections import deque

import pytest

from regatta.base import limits
from regatta.cli import main
from regatta.cluster.replica.ready import ReadyHandler
from regatta.cluster.replica.replica import Replica
from regatta.raft import Message, MessageType
from tests.faults.powercut.daemon import short_logs
from tests.unit.cluster.replica.interpreted import interpret

# Three nodes at once write more than one: what a recording takes grows with the checkpoints.
limits.checkpoint_interval_s = 0.1
WRITES_LATER_S = 0.2  # of the planted bug: longer than an answer takes


def acknowledge_early() -> None:
    """Plant the bug: entries are acknowledged at once, and go to the log a little later."""
    _, ready, _ = interpret(pytest.MonkeyPatch())
    append = ready.ReadyHandler._append
    waiting: deque[tuple[ReadyHandler, Replica, Message, list[Message]]] = deque()

    def write_next() -> None:
        handler, replica, message, votes = waiting.popleft()
        append(handler, replica, message, votes)
        handler.schedule(replica)

    def hasty(
        handler: ReadyHandler, replica: Replica, message: Message, votes: list[Message]
    ) -> None:
        if handler.slice_max == sys.maxsize:  # the node is starting
            append(handler, replica, message, votes)
            return
        for response in message.responses:
            if response.type == MessageType.APP_RESP:
                handler._deliver(replica, response)
        waiting.append((handler, replica, message, votes))
        asyncio.get_running_loop().call_later(WRITES_LATER_S, write_next)

    ready.ReadyHandler._append = hasty


if __name__ == "__main__":
    if sys.argv[1] == "hasty":
        acknowledge_early()
    sys.exit(main.main(sys.argv[2:] + list(short_logs)))
