# cython: annotation_typing=False, boundscheck=True, wraparound=True
"""Sends and receives the messages of all groups between the nodes of a cluster."""

import asyncio
import logging
import secrets
import socket
import ssl
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TypeAlias, cast

from regatta.base import limits
from regatta.base.paced_log import PacedLog
from regatta.base.printable import printable
from regatta.cluster.peer._frames import BadFrameError, Frames, frame, split
from regatta.cluster.peer.dial import set_silence_timeout
from regatta.cluster.peer.identity import Identity, RefusedError, read_handshake
from regatta.cluster.peer.known import KnownPeers
from regatta.cluster.peer.link import Link, MessageReceiver
from regatta.cluster.peer.requests import PeerRequests
from regatta.pb.peer_pb2 import HAS_FORGOTTEN, NO_MEMBER, Handshake, ReplicaSetResponse
from regatta.raft import MalformedMessage, Message, MessageType, decode_message

logger = logging.getLogger("regatta.peer")

TRANSFER_LEADER, READ_INDEX = int(MessageType.TRANSFER_LEADER), int(MessageType.READ_INDEX)
refusals_logged = 10, 60.0  # rate limit (lines, seconds), since anyone can trigger a rejection
# Maps each member id to one or more (host, port) addresses, which are tried in turn.
Addresses: TypeAlias = Mapping[int, Sequence[tuple[str, int]]]
# A factory for the client-side TLS context, and the server-side TLS context.
PeerTls: TypeAlias = tuple[Callable[[], ssl.SSLContext], ssl.SSLContext]
ReplicaSetHandler: TypeAlias = Callable[[Handshake], Awaitable[ReplicaSetResponse]]


async def refuse_replica_set(_: Handshake) -> ReplicaSetResponse:
    """Respond as a node whose members only an operator changes."""
    return ReplicaSetResponse(problem="the node was started without --raft.address-pattern")


class Transport:
    """Exchanges messages with the other members. Create it while the event loop runs.

    Each node connects to every other one, and sends only on the connections that it opened.
    """

    def __init__(
        self,
        own: Identity,
        addresses: Addresses,
        known: KnownPeers,
        replicas: MessageReceiver,
        tls: PeerTls | None = None,
        queue_bytes_max: int = limits.peer_queue_bytes_max,
    ) -> None:
        """Connect to the other members at *addresses*, and accept connections from *known* peers.

        At most *queue_bytes_max* are queued for one member.
        """
        self.own, self._node = own, own.node_id
        self.received_count = 0  # messages
        self.dropped_count = 0  # invalid messages
        self.respond_to_replica_set: ReplicaSetHandler = refuse_replica_set
        self._replicas = replicas
        self._tls = tls
        self._known = known
        self._servers: list[asyncio.Server] = []
        self._is_closed = False
        self._is_corked = False
        self._has_output = False  # messages that are queued in the links
        self._inbound: dict[int, InboundConnection] = {}  # the newest connection of each peer
        self.refusals = PacedLog(logger, *refusals_logged)
        self._queue_bytes_max = queue_bytes_max
        # The newest request connection of each peer.
        self._inbound_requests: dict[int, InboundConnection] = {}
        self._requests: dict[int, PeerRequests] = {}
        self._members_query: asyncio.Task[None] | None = None  # fetches a newer member list
        self._warned_index = -1  # own member list's index at the last warning about a newer list
        self._closing: set[asyncio.Task[None]] = set()  # tasks closing links to former members
        self.links: dict[int, Link] = {}
        self.closed_links: list[Link] = []  # links to former members, kept for their counters
        self.set_addresses(addresses)

    def set_addresses(self, addresses: Addresses) -> None:
        """Connect to these members from now on, and to no others."""
        for node in self.links.keys() - addresses.keys():
            self._remove_link(node)
        for node, places in addresses.items():
            if node in self.links:
                self.links[node].set_addresses(list(places))
                continue
            link = Link(
                *(self.own, node, list(places), self.accept, self._replicas),
                *(self._tls[0] if self._tls else None, self._queue_bytes_max),
            )
            # Copy the dict, because the metrics thread may be iterating over it.
            self.links = {**self.links, node: link}
            self._requests[node] = PeerRequests(link)

    def _remove_link(self, node: int) -> None:
        """Close a former member's connections. It learns the reason when it reconnects."""
        link = self.links[node]
        link.pump()
        self.closed_links.append(link)
        self.links = {other: kept for other, kept in self.links.items() if other != node}
        self._requests.pop(node).close()
        for connections in (self._inbound, self._inbound_requests):
            if node in connections:
                connections[node].end()
        ending = asyncio.ensure_future(link.close())
        self._closing.add(ending)
        ending.add_done_callback(self._closing.discard)

    @property
    def request_connection_count(self) -> int:
        """Number of members with a request connection to this node."""
        return len(self._inbound_requests)

    async def listen(self, sockets: Sequence[socket.socket]) -> None:
        """Accept peer connections on the bound *sockets*."""
        loop = asyncio.get_running_loop()
        for bound in sockets:
            server = await loop.create_server(
                lambda: InboundConnection(self),
                sock=bound,
                ssl=self._tls[1] if self._tls else None,
                ssl_handshake_timeout=limits.peer_handshake_s_max if self._tls else None,
            )
            self._servers.append(server)

    async def close(self) -> None:
        """Close all connections."""
        self._is_closed = True
        for server in self._servers:
            server.close()
        for connection in [*self._inbound.values(), *self._inbound_requests.values()]:
            connection.end()
        for requests in self._requests.values():
            requests.close()
        if self._members_query is not None:
            self._members_query.cancel()
        await asyncio.gather(*[link.close() for link in self.links.values()], *self._closing)

    def send(self, group: int, message: Message) -> None:
        """Send a message of *group* at the end of this loop iteration. It may be lost."""
        link = self.links.get(message.to)
        if link is not None:
            link.send(group, message)
            if not (self._has_output or self._is_corked):
                asyncio.get_running_loop().call_soon(self._pump)
            self._has_output = True

    def cork(self, is_corked: bool) -> None:
        """Begin to collect messages, or send them now, which saves an iteration of the loop."""
        self._is_corked = is_corked
        if self._has_output and not is_corked:
            self._pump()

    def _pump(self) -> None:
        self._has_output = False
        for link in self.links.values():
            link.pump()

    async def ask(self, node: int, request: bytes) -> bytes:
        """Send a request to another member and return the response.

        Raises OSError or TimeoutError.
        """
        if node not in self._requests:
            raise ConnectionError(f"node {node} is not a peer")
        return await self._requests[node].ask(request, limits.transfer_response_s_max)

    async def respond(self, request: bytes) -> bytes:
        """Return the response to another member's request."""
        return await self._replicas.respond(request)

    def check(self, handshake: Handshake) -> None:
        """Raise RefusedError if a peer must be rejected."""
        try:
            self._known.check(self.own, handshake)
        except RefusedError as error:
            if error.kind == HAS_FORGOTTEN:
                self._note_waiting(handshake)
            if error.kind == NO_MEMBER and handshake.members_as_of > self.own.members_as_of:
                self._known.newer_caller = (
                    f"node {handshake.node_id} at {printable(handshake.address)}"
                )
                if self._members_query is None or self._members_query.done():
                    self._members_query = asyncio.create_task(
                        self._fetch_members(handshake.members_as_of)
                    )
            raise
        inbound = self._inbound.get(handshake.node_id)
        if (
            handshake.asks_permission
            and inbound is not None
            and inbound.boot_id != handshake.boot_id
        ):
            raise RefusedError(
                f"another process is running as node {handshake.node_id}: stop one of the two"
            )
        if handshake.asks_permission:
            self._note_waiting(handshake)

    def _note_waiting(self, handshake: Handshake) -> None:
        """Report the version of a member that has not joined, until the members are recorded.

        The first record needs the version of every member, and without it a member that has lost
        its directories could never be replaced.
        """
        if self._known.has_begun or handshake.node_id in self._inbound:
            return
        announced = Handshake()
        announced.CopyFrom(handshake)
        announced.directory_id = self._known.directories[handshake.node_id]
        self._replicas.on_handshake(announced)

    async def _fetch_members(self, index: int) -> None:
        """Ask all peers for their member lists, because some node has a list as of *index*."""
        await asyncio.gather(*map(self._fetch_members_from, self.links.values()))
        own_index = self.own.members_as_of
        if own_index < index and self.links and own_index != self._warned_index:
            self._warned_index = own_index
            logger.warning(
                "%s has a newer member list than any member that this node can reach: if this "
                "persists, add it to --raft.initial-members and restart this node",
                self._known.newer_caller,
            )

    async def _fetch_members_from(self, link: Link) -> None:
        with suppress(OSError, TimeoutError, RefusedError, BadFrameError):
            caller, _ = await link.call(replace(self.own, asks_permission=True))
            caller.writer.abort()

    async def accept(self, handshake: Handshake) -> None:
        """Check a peer, and store its run and directory id.

        Raises RefusedError if the peer must be rejected.
        """
        self.check(handshake)
        if handshake.asks_permission:
            raise RefusedError(f"node {handshake.node_id} has not joined the cluster yet")
        try:
            await self._known.runs.persist(handshake)
            await self._known.persist(handshake.node_id, handshake.directory_id)
        except OSError as error:
            raise RefusedError(
                f"node {self.own.node_id} cannot store the peer's identity: {error.strerror}"
            ) from None
        self._replicas.on_handshake(handshake)

    def handshake(
        self, caller: Handshake, epoch: int, refusal: RefusedError | None = None
    ) -> bytes:
        """Return this node's response to the handshake *caller*."""
        members = None if refusal else self._known.newer_members(self.own, caller)
        has_begun = self._known.has_begun
        return self.own.handshake(
            caller.node_id, epoch, refusal, has_begun=has_begun, members=members
        )

    def add_inbound(self, connection: "InboundConnection", node: int) -> None:
        """Use this connection from *node*, and close its previous one."""
        if self._is_closed:  # during the handshake; the peer must connect to the next transport
            connection.end()
            return
        connections = self._inbound_requests if connection.asks else self._inbound
        before = connections.get(node)
        connections[node] = connection
        if before is not None:
            before.end()

    def set_announced_address(self, node: int, address: str) -> None:
        """Connect to a member at the address that it announces."""
        if node in self.links and self.links[node].set_announced_address(address):
            self._requests[node].close()

    def remove_inbound(self, connection: "InboundConnection", node: int) -> None:
        """Forget a closed connection."""
        connections = self._inbound_requests if connection.asks else self._inbound
        if connections.get(node) is connection:
            del connections[node]

    def receive(self, node: int, frames: list[bytes]) -> None:
        """Deliver the messages in *frames* from *node*."""
        messages: list[tuple[int, Message]] = []
        try:
            for content in frames:
                self._decode(node, content, messages)
        finally:  # the frames before an invalid one count
            if messages:
                self.received_count += len(messages)
                self._replicas.on_messages(messages)

    def _decode(self, node: int, content: bytes, messages: list[tuple[int, Message]]) -> None:
        """Add the valid messages in a frame from *node* to *messages*."""
        for group, data in split(content):
            try:
                message = decode_message(data)
            except MalformedMessage:
                self.dropped_count += 1
                continue
            # Any member may forward a leadership transfer request.
            is_theirs = message.sender == node or message.type == TRANSFER_LEADER
            if not is_theirs or message.to != self._node:
                # A former leader may forward other nodes' read requests. That is not an error:
                # those nodes soon ask the new leader.
                self.dropped_count += message.type != READ_INDEX
                continue
            messages.append((group, message))


class InboundConnection(asyncio.Protocol):
    """The accepting side of a connection: receives a handshake, then messages or requests."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._epoch = secrets.randbits(63) + 1
        self._frames = Frames(self._epoch)
        self._writer: asyncio.Transport | None = None
        self._node = 0  # the peer's id, once its handshake is accepted
        self.boot_id = b""  # the peer's run id
        self.asks = False  # whether the connection is for requests, not messages
        self._peer_epoch = 0
        self._responding: asyncio.Task[None] | None = None
        self._deadline: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Start the handshake timeout."""
        self._writer = cast("asyncio.Transport", transport)  # uvloop has its own
        set_silence_timeout(self._writer)
        loop = asyncio.get_running_loop()
        self._deadline = loop.call_later(limits.peer_handshake_s_max, self.end)

    def data_received(self, data: bytes) -> None:
        """Handle received frames. Invalid data closes the connection."""
        try:
            frames = self._frames.feed(data)
            if self._node and not self.asks:
                self._transport.receive(self._node, frames)
                return
            for content in frames:
                if self._responding is not None and not self._responding.done():
                    raise BadFrameError("the peer sent a frame before the previous response")
                if self._node:
                    self._responding = asyncio.create_task(self._respond_to_request(content))
                else:
                    self._responding = asyncio.create_task(self._respond(read_handshake(content)))
        except (BadFrameError, RefusedError) as error:
            self._refuse(str(error))

    async def _respond(self, handshake: Handshake) -> None:
        """Respond to a handshake with this node's handshake or a rejection."""
        transport = self._transport
        if handshake.HasField("request"):
            await self._respond_to_replica_set(handshake)
            return
        try:
            if handshake.asks_permission:
                transport.check(handshake)
            else:
                await transport.accept(handshake)
        except RefusedError as error:
            if self._writer is not None and not handshake.refusal:
                self._writer.write(frame(0, transport.handshake(handshake, 0, error)))
            self._refuse(str(error))
            return
        if self._writer is None:
            return  # the peer has disconnected
        self._writer.write(frame(0, transport.handshake(handshake, self._epoch)))
        if handshake.asks_permission:
            self.end()
            return
        if self._deadline is not None:
            self._deadline.cancel()
        self._node, self.asks, self._peer_epoch = handshake.node_id, handshake.asks, handshake.epoch
        self.boot_id = handshake.boot_id
        transport.add_inbound(self, self._node)
        transport.set_announced_address(self._node, handshake.address)

    async def _respond_to_replica_set(self, handshake: Handshake) -> None:
        if self._deadline is not None:
            self._deadline.cancel()  # the handler has its own timeout
        try:
            response = await self._transport.respond_to_replica_set(handshake)
            if self._writer is not None:
                self._writer.write(frame(0, response.SerializeToString()))
        finally:
            self.end()

    async def _respond_to_request(self, request: bytes) -> None:
        try:
            response = await self._transport.respond(request)
        except Exception:
            logger.exception("cannot handle a request from node %d", self._node)
            self.end()
            return
        if self._writer is not None:
            self._writer.write(frame(self._peer_epoch, response))

    def _refuse(self, reason: str) -> None:
        if self._writer is not None:
            host, *_ = self._writer.get_extra_info("peername") or ("an unknown host",)
            self._transport.refusals.warning("rejected a connection from %s: %s", host, reason)
        self.end()

    def end(self) -> None:
        """Close the connection."""
        if self._writer is not None:
            self._writer.close()

    def connection_lost(self, exc: Exception | None) -> None:
        """Remove the connection from the transport."""
        self._writer = None
        if self._deadline is not None:
            self._deadline.cancel()
        if self.asks and self._responding is not None:
            self._responding.cancel()  # the peer has disconnected
        self._transport.dropped_count += self._frames.dropped_count
        self._transport.remove_inbound(self, self._node)
