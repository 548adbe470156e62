"""A cluster node, with limits so low that rare events happen constantly.

If HASTY is "hasty", it runs a mutant: as a follower, it acknowledges entries before writing them.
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

# Checkpoint less often than a single node does: each checkpoint enlarges the recording.
limits.checkpoint_interval_s = 0.1
WRITES_LATER_S = 0.2  # the mutant's write delay; longer than a response takes


def acknowledge_early() -> None:
    """Install the mutant, which acknowledges entries immediately and logs them a little later."""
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
