"""Starts a new run of the node every hour, as a restart would.

A virtual machine or file system may be rolled back to an old snapshot. Peers detect that because
the snapshot lacks the newest run. Without rotation, only restarts would create new runs.
"""

import asyncio
import logging
import secrets
from contextlib import suppress

from regatta.cluster.peer._frames import BadFrameError
from regatta.cluster.peer.identity import Identity, RefusedError
from regatta.cluster.peer.runs import OwnRuns
from regatta.cluster.peer.state_file import id_bytes
from regatta.cluster.peer.transport import Transport

logger = logging.getLogger("regatta.peer")

run_s_max = 3600.0  # maximum duration of a run


async def renew(own: Identity, runs: OwnRuns, peers: Transport) -> None:
    """Start a new run of node *own* every hour, until cancelled."""
    while True:
        await asyncio.sleep(run_s_max)
        boot_id = secrets.token_bytes(id_bytes)
        number, earlier = runs.next_number, runs.ids
        try:
            await asyncio.to_thread(runs.begin, boot_id)
        except OSError as error:
            logger.warning("cannot record a new run of this node: %s", error.strerror)
            continue
        own.boot_id, own.run, own.earlier_runs = boot_id, number, earlier
        await asyncio.gather(*[announce(peers, node) for node in peers.links])


async def announce(peers: Transport, node: int) -> None:
    """Announce the new run to a peer. An unreachable peer learns it when it reconnects."""
    with suppress(OSError, TimeoutError, RefusedError, BadFrameError):
        caller, _ = await peers.links[node].call(asks=True)
        caller.writer.abort()
