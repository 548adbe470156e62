"""How a node ends its service when it is taken out of its cluster."""

import asyncio

from regatta.tables.engine import Engine


async def until_released(engine: Engine) -> None:
    """Wait until the cluster is about to remove this node; for ever if it is alone."""
    if engine.peers.reconciler is None:
        await asyncio.Event().wait()
    else:
        await engine.peers.reconciler.serve()


def end_service(engine: Engine) -> None:
    """Tell the cluster that this node no longer serves clients."""
    if engine.peers.reconciler is not None:
        engine.peers.reconciler.end_service()
