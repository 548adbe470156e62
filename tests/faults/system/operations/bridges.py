"""A partition that leaves each node in touch with a majority."""

from tests.faults.system.operations.faults import block
from tests.faults.system.operations.registry import DURATION, YES_OR_NO, Actor, operation


@operation(Actor.FAULT, s=DURATION, reset=YES_OR_NO)
async def bridge(place, s, reset):
    """Cut a node off from the next one. The others reach both."""
    route = tuple(place.cluster.node(place.node + one).host.name for one in (0, 1))
    await block(place.world, [route, route[::-1]], s, resets=reset)
