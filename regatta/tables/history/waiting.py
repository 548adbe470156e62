"""Calls that wait for the next changes of a table."""

import asyncio

from regatta.cluster.replica.replica import Replica, Result
from regatta.raft import Entry


async def wait_for_revision(replica: Replica, revision: int) -> None:
    """Return once *revision* of a table is applied; cancel it to give up.

    It also returns once the replica has stopped, or the table was deleted.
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
