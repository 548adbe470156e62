"""Waits for the next changes to a table."""

import asyncio

from regatta.cluster.replica.replica import Replica, Result
from regatta.raft import Entry


async def wait_for_revision(replica: Replica, revision: int) -> None:
    """Wait until *revision* of a table is applied. There is no timeout; cancel it to stop waiting.

    Also returns if the replica stops or the table is deleted.
    """
    if replica.done >= revision or replica.failure:
        return
    applied = asyncio.get_running_loop().create_future()

    def check(entries: list[Entry], _: list[Result]) -> None:
        last = entries[-1].index if entries else replica.done
        if (last >= revision or replica.failure) and not applied.done():
            applied.set_result(None)

    replica.listeners.append(check)
    try:
        await applied
    finally:
        replica.listeners.remove(check)
