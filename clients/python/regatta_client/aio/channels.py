"""Calls through the gRPC library, for those that cannot use a link."""

import asyncio
import os
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any

from google.protobuf.message import Message

from regatta_client.address import Address
from regatta_client.aio.probe import require
from regatta_client.async_streams import AsyncGrpcResponses, AsyncGrpcStream
from regatta_client.closes import Closes
from regatta_client.connection import Connection
from regatta_client.errors import NoConnection, RegattaError, error_of
from regatta_client.features import Feature
from regatta_client.green import (
    adapt_grpc,
    check_upload,
    check_watch,
    start_thread,
    uses_eventlet,
    uses_gevent,
)
from regatta_client.interrupts import Mutex
from regatta_client.messages import Response
from regatta_client.proxies import proxy_variable
from regatta_client.settings import Metadata, Settings
from regatta_client.tries import Node, Tries, error_at
from regatta_client.trust import system_roots

os.environ.setdefault("GRPC_VERBOSITY", "NONE")  # gRPC would also print the errors that it raises

import grpc

from regatta_client import clock, forks

# For a channel that replaces a lost one: the first address of a name may be the one that hangs.
SHUFFLED = '{"loadBalancingConfig": [{"pick_first": {"shuffleAddressList": true}}]}'
# Lets the caller read a stream, instead of a helper thread of the library. A green helper would
# never yield. A real one keeps the library from preparing for a fork, so the child may crash.
WITHOUT_HELPER = ("SingleThreadedUnaryStream", None)


class AsyncChannels:
    """gRPC channels to the nodes, each opened on first use."""

    def __init__(self, settings: Settings, closes: Closes) -> None:
        self._settings, self._closes = settings, closes
        self._opening = Mutex()
        token = settings.token
        self._metadata = [("authorization", f"Bearer {token}")] if token else []

    async def call(
        self, node: Node, path: str, request: bytes, until_s: float, needs: Metadata
    ) -> bytes:
        """Return the response of one node. Raises RegattaError."""
        connection = self._connection(node)
        method = connection.method("unary_unary", path, None)
        timeout_s = max(until_s - clock.monotonic(), 0.0)
        try:
            with connection.waiting():
                found: bytes = await method(
                    request, timeout=timeout_s, metadata=[*self._metadata, *needs]
                )
            return found
        except grpc.RpcError as error:
            raise error_of(error, node.address.url, proxy_variable(node.address)) from None

    def stream(
        self, node: Node, path: str, request: bytes, timeout_s: float, needs: Metadata
    ) -> AsyncGrpcResponses:
        """Start a streaming read."""
        connection = self._connection(node)
        method = connection.method("unary_stream", path, None)
        with connection.closable():
            call = method(request, timeout=timeout_s, metadata=[*self._metadata, *needs])
        return AsyncGrpcResponses(call, connection, partial(error_at, node))

    def listen(self, node: Node, path: str, request: bytes) -> AsyncGrpcStream:
        """Start a server-streaming call without a timeout."""
        connection = self._connection(node)
        if connection.is_green:
            check_watch()
        method = connection.method("unary_stream", path, None)

        def explain(failure: BaseException) -> RegattaError:
            error = error_at(node, failure)
            if isinstance(error, NoConnection):
                connection.note_failure(failure)
            return error

        return AsyncGrpcStream(
            partial(method, request, metadata=self._metadata), connection, explain
        )

    async def upload(
        self,
        tries: Tries,
        path: str,
        requests: Callable[[], Iterator[Message]],
        response: type[Response],
        feature: Feature | None,
    ) -> Response:
        """Send a stream of requests and return the response. Like a write, it is sent only once."""
        close_count = self._closes.count
        while True:
            await self._find_node(tries, feature, close_count)
            self._closes.check(close_count)
            connection = self._connection(tries.node)
            if connection.is_green:
                check_upload()
            method = connection.method("stream_unary", path, response)
            try:
                with connection.waiting():
                    found: Response = await method(
                        requests(), timeout=tries.left_s(), metadata=self._metadata
                    )
                return found
            except grpc.RpcError as error:
                wait_s = tries.wait_s(error)
            await asyncio.sleep(wait_s)

    async def _find_node(self, tries: Tries, feature: Feature | None, close_count: int) -> None:
        """Advance *tries* to a node that supports *feature*, if any. Raises RegattaError."""
        while feature is not None:
            self._closes.check(close_count)
            try:
                return await require(feature, tries, self.call)
            except RegattaError as error:
                wait_s = tries.wait_s(error)
            await asyncio.sleep(wait_s)

    async def close(self, nodes: list[Node], *, is_interrupted: bool) -> None:
        """Close the connections; a later call reopens them. After Ctrl-C, do not wait."""
        for node in nodes:
            connection, node.connection = node.connection, None
            if connection is None:
                continue
            connection.is_closed = True
            if is_interrupted and connection.loop is None:
                # gRPC would wait forever for a call that was interrupted while it was starting.
                start_thread(connection.channel.close, "regatta-close")
            else:
                await connection.channel.close()

    def _connection(self, node: Node) -> Connection:
        """Return the connection to a node, opening a new one if none is usable."""
        close_count = self._closes.count
        loop = asyncio.get_running_loop()
        is_green = loop is None and (uses_gevent() or uses_eventlet())
        with self._opening:
            found = node.connection
            if found is not None and found.is_green != is_green:  # patched since it was opened
                found.is_lost = True
            if found is None or found.is_lost or found.loop is not loop:
                was_lost = found is not None and found.is_lost
                # A watch is read by a thread in any case.
                has_helper = loop is not None or (node.is_apart and not is_green)
                channel = self._open(node, was_lost=was_lost, has_helper=has_helper)
                is_only = len(set(self._settings.addresses)) == 1
                found = node.connection = Connection(channel, loop, is_only=is_only)
                found.is_green = is_green
            self._closes.check(close_count)  # close() may have missed a new connection
            return found

    def _open(self, node: Node, *, was_lost: bool, has_helper: bool) -> grpc.aio.Channel:
        adapt_grpc()
        options: list[tuple[str, Any]] = [] if has_helper else [WITHOUT_HELPER]
        # Otherwise gRPC would reuse an existing connection, even one that it is closing in a child.
        if was_lost or node.is_apart or forks.inherited:
            options.append(("grpc.use_local_subchannel_pool", 1))
        if was_lost:
            options.append(("grpc.service_config", SHUFFLED))
        return open_channel(self._settings, node.address, options)


def open_channel(
    settings: Settings, address: Address, more: Sequence[tuple[str, Any]]
) -> grpc.aio.Channel:
    """Return a channel to a node, with *more* gRPC options."""
    options = [*settings.options(address), *more]
    compression = grpc.Compression.Gzip if settings.compression else None
    if not address.encrypted:
        return grpc.aio.insecure_channel(address.target, options, compression)
    ca = settings.ca or system_roots()
    if settings.insecure:
        from regatta_client.insecure import certificate_of  # rarely needed

        ca, names = certificate_of(address)
        options += names
    credentials = grpc.ssl_channel_credentials(ca, settings.key, settings.cert)
    return grpc.aio.secure_channel(address.target, credentials, options, compression)
