"""Forwards the calls that a reader process cannot serve to the node, over a Unix socket.

Calls use one HTTP/2 connection to the node for each client connection, whatever its protocol, and
are forwarded in chunks as they arrive. The node validates them, enforces deadlines and chooses the
compression of responses.
"""

import logging
from collections import deque
from collections.abc import Collection
from pathlib import Path
from typing import Protocol
from urllib.parse import unquote

from regatta.base import limits
from regatta.base.errors import Internal, Reason, RegattaError, ResourceExhausted, Unavailable
from regatta.base.http2 import Call, memory_state
from regatta.base.http2._client import ClientRequest
from regatta.server.api.fair_queue import FairQueue
from regatta.server.api.responses import server_stopping, text_of, unknown_method
from regatta.server.net.client_identity import Peer
from regatta.server.net.half_close import HalfClose, half_closed
from regatta.server.net.refusals import refuse
from regatta.server.workers.relay import Relay

Pairs = list[tuple[bytes, bytes]]

log = logging.getLogger("server.worker")

WATCH = b"/regatta.v1.Watch/Watch"

# Hop-by-hop headers of requests, which are not forwarded.
HOP_BY_HOP = frozenset(
    b"connection content-length date expect host keep-alive proxy-connection server te".split()
) | {b"transfer-encoding", b"upgrade"}
STATUS = frozenset((b":status", b"content-type", b"grpc-status", b"grpc-message")) | {
    *(b"grpc-encoding", b"grpc-accept-encoding")
}
no_node = "the node is not responding: a write may still take effect"
too_many = "too many calls are being forwarded to the node: retry, or use fewer connections"


class ForwardedCall(Protocol):
    """A call that is being forwarded."""

    def step(self) -> None:
        """Forward as much as both connections allow."""

    def stop(self) -> None:
        """Reject the call, since the process is stopping."""


class CallForwarder:
    """Forwards calls from a reader process to its node."""

    def __init__(self, socket_path: Path, methods: Collection[bytes] | None) -> None:
        """*socket_path* is the node's socket, *methods* are its gRPC paths; None for any."""
        self.socket_path = socket_path
        self.methods = methods
        # has_space limits the calls; incomplete requests must not delay complete ones.
        self.scheduler = FairQueue(busy_calls_max=limits.relayed_calls_max)
        self.count = 0  # calls that are being forwarded
        self.connections: set[ForwardedConnection] = set()
        self.is_stopped = False

    def connection(self, peer: Peer) -> "ForwardedConnection":
        """Return the handler for the calls of one connection of *peer*."""
        return ForwardedConnection(self, peer)

    def refuse(self, call: Call, error: RegattaError) -> None:
        """End a call with an error."""
        refuse(call, error)

    def has_space(self, count: int) -> bool:
        """Return whether a client with *count* forwarded calls may have another.

        A client may have at most as many as are left for all others, so that clients with few calls
        are always admitted.
        """
        return not self.is_stopped and count < limits.relayed_calls_max - self.count

    async def close(self) -> None:
        """End all calls in flight, and reject new ones."""
        self.is_stopped = True
        for connection in list(self.connections):
            connection.stop()


class ForwardedConnection:
    """Forwards the calls of one client connection; the session calls it for each."""

    def __init__(self, forwarder: CallForwarder, peer: Peer) -> None:
        self.forwarder = forwarder
        self._peer = peer
        self.scheduler = forwarder.scheduler
        self._relay: Relay | None = None
        self._calls: set[ForwardedCall] = set()
        self._held_back: deque[ForwardedCall] = deque()
        self.half_close = HalfClose()
        forwarder.connections.add(self)

    def __call__(self, call: Call) -> None:
        """Forward *call*, or reject it."""
        forwarder = self.forwarder
        if call.is_grpc and forwarder.methods is not None and call.path not in forwarder.methods:
            forwarder.refuse(call, unknown_method(call.path, forwarder.methods))
        elif not forwarder.has_space(len(self._calls)):
            forwarder.refuse(call, ResourceExhausted(too_many, reason=Reason.OVERLOADED))
        else:
            forwarder.count += 1
            if call.path == WATCH:
                self.set_endless(call)
            forwarded = ForwardedGrpc(self, call) if call.is_grpc else ForwardedHttp(self, call)
            self._calls.add(forwarded)
            forwarded.step()
            # The node ends other open-ended calls itself, but hands watches over to native code.
            if call.path == WATCH and forwarded in self._calls:
                self.half_close.add(forwarded.abandon)

    @property
    def relay(self) -> Relay:
        """The connection to the node, opened when first needed and again after it was closed."""
        if self._relay is None or not self._relay.usable:
            self._relay = Relay(self.forwarder.socket_path, self._peer)
            if self.half_close.has_begun:
                self._relay.report_half_close()
        return self._relay

    def set_endless(self, call: Call) -> None:
        """Mark a stream as long-lived, so that the client's other calls pass it if it is unread."""
        call.set_endless()
        fitting = memory_state()["max"] // 8
        self.relay.client.widen_window(min(limits.connection_unread_streams_bytes_max, fitting))

    def ended(self, forwarded: ForwardedCall) -> None:
        """Remove a call that has ended."""
        if forwarded in self._calls:
            self._calls.discard(forwarded)
            self.forwarder.count -= 1

    def hold_back(self, forwarded: ForwardedCall) -> None:
        """Delay a call until fewer bytes of this client are queued for the node."""
        if forwarded not in self._held_back:
            self._held_back.append(forwarded)

    def admit(self) -> None:
        """Resume delayed calls until the queue is full."""
        while self._held_back and not self.is_full():
            self._held_back.popleft().step()

    def is_full(self) -> bool:
        """Return whether the client's queue for the node is full."""
        relay = self._relay
        return relay is not None and relay.client.pending_bytes >= limits.relayed_bytes_max

    def stop(self) -> None:
        """End all calls, since the process is stopping."""
        for forwarded in list(self._calls):
            forwarded.stop()
        self.on_disconnect()

    def on_half_close(self) -> None:
        """End the calls that wait for others, since the client has closed its side."""
        if self._relay is not None:
            self._relay.report_half_close()
        self.half_close.begin()

    def on_disconnect(self) -> None:
        """Drop all calls, since the client's connection is closed."""
        self.forwarder.connections.discard(self)
        self._held_back.clear()
        if self._relay is not None:
            self._relay.close()


class ForwardedStream:
    """A call of a client and the request to the node that forwards it."""

    def __init__(self, connection: ForwardedConnection, call: Call) -> None:
        self._connection = connection
        self.call = call
        self._sent_all = False
        pairs = request_headers(call.method, call.path, call.authority, call.headers)
        if call.is_grpc:
            pairs.append((b"te", b"trailers"))
        self.upstream = connection.relay.client.ask(pairs, self.step)
        call.listener = self.step

    def step(self) -> None:
        """Forward as much as both connections allow; called whenever either of them has changed."""
        if self.call.cancelled:
            self.end()
            return
        if not self._sent_all and self.upstream.pending_bytes == 0:
            self._send()
        self._respond()
        self._connection.admit()

    def stop(self) -> None:
        """Reject the call, since the process is stopping."""
        self.refuse(server_stopping())
        self.end()

    def abandon(self) -> None:
        """End the call, since the client has closed its side."""
        self.refuse(half_closed())
        self.end()

    def end(self) -> None:
        """Remove the call, which is complete or cancelled."""
        self.call.listener = None
        self.upstream.drop()
        self._connection.half_close.discard(self.abandon)
        self._connection.ended(self)
        self._connection.admit()

    def take_request(self) -> bytes:
        """Take the received part of the request."""
        raise NotImplementedError

    def send_data(self, data: bytes) -> None:
        """Send a part of the response to the client."""
        raise NotImplementedError

    def finish(self) -> None:
        """End the response to the client."""
        raise NotImplementedError

    def refuse(self, error: RegattaError) -> None:
        """Respond with an error, unless the response has begun."""
        self._connection.forwarder.refuse(self.call, error)

    def _send(self) -> None:
        if self._connection.is_full():
            self._connection.hold_back(self)
            return
        data = self.take_request()
        if data:
            self.upstream.send(data)
        if self.call.ended:
            self._sent_all = True
            self.upstream.end()

    def _respond(self) -> None:
        call, upstream = self.call, self.upstream
        data = upstream.take()
        if data:
            self.send_data(data)
        if upstream.ended:
            # As in the node, no response is completed while the client's send buffer is full.
            if not call.buffer_full:
                self.finish()
                self.end()
        elif upstream.failed:
            self.refuse(Unavailable(no_node, reason=Reason.CONNECTION_LOST))
            self.end()
        elif call.writable:
            upstream.allow()


class ForwardedGrpc(ForwardedStream):
    """A gRPC call, whose messages are forwarded unchanged, with prefixes and compression."""

    def take_request(self) -> bytes:
        """Take the complete messages."""
        return self.call.take_messages()

    def send_data(self, data: bytes) -> None:
        """Send a part of the response to the client."""
        encoded = any(name == b"grpc-encoding" for name, _ in self.upstream.headers or ())
        self.call.send_data(data, encoded=encoded)

    def finish(self) -> None:
        """End the response with the status and trailers of the node."""
        trailers = self.upstream.trailers or self.upstream.headers or []
        trailers_by_name = dict(trailers)
        code = trailers_by_name.get(b"grpc-status", b"")
        if not code.isdigit():
            status = text_of(trailers_by_name.get(b":status", b""))
            self.refuse(Internal(f"the node returned {status}"))
            return
        own = [pair for pair in trailers if pair[0] not in STATUS]
        text = unquote(text_of(trailers_by_name.get(b"grpc-message", b"")), errors="replace")
        self.call.finish(int(code), text, own)


class ForwardedHttp(ForwardedStream):
    """A plain HTTP request."""

    def __init__(self, connection: ForwardedConnection, call: Call) -> None:
        super().__init__(connection, call)
        self._begun = False

    def take_request(self) -> bytes:
        """Take the body, once it is complete."""
        return self.call.take_body() if self.call.ended else b""

    def send_data(self, data: bytes) -> None:
        """Send a part of the response to the client."""
        self._begin()
        self.call.send_data(data, encoded=False)

    def finish(self) -> None:
        """End the response to the client."""
        self._begin()
        self.call.end_response()

    def refuse(self, error: RegattaError) -> None:
        """Respond with an error; a response that has begun is cut off, which the client notices."""
        if self._begun:
            self.call.end_response(complete=False)
        else:
            super().refuse(error)

    def _begin(self) -> None:
        if not self._begun:
            self._begun = True
            self.call.send_head(*response_head(self.upstream))


def request_headers(method: bytes, path: bytes, host: bytes, headers: Pairs) -> Pairs:
    """Return the headers of a request to the node."""
    first = [(b":method", method), (b":scheme", b"http"), (b":path", path)]
    first.append((b":authority", host or b"localhost"))  # HTTP/1.0 requests may have none
    return first + [pair for pair in headers if pair[0] not in HOP_BY_HOP]


def response_head(upstream: ClientRequest) -> tuple[int, Pairs]:
    """Return the status of a plain HTTP response from the node, and its other headers.

    The session adds a Date of its own.
    """
    headers = upstream.headers or []
    status = dict(headers).get(b":status", b"500")
    return int(status), [pair for pair in headers if pair[0] not in (b":status", b"date")]
