"""Ends a node's service when it is removed from its cluster."""

import asyncio

from regatta.tables.engine import Engine


async def until_released(engine: Engine) -> None:
    """Wait until the cluster is about to remove this node; a standalone node waits forever."""
    if engine.peers.reconciler is None:
        await asyncio.Event().wait()
    else:
        await engine.peers.reconciler.serve()


def end_service(engine: Engine) -> None:
    """Notify the cluster that this node no longer serves clients."""
    if engine.peers.reconciler is not None:
        engine.peers.reconciler.end_service()
