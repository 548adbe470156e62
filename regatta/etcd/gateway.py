"""etcd's JSON gateway, health checks and metrics, over HTTP/1.1 or HTTP/2."""

import asyncio
from collections.abc import Mapping
from contextlib import closing
from functools import partial
from typing import Any
from urllib.parse import parse_qs

from google.protobuf.message import Message

from regatta.base import clock, limits
from regatta.base.errors import (
    HTTP_STATUS,
    Code,
    DeadlineExceeded,
    NotFound,
    RegattaError,
    Unimplemented,
)
from regatta.base.http2 import Call
from regatta.base.wire._json import etcd_pairs_encode
from regatta.etcd import errors
from regatta.etcd.connections import JSON, error_body, is_websocket, no_websockets
from regatta.etcd.duplex import messages_in
from regatta.etcd.exchanges import EtcdExchange
from regatta.etcd.health import CHECKS
from regatta.etcd.json_form import KVS, dumped, parse_request, printed, printed_range
from regatta.etcd.json_stream import JsonDuplex
from regatta.etcd.methods import Gate, check_size
from regatta.etcd.pb.rpc_pb2 import RangeResponse
from regatta.etcd.ranges import LongResponse
from regatta.etcd.routes import PREFIXES, ROUTES
from regatta.etcd.status import VERSION, EtcdStatus, not_served
from regatta.etcd.transactions import sized
from regatta.server.api.call_context import Context
from regatta.server.api.responses import text_of
from regatta.server.api.router import CallDispatcher
from regatta.server.api.service import Method

TEXT = [(b"content-type", b"text/plain; charset=utf-8")]


class JsonOutlet:
    """Sends each response of a stream as one line, in a chunk of its own."""

    writable = buffer_full = False

    def __init__(self, call: Call, response_class: type[Message]) -> None:
        self._call, self._response_class = call, response_class
        self._unsent_bytes = 0
        self.has_begun = False

    @property
    def unsent_bytes(self) -> int:
        """The size of the lines since the client had last read all of them."""
        if self._call.writable:
            self._unsent_bytes = 0
        return self._unsent_bytes

    def send_data(self, data: bytes, *, encoded: bool) -> None:
        """Send messages, each with gRPC's prefix."""
        for message in messages_in(data):
            self.send_line(b'{"result":%b}' % printed(self._response_class.FromString(message)))

    def send_line(self, line: bytes) -> None:
        """Send a line, and the head of the response before the first one."""
        if not self.has_begun:
            self.has_begun = True
            self._call.send_head(200, JSON)
        self._unsent_bytes = self.unsent_bytes + len(line)
        self._call.send_data(line + b"\n", encoded=False)


class GatewayExchange(EtcdExchange):
    """A plain HTTP request."""

    def __init__(
        self,
        connection: CallDispatcher,
        call: Call,
        methods: Mapping[str, Method],
        gate: Gate,
        status: EtcdStatus,
    ) -> None:
        super().__init__(connection, call)
        self._methods, self._gate, self._status = methods, gate, status
        self.context = Context(call.headers, connection.peer, None, connection)
        self._lines: JsonOutlet | None = None  # for a method with a stream of responses
        self._is_in_parts = False  # a part of a long response was sent

    async def serve(self) -> None:
        """Find the route, and send its response."""
        path, _, query = text_of(self.call.path).partition("?")
        route = next(
            (path.removeprefix(prefix) for prefix in PREFIXES if path.startswith(prefix)), ""
        )
        target = ROUTES.get(route) or (
            route.startswith("auth/") and "/etcdserverpb.Auth/" + route[5:].title().replace("/", "")
        )
        if is_websocket(self.call):
            self.refuse(no_websockets())
        elif path in ("/version", "/health") or path in CHECKS:
            await self._report(path, parse_qs(query, keep_blank_values=True))
        elif path == "/metrics":
            body, kind = await self._status.metrics(self.context.metadata("accept") or "")
            self._respond(200, body, [(b"content-type", kind.encode()), (b"vary", b"Accept")])
        elif not target:
            self.refuse(NotFound("Not Found"))
        elif self.call.method != b"POST":
            self._respond(405, error_body(Code.UNIMPLEMENTED, "Method Not Allowed"))
        elif (method := self._methods.get(target)) is None:
            self.refuse(Unimplemented(not_served(target) or "Not Found"))
        else:
            await self._count(method)

    async def _report(self, path: str, query: Mapping[str, list[str]]) -> None:
        health = self._status.health
        if path == "/version":
            versions = dict.fromkeys(("etcdserver", "etcdcluster", "storage"), VERSION)
            self._respond(200, dumped(versions))
        elif path == "/health":
            problem = await health.read_problem(serializable=query.get("serializable") == ["true"])
            body = dumped({"health": "false" if problem else "true", "reason": problem})
            self._respond(503 if problem else 200, body)
        else:
            excluded = query.get("exclude", ())
            passes, text = await health.probe(path, excluded, is_verbose="verbose" in query)
            self._respond(200 if passes else 503, text.encode(), TEXT)

    async def _count(self, method: Method) -> None:
        """Call a method, and count the call as a gRPC call of it."""
        code = Code.CANCELLED
        method.counts.started += 1
        try:
            with self._gate.counted(method):
                await self._call(method)
            code = Code.OK
        except Exception as error:
            explained = self._gate.explain(error, method, self.context)
            code = explained.code
            self.refuse(explained)
        finally:
            self.duplex = None
            method.counts.finish(code, clock.monotonic() - self.context.begun_s)

    async def _call(self, method: Method) -> None:
        caller = self._gate.caller_of(method, self.context, self)
        if method.streams_requests:
            self._set_endless()
            self.call.allow_silence()
            self._lines = JsonOutlet(self.call, method.response_class)
            check = partial(self._gate.check_again, method, self.context)
            with closing(JsonDuplex(self._lines, self.call, method.request_class, check)) as duplex:
                self.duplex = duplex
                await method.handler(duplex, caller)
        elif method.streams_responses:
            request = await self._request(method)
            self._lines = JsonOutlet(self.call, method.response_class)
            await self.send_each(method.handler(request, caller), self._send_line)
        else:
            await self._send(await method.handler(await self._request(method), caller))
            return
        if self._lines.has_begun:
            self.call.end_response()
        else:
            self._respond(200, b"")

    async def _request(self, method: Method) -> Any:
        """Return the only request of a call."""
        async with self.connection.router.wheel.limit(limits.write_timeout_s, too_slow):
            await self.until_complete()
        body = self.call.take_body()
        values_max = 8 * self._gate.request_limits.txn_parts  # each part has a few values

        def encode() -> bytes:
            return parse_request(method.request_class, body, values_max).SerializeToString()

        message = await sized(len(body), encode)
        check_size(method, message)
        if method.policy.timeout_s is None:
            self._set_endless()
        return method.decode(message)

    def _set_endless(self) -> None:
        self.endless = True
        self.call.set_endless()

    async def _send_line(self, response: Message) -> None:
        assert self._lines is not None
        self._lines.send_line(b'{"result":%b}' % printed(response))

    async def _send(self, response: Message | bytes | LongResponse) -> None:
        if isinstance(response, LongResponse):
            await self._send_long(response)
            return
        if isinstance(response, bytes):
            body = await sized(len(response), lambda: printed_range(response))
        else:
            body = await sized(response.ByteSize(), lambda: printed(response))
        self._respond(200, body)

    async def _send_long(self, response: LongResponse) -> None:
        head, tail = (
            printed(RangeResponse.FromString(part)) for part in (response.head, response.tail)
        )
        separator, self._is_in_parts = head[:-1] + b',"kvs":[', True
        self.call.send_head(200, JSON)

        async def send_page(page: bytes) -> None:
            nonlocal separator
            if page:
                pairs = await asyncio.to_thread(etcd_pairs_encode, separator, page, KVS, b"")
                self.call.send_data(pairs, encoded=False)
                separator = b","

        await self.send_each(response.pages(), send_page)
        self.call.send_data(b"]," + tail[1:], encoded=False)
        self.call.end_response()

    def refuse(self, error: RegattaError) -> None:
        """Respond with an error. Once a response has begun, only a stream can report it."""
        error = errors.translated(error)
        code, text = error.code, str(error)
        if self._is_in_parts:
            self.call.end_response(complete=False)
        elif self._lines is not None and self._lines.has_begun:
            self._lines.send_line(dumped({"error": {"code": int(code), "message": text}}))
            self.call.end_response()
        else:
            self._respond(HTTP_STATUS[code], error_body(code, text))

    def _respond(self, status: int, body: bytes, kind: list[tuple[bytes, bytes]] = JSON) -> None:
        self.call.respond(status, [*kind, (b"content-length", b"%d" % len(body))], body)


def too_slow() -> DeadlineExceeded:
    """Return the error for a body that does not arrive."""
    return DeadlineExceeded("the request body did not arrive in time")
