"""A client that talks to a router through a real session, passing the bytes in memory."""

import asyncio
from urllib.parse import unquote

import ngh2

from regatta.base.http2 import Session
from regatta.server.api.rest import Rest
from regatta.server.api.router import Router
from regatta.server.api.service import Service, methods_of
from regatta.server.api.timeouts import TimerWheel
from tests.unit.server.api.services import Names


def router_of(*services: Service) -> Router:
    """Return a router, with REST, over *services*."""
    methods, wheel = methods_of([*services, Names()]), TimerWheel()
    return Router(methods, wheel, Rest(methods, wheel))


class Response:
    """The response received on one stream so far."""

    def __init__(self, peer: "Peer", stream_id: int) -> None:
        self.peer, self.stream_id = peer, stream_id
        self.headers: dict[str, str] = {}
        self.data = bytearray()
        self.reset_code: int | None = None
        self._ended = asyncio.get_running_loop().create_future()

    async def end(self) -> "Response":
        """Wait until the stream is closed."""
        await self._ended
        return self

    @property
    def ended(self) -> bool:
        """Whether the stream is closed."""
        return self._ended.done()

    @property
    def status(self) -> tuple[int, str]:
        """The gRPC status code and message."""
        return int(self.headers["grpc-status"]), unquote(self.headers.get("grpc-message", ""))

    @property
    def messages(self) -> list[bytes]:
        """The complete messages received."""
        found, data = [], memoryview(self.data)
        while len(data) >= 5 and len(data) >= 5 + (size := int.from_bytes(data[1:5], "big")):
            found.append(bytes(data[5 : 5 + size]))
            data = data[5 + size :]
        return found

    def send(self, *messages: bytes, end: bool = False) -> None:
        """Send further messages."""
        data = b"".join(b"\0" + len(message).to_bytes(4, "big") + message for message in messages)
        self.peer.client.send_data(self.stream_id, data, end_stream=end)
        self.peer.pump()

    def read(self) -> None:
        """Acknowledge all received data, which reopens the flow control window."""
        self.peer.client.acknowledge_received_data(self.unread_bytes, self.stream_id)
        self.unread_bytes = 0
        self.peer.pump()

    def reset(self) -> None:
        """Cancel the call."""
        self.peer.client.reset_stream(self.stream_id)
        self.peer.pump()

    unread_bytes = 0


class Peer:
    """One connection. With *window_bytes*, the window only reopens on Response.read()."""

    def __init__(self, router: Router, window_bytes: int | None = None) -> None:
        self.responses: dict[int, Response] = {}
        self.session = Session(None, router.connection("the peer"), self._output_due)
        self.client = ngh2.Connection(
            ngh2.Role.CLIENT,
            ngh2.Configuration(
                auto_window_update=window_bytes is None, peer_max_concurrent_streams=1000
            ),
        )
        self.client.initiate_connection({4: 2**24 if window_bytes is None else window_bytes})
        self.client.set_local_window_size(2**30)
        self.pump()

    def call(self, path: str, *messages: bytes, end: bool = True, headers: tuple = ()) -> Response:
        """Start a gRPC call with *messages*."""
        response = self._request("POST", path, (("content-type", "application/grpc"), *headers))
        response.send(*messages, end=end)
        return response

    def http(
        self, method: str, path: str, body: bytes = b"", headers: tuple = (), *, end: bool = True
    ) -> Response:
        """Send a plain HTTP request."""
        response = self._request(method, path, headers)
        self.client.send_data(response.stream_id, body, end_stream=end)
        self.pump()
        return response

    def _request(self, method: str, path: str, headers: tuple) -> Response:
        pseudo = ((":method", method), (":scheme", "https"), (":authority", "x"), (":path", path))
        encoded = [(name.encode(), value.encode()) for name, value in (*pseudo, *headers)]
        stream_id = self.client.send_request(encoded)
        self.responses[stream_id] = Response(self, stream_id)
        return self.responses[stream_id]

    def pump(self) -> None:
        """Pass bytes both ways until neither side has any."""
        moved = True
        while moved:
            moved = False
            if data := self.client.data_to_send():
                self.session.receive(data)
                moved = True
            while data := self.session.output(1 << 16):
                self.client.receive_data(data)
                moved = True
            for event in self.client.events():
                self._take(event)

    def _output_due(self) -> None:
        asyncio.get_running_loop().call_soon(self.pump)

    def _take(self, event: ngh2.Event) -> None:
        match event:
            case ngh2.ResponseReceived(stream_id, headers) | ngh2.TrailersReceived(
                stream_id, headers
            ):
                pairs = {name.decode(): value.decode() for name, value in headers}
                self.responses[stream_id].headers |= pairs
            case ngh2.DataReceived():
                response = self.responses[event.stream_id]
                response.data += event.data
                response.unread_bytes += len(event.data)
            case ngh2.StreamClosed(stream_id, error_code):
                response = self.responses[stream_id]
                response.reset_code = error_code
                if not response._ended.done():
                    response._ended.set_result(None)

    def close(self) -> None:
        """Drop the connection abruptly."""
        self.session.close()
