"""Creates the cluster of a replica set, and removes members before their processes stop."""

import asyncio
from collections.abc import Callable

from regatta.base import clock
from regatta.base.printable import listed
from regatta.cluster.replica_set.calls import ReplicaSetClient, Responses, in_state, newest
from regatta.cluster.replica_set.responder import members_from
from regatta.pb.peer_pb2 import ReplicaSetRequest, ReplicaSetResponse

poll_s = 0.5
absent_s = 10.0  # without a response from a member, until the cluster counts as not running
HAVING_DATA: tuple[int, ...] = ReplicaSetResponse.WAITING, ReplicaSetResponse.RUNNING


async def create_cluster(
    client: ReplicaSetClient, count: int, report: Callable[[str], None]
) -> bool:
    """Create a cluster at ordinal 0 once the first *count* nodes are known to have no data.

    Return False if a cluster exists already. The same processes must respond twice in a row, which
    proves that all were empty at one moment. *report* is called with each reason for waiting.
    """
    earlier: list[bytes] = []
    has_asked = False
    while True:
        responses = await client.ask_all()
        if in_state(responses, *HAVING_DATA):
            return has_asked
        processes = [responses[ordinal].process_id for ordinal in range(count)]
        if not all(processes):
            silent = processes.index(b"")
            report(
                f"cannot check for data at {client.problem_at(silent, responses[silent])}. Start "
                "that replica; if it is unused, delete its volume and repeat the installation"
            )
        elif processes == earlier:
            init = ReplicaSetRequest(kind=ReplicaSetRequest.INIT, process_id=processes[0])
            await client.ask(0, init)
            has_asked = True
        earlier = processes
        await asyncio.sleep(poll_s)


async def scale(
    client: ReplicaSetClient, count: int, report: Callable[[str], None], *, if_running: bool = False
) -> bool:
    """Remove the members from ordinal *count* on, and let the lower ordinals join.

    Return once no table has those members. With *if_running*, return False instead of waiting if no
    member responds. *report* is called with each reason for waiting.
    """
    request = ReplicaSetRequest(kind=ReplicaSetRequest.SCALE, replicas=count)
    responses = await client.ask_all()
    begun_s, was_done, has_seen_member = clock.monotonic(), False, False
    while True:
        excess = members_from(newest(responses).members, client.replicas, count)
        running = in_state(responses, ReplicaSetResponse.EMPTY, *HAVING_DATA)
        request.blocks_joins |= bool(excess) or max(running, default=0) >= count
        responses = await client.ask_all(request)
        reason = unfinished(client, responses, count)
        if was_done and not reason:  # twice, since a node may have been joining
            return True
        was_done = not reason
        has_seen_member |= bool(newest(responses).members_as_of)
        if if_running and not has_seen_member and clock.monotonic() - begun_s > absent_s:
            return False
        if reason:
            report(reason)
        await asyncio.sleep(poll_s)


def unfinished(client: ReplicaSetClient, responses: Responses, count: int) -> str:
    """Return why the cluster may still have members from ordinal *count* on, or ""."""
    latest = newest(responses)
    if not latest.members_as_of:
        problem = f" ({client.problem_at(0, responses[0])})" if responses[0].problem else ""
        if all(responses[number].state == ReplicaSetResponse.EMPTY for number in range(count)):
            problem = ", and the remaining replicas have no data"
        return f"no member of the cluster responds{problem}"
    excess = [member.id for member in members_from(latest.members, client.replicas, count)]
    if not excess:
        return ""
    for ordinal in in_state(responses, ReplicaSetResponse.RUNNING):
        if responses[ordinal].problem:
            return f"cannot remove members: {client.problem_at(ordinal, responses[ordinal])}"
    return f"still leaving the tables: node {listed(excess)}"
