"""Obtains a node id for a replica that has no data, or whose node was removed from the cluster."""

import asyncio
import itertools
import random
import socket
import ssl
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress

from regatta.base import limits
from regatta.cluster.members.members_record import Record
from regatta.cluster.peer._frames import BadFrameError, Frames, frame
from regatta.cluster.peer.identity import RefusedError, read_handshake
from regatta.cluster.replica_set.calls import ReplicaSetClient, Responses, in_state, newest
from regatta.cluster.replica_set.responder import ReplicaSetResponder, scaled_down
from regatta.config.replica_set import FOUNDER_ID
from regatta.pb.members_pb2 import Members
from regatta.pb.peer_pb2 import ReplicaSetRequest, ReplicaSetResponse

poll_s = 1.0
id_step = 10  # so that the last digit of an id is the ordinal plus one


async def obtain_id(
    client: ReplicaSetClient,
    responder: ReplicaSetResponder,
    ordinal: int,
    report: Callable[[str], None],
) -> tuple[int, Record]:
    """Wait until this node has been added to the cluster, or may create it.

    Return its id and the members. *report* is called with each reason for waiting.
    """
    while True:
        responses = await client.ask_all()
        responses = {other: result for other, result in responses.items() if other != ordinal}
        having_data = in_state(responses, ReplicaSetResponse.WAITING, ReplicaSetResponse.RUNNING)
        if responder.may_create and not having_data:
            return FOUNDER_ID, Record()
        responder.may_create = False
        if reason := reason_to_wait(client, responses, ordinal):
            report(reason)
        else:
            node = unused_id(newest(responses).members, ordinal)
            address = str(client.replicas.addresses[ordinal])
            request = ReplicaSetRequest(kind=ReplicaSetRequest.JOIN, node_id=node, address=address)
            asked = random.choice(having_members(responses))
            response = await client.ask(asked, request)
            if response.state == ReplicaSetResponse.RUNNING and not response.problem:
                return node, Record(response.members_as_of, response.members)
            report(f"cannot join the cluster yet: {client.problem_at(asked, response)}")
        await asyncio.sleep(poll_s * random.uniform(0.5, 1.0))


def reason_to_wait(client: ReplicaSetClient, responses: Responses, ordinal: int) -> str:
    """Return why this node cannot ask to join, given the other nodes' *responses*, or ""."""
    if blocks := [
        response.replicas for response in responses.values() if 0 < response.replicas <= ordinal
    ]:
        return scaled_down(min(blocks))
    if having_members(responses):
        return ""
    if in_state(responses, ReplicaSetResponse.WAITING, ReplicaSetResponse.RUNNING):
        return "no member of the cluster is running yet"
    first = min(responses)
    problem = f" ({client.problem_at(first, responses[first])})" if responses[first].problem else ""
    return (
        f"no other replica with data responds{problem}: start the cluster's members, or run "
        "`regatta replicas init COUNT` to create a new cluster"
    )


def having_members(responses: Responses) -> list[int]:
    """Return the ordinals of the nodes that know the cluster's members."""
    return [ordinal for ordinal, response in responses.items() if response.members_as_of]


def unused_id(members: Members, ordinal: int) -> int:
    """Return the next id for an ordinal.

    A delayed request of an earlier process has the same id or a used one, so it cannot replace the
    node that this process becomes.
    """
    used = {FOUNDER_ID, *members.removed, *(member.id for member in members.members)}
    return next(node for node in itertools.count(ordinal + 1, id_step) if node not in used)


@asynccontextmanager
async def responding(
    responder: ReplicaSetResponder, sockets: Sequence[socket.socket], tls: ssl.SSLContext | None
) -> AsyncIterator[None]:
    """Respond on the Raft port during the block, and close *sockets* afterwards.

    The node has no identity yet, so it closes the connections of members.
    """

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        frames, found = Frames(0), list[bytes]()
        with suppress(OSError, TimeoutError, BadFrameError, RefusedError):
            async with asyncio.timeout(limits.peer_handshake_s_max):
                while not found and (data := await reader.read(limits.peer_handshake_bytes_max)):
                    found = frames.feed(data)
            if found and (handshake := read_handshake(found[0])).HasField("request"):
                writer.write(frame(0, (await responder.respond(handshake)).SerializeToString()))
        writer.close()

    timeout_s = limits.peer_handshake_s_max if tls else None
    servers = [
        await asyncio.start_server(respond, sock=bound, ssl=tls, ssl_handshake_timeout=timeout_s)
        for bound in sockets
    ]
    try:
        yield
    finally:
        for server in servers:
            server.close()
