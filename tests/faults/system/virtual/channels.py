"""Replaces the channels of gRPC's library, whose threads, timers and sockets are real.

These channels speak HTTP/2 over the running event loop's connections, and report failures with the
library's codes and texts.
"""

import asyncio
import base64
from collections import deque
from collections.abc import AsyncIterator, Callable
from concurrent.futures import Future
from functools import cache, partialmethod
from typing import Any, Self
from urllib.parse import unquote

import grpc
import ngh2
from grpc import StatusCode

from testing.h2peer import frame, request_headers
from tests.faults.system.virtual import threads

CODES = {code.value[0]: code for code in StatusCode}
CONNECT_TIMEOUT_S, UPLOAD_PAUSE_S = 3.0, 0.0005


class Connection(asyncio.Protocol):
    """The client's side of an HTTP/2 connection."""

    def __init__(self) -> None:
        self.session = ngh2.Connection(ngh2.Role.CLIENT, ngh2.Configuration())
        self.calls: dict[int, Call] = {}
        self.is_usable = True
        self.is_ready = asyncio.Event()

    def connection_made(self, transport: Any) -> None:
        self.transport = transport
        self.session.initiate_connection({})
        self.flush()

    def flush(self) -> None:
        while not self.transport.is_closing() and (data := self.session.data_to_send()):
            self.transport.write(data)

    def data_received(self, data: bytes) -> None:
        try:
            self.session.receive_data(data)
        except ngh2.ConnectionStateError:  # it has ended after a GOAWAY
            self.transport.close()
            return
        self.is_ready.set()
        self.flush()
        for event in self.session.events():
            if isinstance(event, ngh2.GoAwayReceived):
                self.is_usable = False
                for stream in [call for call in self.calls if call > event.last_stream_id]:
                    text = "Stream removed (GOAWAY received; Error code: 0; Debug Text: )"
                    self.calls.pop(stream).end(StatusCode.UNAVAILABLE, text)
            elif isinstance(event, ngh2.ConnectionClosed):
                self.is_usable = False
                self.transport.close()
            elif call := self.calls.get(getattr(event, "stream_id", 0)):
                call.handle(event)

    def connection_lost(self, exc: Exception | None) -> None:
        self.is_usable = False
        self.is_ready.set()
        while self.calls:
            self.calls.popitem()[1].end(StatusCode.UNAVAILABLE, "Socket closed")


class Call:
    """A call of any of the four kinds."""

    def __init__(
        self, channel: "Channel", headers: list, requests: Any, decode: Any, timeout_s: Any
    ) -> None:
        self._channel, self._decode = channel, decode or bytes
        self._messages: deque[bytes] = deque()
        self._received = b""
        self._changed = asyncio.Event()
        self._status: tuple | None = None
        self._is_cancelled = False
        self._connection: Connection | None = None
        self._stream = 0
        self._sending = channel.loop.create_task(self._send(headers, requests))
        self._timer = channel.loop.call_later(
            1e6 if timeout_s is None else timeout_s,
            self.end,
            StatusCode.DEADLINE_EXCEEDED,
            "Deadline Exceeded",
        )
        channel.calls[self] = None

    async def _send(self, headers: list, requests: bytes | AsyncIterator[bytes]) -> None:
        try:
            connection = self._connection = await self._channel.connection()
        except OSError as error:
            text = (
                f"failed to connect to all addresses; last error: {error.strerror or 'timed out'}"
            )
            self.end(StatusCode.UNAVAILABLE, text)
            return
        self._stream = connection.session.send_request(headers)
        connection.calls[self._stream] = self
        if isinstance(requests, bytes):
            connection.session.send_data(self._stream, frame(requests), end_stream=True)
        else:
            try:
                async for request in requests:
                    connection.session.send_data(self._stream, frame(request))
                    connection.flush()
                    await asyncio.sleep(UPLOAD_PAUSE_S)
            except Exception:
                self.end(StatusCode.UNKNOWN, "Exception iterating requests!")
                return
            connection.session.end_stream(self._stream)
        connection.flush()

    def handle(self, event: ngh2.Event) -> None:
        match event:
            case ngh2.DataReceived(_, data):
                self._received += data
                while len(self._received) >= (end := 5 + int.from_bytes(self._received[1:5])):
                    self._messages.append(self._received[5:end])
                    self._received = self._received[end:]
                self._changed.set()
            case ngh2.ResponseReceived(_, headers) | ngh2.TrailersReceived(_, headers):
                fields = {name.decode(): value.decode() for name, value in headers}
                if "grpc-status" in fields:
                    binary = [
                        (name, base64.b64decode(f"{value}=="))
                        for name, value in fields.items()
                        if name.endswith("-bin")
                    ]
                    self.end(
                        CODES[int(fields["grpc-status"])],
                        unquote(fields.get("grpc-message", "")),
                        binary,
                    )
            case ngh2.StreamReset(_, code):
                self.end(StatusCode.INTERNAL, f"Received RST_STREAM with error code {code}")

    def end(self, code: StatusCode, text: str, trailers: Any = ()) -> None:
        if self._status is not None:
            return
        self._status = code, (), trailers, text
        self._sending.cancel()
        self._timer.cancel()
        self._changed.set()
        del self._channel.calls[self]
        if self._connection is not None and self._connection.calls.pop(self._stream, None):
            try:
                self._connection.session.reset_stream(self._stream)
            except ngh2.NGH2Error:
                return  # the stream is closed
            self._connection.flush()

    def cancel(self) -> None:
        self._is_cancelled |= self._status is None
        self.end(StatusCode.CANCELLED, "Locally cancelled by application!")

    async def read(self) -> Any:
        try:
            while not self._messages and self._status is None:
                self._changed.clear()
                await self._changed.wait()
        except asyncio.CancelledError:
            self.cancel()
            raise
        if self._is_cancelled and not isinstance(self._channel, BlockingChannel):
            raise asyncio.CancelledError
        if self._messages:
            return self._decode(self._messages.popleft())
        if self._status[0] != StatusCode.OK:
            raise grpc.aio.AioRpcError(*self._status)
        return grpc.aio.EOF

    async def response(self) -> Any:
        response = await self.read()
        await self.read()  # the status
        return response

    def __await__(self) -> Any:
        return self.response().__await__()

    async def __aiter__(self) -> AsyncIterator[Any]:
        while (response := await self.read()) is not grpc.aio.EOF:
            yield response

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Any:
        if (response := threads.result_of(self.read())) is grpc.aio.EOF:
            raise StopIteration
        return response


async def encoded(requests: Any, encode: Any) -> AsyncIterator[bytes]:
    if hasattr(requests, "__aiter__"):
        async for request in requests:
            yield encode(request)
    else:  # the iterator may block
        while (request := await asyncio.to_thread(next, requests, None)) is not None:
            yield encode(request)


class Channel:
    """A grpc.aio.Channel."""

    note_call: Callable[[str], None]

    def __init__(self, target: str, *_: object, **__: object) -> None:
        self.loop = asyncio._get_running_loop() or threads.current().process
        self.calls: dict[Call, None] = {}
        self._address = target.rpartition(":")[0], int(target.rpartition(":")[2])
        self._connection: Connection | None = None
        self._connecting = asyncio.Lock()

    async def connection(self) -> Connection:
        async with asyncio.timeout(CONNECT_TIMEOUT_S), self._connecting:
            if self._connection is None or not self._connection.is_usable:
                _, self._connection = await self.loop.create_connection(Connection, *self._address)
            await self._connection.is_ready.wait()
        if not self._connection.is_usable:
            raise ConnectionResetError(0, "Socket closed")
        return self._connection

    def _method(
        self, uploads: bool, downloads: bool, path: str, encode: Any = None, decode: Any = None
    ) -> Any:
        def begin(request: Any, timeout: float | None = None, metadata: Any = None) -> Any:
            Channel.note_call(path)
            fields = [*(metadata or ()), ("user-agent", "grpc-python")]
            if timeout is not None:
                fields.append(("grpc-timeout", f"{max(int(min(timeout, 99_999) * 1000), 1)}m"))
            headers = request_headers(path.encode(), *((a.encode(), b.encode()) for a, b in fields))
            requests = encoded(request, encode or bytes) if uploads else (encode or bytes)(request)
            call = Call(self, headers, requests, decode, timeout)
            return call if downloads else self._single_response(call)

        def future(*arguments: Any, **options: Any) -> Future:
            done: Future = Future()
            try:
                done.set_result(begin(*arguments, **options))
            except grpc.RpcError as error:
                done.set_exception(error)
            return done

        begin.future = future
        return begin

    unary_unary = partialmethod(_method, False, False)
    unary_stream = partialmethod(_method, False, True)
    stream_unary = partialmethod(_method, True, False)
    stream_stream = partialmethod(_method, True, True)

    def _single_response(self, call: Call) -> Any:
        return call

    def _close(self) -> None:
        for call in list(self.calls):
            call.cancel()
        if self._connection is not None:
            self._connection.transport.close()

    async def close(self) -> None:
        self._close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self._close()


class BlockingChannel(Channel):
    """A grpc.Channel."""

    close = Channel._close

    def _single_response(self, call: Call) -> Any:
        return threads.result_of(call.response())


def install(trace: Callable[[str], None]) -> None:
    Channel.note_call = cache(lambda path: trace(f"  first call of {path[1:]}"))
    grpc.aio.insecure_channel, grpc.insecure_channel = Channel, BlockingChannel
