"""Switches the byte quotas of earlier versions over to the logical size."""

import asyncio
import logging

from regatta.base import limits
from regatta.base.errors import RegattaError
from regatta.base.threads import in_background
from regatta.pb.members_pb2 import STAGING_PURPOSES
from regatta.pb.mvcc_pb2 import Command
from regatta.tables.engine.engine import Engine

log = logging.getLogger("regatta.engine")

poll_s = 1.0
# It names no limits, so it cannot revert a concurrent change of them.
SWITCH = Command(type=Command.DUMMY, meta={"has_logical_quota": True})


async def switch_quotas(engine: Engine) -> None:
    """Wait until all members support logical sizes, and return once all tables use them."""
    await engine.peers.wait_for(STAGING_PURPOSES, poll_s)
    # A member that has not yet noticed the upgrade may set a quota during the first pass.
    for pause_s in 0, limits.quota_recheck_s:
        await asyncio.sleep(pause_s)
        while not await switch_led_tables(engine):
            await asyncio.sleep(poll_s)


async def switch_led_tables(engine: Engine) -> bool:
    """Switch the tables that this node leads. Return True if no table needed that."""
    try:
        names = await in_background(unswitched, engine)
        for name in names:
            replica = engine.tables.intact.get(name)
            if replica is not None and replica.leads:
                await engine.change(replica, SWITCH)
    except RegattaError as error:
        log.debug("cannot switch the quotas to logical sizes: %s", error)
        return False
    return not names


def unswitched(engine: Engine) -> list[bytes]:
    """Return the tables whose quota limits their stored size. It is slow with many tables."""
    with engine.snapshot() as snapshot:
        tables = snapshot.groups()
    return [
        table.name
        for table in tables
        if table.meta.has_stored_size_quota and not table.closed_index
    ]
