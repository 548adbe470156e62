"""Sends requests to the nodes of a replica set, on their Raft ports."""

import asyncio
import socket
import ssl
from collections.abc import Callable, Mapping

from google.protobuf.message import DecodeError

from regatta.base import limits
from regatta.base.printable import printable
from regatta.cluster.peer._frames import BadFrameError, frame
from regatta.cluster.peer.dial import OutboundConnection, connect_timeout_s
from regatta.config.settings import ReplicaSet
from regatta.pb.peer_pb2 import Handshake, ReplicaSetRequest, ReplicaSetResponse

Responses = Mapping[int, ReplicaSetResponse]  # by ordinal


class ReplicaSetClient:
    """Reaches the nodes of a replica set by their ordinals."""

    def __init__(self, replicas: ReplicaSet, tls: Callable[[], ssl.SSLContext] | None) -> None:
        """*tls* returns the context for a connection to a peer."""
        self.replicas = replicas
        self._tls = tls

    async def ask_all(
        self, request: ReplicaSetRequest | None = None, timeout_s: float | None = None
    ) -> Responses:
        """Send a request to all ordinals at once; by default, ask for their states."""
        ordinals = range(len(self.replicas.addresses))
        calls = (
            self.ask(ordinal, request or ReplicaSetRequest(), timeout_s) for ordinal in ordinals
        )
        return dict(enumerate(await asyncio.gather(*calls)))

    async def ask(
        self, ordinal: int, request: ReplicaSetRequest, timeout_s: float | None = None
    ) -> ReplicaSetResponse:
        """Return a node's response. If there is none, the state is UNKNOWN, with the problem."""
        try:
            async with asyncio.timeout(timeout_s):
                response = ReplicaSetResponse.FromString(await self._exchange(ordinal, request))
            response.problem = printable(response.problem)
            return response
        except TimeoutError:
            problem = "connection timed out"
        except socket.gaierror:
            problem = "the host name does not resolve"
        except ConnectionRefusedError:
            problem = "connection refused"
        except (OSError, UnicodeError, BadFrameError, DecodeError) as error:
            problem = str(error)
        return ReplicaSetResponse(problem=problem)

    def problem_at(self, ordinal: int, response: ReplicaSetResponse) -> str:
        """Return the problem of a response, with the address of its node."""
        return f"{self.replicas.addresses[ordinal]}: {response.problem}"

    async def _exchange(self, ordinal: int, request: ReplicaSetRequest) -> bytes:
        handshake = Handshake(cluster_id=self.replicas.cluster_id, request=request)
        handshake.request.cluster_name = self.replicas.cluster_name
        loop = asyncio.get_running_loop()
        async with asyncio.timeout(connect_timeout_s) as timeout:
            writer, connection = await loop.create_connection(
                lambda: OutboundConnection(0, lambda: None),
                *self.replicas.addresses[ordinal],
                ssl=self._tls() if self._tls else None,
            )
            try:
                if request.kind != ReplicaSetRequest.STATUS:
                    timeout.reschedule(loop.time() + connect_timeout_s + limits.member_change_s_max)
                writer.write(frame(0, handshake.SerializeToString()))
                return await connection.response
            finally:
                writer.abort()


def newest(responses: Responses) -> ReplicaSetResponse:
    """Return the response with the newest member list, which is empty if no node has one."""
    return max(responses.values(), key=lambda response: response.members_as_of)


def in_state(responses: Responses, *states: int) -> list[int]:
    """Return the ordinals of the nodes that are in one of *states*."""
    return [ordinal for ordinal, response in responses.items() if response.state in states]
