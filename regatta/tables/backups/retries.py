"""Proposes the commands that accompany a restore, across changes of the Raft leader."""

import asyncio
from contextlib import suppress

from regatta.base import limits
from regatta.base.errors import Reason, Unavailable
from regatta.pb.mvcc_pb2 import Command
from regatta.tables.engine import Engine, Replica

retry_s = 0.05


async def change_with_retries(engine: Engine, replica: Replica, command: Command) -> None:
    """Propose an idempotent command. Raises Unavailable after `restore_timeout_s`."""
    with suppress(TimeoutError):
        async with asyncio.timeout(limits.restore_timeout_s):
            while True:
                with suppress(Unavailable):
                    await engine.change(replica, command)
                    return
                await asyncio.sleep(retry_s)
    group = "catalogue" if replica is engine.tables.catalogue else "table"
    raise Unavailable(
        f"the {group} has no leader: retry once a majority of nodes is up", reason=Reason.NO_LEADER
    )
