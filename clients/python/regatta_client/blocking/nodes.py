# Generated from aio/nodes.py by `make python-client`. Do not edit.
"""Sends requests to a client's nodes round-robin, and retries them where that is safe."""

import itertools
import math
import os
import weakref
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Protocol

from google.protobuf.message import Message

from regatta_client import clock, compiled, forks
from regatta_client.address import Address
from regatta_client.arguments import check_seconds
from regatta_client.blocking.probe import require
from regatta_client.closes import Closes
from regatta_client.errors import Cancelled, DeadlineExceeded, RegattaError, Unavailable
from regatta_client.features import END_TO_END_READS, READS_AT, Feature, explained
from regatta_client.interrupts import Mutex
from regatta_client.messages import Response, decode
from regatta_client.proxies import proxy_variable
from regatta_client.settings import Metadata, Settings, no_timeout_s
from regatta_client.tries import Affinity, Node, Tries, avoid_s

if TYPE_CHECKING:
    from regatta_client.blocking.channels import Channels
    from regatta_client.direct import Direct
    from regatta_client.streams import Responses, Stream


class Watching(Protocol):
    """The RPC of a watch or a streaming read."""

    def close(self) -> None:
        """End the RPC, from any thread."""

    def after_fork(self) -> None:
        """Leave the connection to the parent process."""


class Nodes:
    """Connections to the nodes, each opened on first use."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._turns = itertools.count()
        self.closes = Closes()
        # Tables that this client may write but not read, so its writes are sent without a guard.
        self.unreadable_until_s: dict[bytes, float] = {}
        self._begin()
        forks.register(self)

    def _begin(self) -> None:
        addresses = self._settings.addresses
        self._nodes = [Node(address) for address in addresses]
        self._directs = {node: direct_to(self._settings, node.address) for node in self._nodes}
        # Watches have their own gRPC channels: their frequent attempts while a node is down would
        # increase gRPC's reconnect backoff for other calls.
        self._listening = [Node(address, is_apart=True) for address in addresses]
        self._channels: Channels | None = None
        self._watches: weakref.WeakSet[Watching] = weakref.WeakSet()
        self._watches_lock = Mutex()

    def after_fork(self) -> None:
        """Leave all connections to the parent process."""
        forks.inherited.extend(node.connection for node in self._nodes + self._listening)
        watches = list(self._watches)
        self._begin()
        for watch in watches:
            watch.after_fork()

    def call(
        self,
        path: str,
        request: Message,
        response: type[Response],
        *,
        is_read: bool = False,
        is_renewal: bool = False,
        needs: Metadata = (),
        feature: Feature | None = None,
        needs_revision: bool = False,
        affinity: Affinity | None = None,
        timeout_s: float | None = None,
    ) -> Response:
        """Return a node's response. Raises RegattaError.

        *needs* is the call's metadata. The request goes only to a node that supports *feature*.
        With *needs_revision*, only a node that reports the revision of the read is believed.
        """
        found = self.exchange(
            path,
            request.SerializeToString(),
            is_read=is_read,
            is_renewal=is_renewal,
            needs=needs,
            feature=feature,
            needs_revision=needs_revision,
            affinity=affinity,
            timeout_s=timeout_s,
        )
        return decode(found, response)

    def exchange(
        self,
        path: str,
        request: bytes,
        *,
        is_read: bool = False,
        is_renewal: bool = False,
        needs: Metadata = (),
        feature: Feature | None = None,
        needs_revision: bool = False,
        affinity: Affinity | None = None,
        timeout_s: float | None = None,
    ) -> bytes:
        """Like call(), but with encoded messages."""
        if timeout_s is None and len(self._nodes) == 1:  # _tries() inlined, to save two calls
            tries = Tries(self._nodes, self._settings.timeout_s, is_read, is_renewal)
        else:
            first = None if affinity is None else affinity.node
            tries = self._tries(timeout_s, is_read=is_read, is_renewal=is_renewal, first=first)
        close_count = self.closes.count
        while True:
            node = tries.node
            try:
                if feature is not None:
                    self._require(feature, tries, close_count)
                if self.closes.count != close_count:  # saves a function call
                    self.closes.check(close_count)
                # _send() inlined, to save a function call on every read and write.
                direct, found = self._directs[node], None
                if direct is not None:
                    found = direct.call(path, request, tries.until_s, needs)
                if found is None:
                    found = self._grpc().call(node, path, request, tries.until_s, needs)
                if needs_revision and not compiled.codec.decode_revision(found):
                    missing = END_TO_END_READS if feature is END_TO_END_READS else READS_AT
                    raise missing.missing_at(node.address.url)
                if affinity is not None:
                    affinity.node = node
                return found
            except RegattaError as error:
                wait_s = tries.wait_s(explained(error, feature))
            clock.sleep(wait_s)

    def _require(self, feature: Feature, tries: Tries, close_count: int) -> None:
        self.closes.check(close_count)
        require(feature, tries, self._send)

    def _send(
        self, node: Node, path: str, request: bytes, until_s: float, needs: Metadata
    ) -> bytes:
        """Return the response of one node. Raises RegattaError."""
        direct = self._directs[node]
        found = None if direct is None else direct.call(path, request, until_s, needs)
        if found is None:
            found = self._grpc().call(node, path, request, until_s, needs)
        return found

    def stream(
        self,
        path: str,
        request: Message,
        response: type[Response],
        *,
        needs: Metadata = (),
        feature: Feature | None = None,
        needs_revision: bool = False,
        timeout_s: float,
        is_endless: bool = False,
    ) -> Iterator[Response]:
        """Yield the responses to a streaming read. It is retried only before the first response.

        If it *is_endless*, the timeout applies only to the first response.
        """
        tries, encoded = self._tries(timeout_s, is_read=True), request.SerializeToString()
        has_begun, process_id, close_count = False, os.getpid(), self.closes.count
        while True:
            node, call, first_s = tries.node, None, tries.first_response_s(self._settings.timeout_s)
            try:
                if feature is not None:
                    self._require(feature, tries, close_count)
                self.closes.check(close_count)
                call_s = tries.left_s()
                if is_endless:
                    call_s, first_s = no_timeout_s, min(first_s, call_s)
                until_s = clock.monotonic() + first_s
                call = self._begin_stream(node, path, encoded, call_s, needs, until_s)
                found = take(call, response, until_s)
                # A node may hang between its only page and the end of the call.
                is_only = is_endless and not getattr(found, "more", True)
                ahead = take(call, response, until_s) if is_only else None
                has_begun = not needs_revision or getattr(found, "revision", 0) > 0
                while has_begun and found is not None:
                    yield found
                    if os.getpid() != process_id:
                        raise fork_error()
                    found, ahead = ahead or take(call, response, math.inf), None
                if has_begun:
                    return
                failure: RegattaError = READS_AT.missing_at(node.address.url)
            except TimeoutError:
                failure = DeadlineExceeded(f"no response within {first_s:g} s", node.address.url)
            except RegattaError as error:
                if os.getpid() != process_id:  # a green thread may have been waiting at the fork
                    raise fork_error() from None
                if has_begun:
                    if isinstance(error, Unavailable):
                        node.avoided_until_s = clock.monotonic() + avoid_s
                    raise
                failure = explained(error, feature)
            finally:
                if call is not None and os.getpid() == process_id:
                    call.close()  # the caller may not want the rest
                elif call is not None:
                    call.after_fork()
            clock.sleep(tries.wait_s(failure))

    def _begin_stream(
        self,
        node: Node,
        path: str,
        request: bytes,
        timeout_s: float,
        needs: Metadata,
        until_s: float,
    ) -> "Responses":
        """Start a streaming read, with a connection by *until_s*. Raises RegattaError."""
        direct = self._directs[node]
        call = direct.stream(path, request, timeout_s, needs, until_s) if direct else None
        if call is None:
            return self._grpc().stream(node, path, request, timeout_s, needs)
        self.add_watch(call)  # or a green thread would read the parent's socket in a child
        return call

    def listeners(self) -> list[Node]:
        """Return the nodes in the order in which a new watch should try them."""
        return self._round_robin(self._listening)

    def add_watch(self, watch: Watching) -> None:
        """Register a watch for close() and forks, by a weak reference."""
        with self._watches_lock:
            self._watches.add(watch)

    def listen(self, node: Node, path: str, request: bytes, until_s: float) -> "Stream":
        """Start a streaming call without a timeout at one of the listeners().

        Raises RegattaError; DeadlineExceeded if there is no connection yet at *until_s*.
        """
        direct = next(direct for at, direct in self._directs.items() if at.address is node.address)
        stream = None if direct is None else direct.listen(path, request, until_s)
        return stream or self._grpc().listen(node, path, request)

    def upload(
        self,
        path: str,
        requests: Callable[[], Iterator[Message]],
        response: type[Response],
        *,
        feature: Feature | None = None,
        timeout_s: float,
    ) -> Response:
        """Send a stream of requests and return the response. Like a write, it is sent only once."""
        channels = self._grpc()
        tries = self._tries(timeout_s, is_read=False)
        return channels.upload(tries, path, requests, response, feature)

    def close(self, *, is_interrupted: bool = False) -> None:
        """Close all connections; a later call reopens them. After Ctrl-C, do not wait."""
        self.closes.count += 1
        with self._watches_lock:
            watches = list(self._watches)
        for watch in watches:
            watch.close()
        for direct in filter(None, self._directs.values()):
            direct.close()
        if self._channels is not None:
            self._channels.close(self._nodes + self._listening, is_interrupted=is_interrupted)

    def _grpc(self) -> "Channels":
        if self._channels is None:
            close_count = self.closes.count
            from regatta_client.blocking.channels import Channels  # slow to load

            self._channels = self._channels or Channels(self._settings, self.closes)
            self.closes.check(close_count)
        return self._channels

    def _tries(
        self,
        timeout_s: float | None,
        *,
        is_read: bool,
        is_renewal: bool = False,
        first: Node | None = None,
    ) -> Tries:
        if timeout_s is None:
            timeout_s = self._settings.timeout_s
        else:
            check_seconds("timeout_s", timeout_s)
        nodes = self._round_robin(self._nodes)
        if first is not None:  # it may be from before a fork
            nodes.sort(key=lambda node: node.address is not first.address)
        return Tries(nodes, timeout_s, is_read, is_renewal)

    def _round_robin(self, nodes: list[Node]) -> list[Node]:
        """Return all nodes in round-robin order, with those that failed recently at the end."""
        first, now_s = next(self._turns) % len(nodes), clock.monotonic()
        return sorted(nodes[first:] + nodes[:first], key=lambda node: node.avoided_until_s > now_s)


def take(call: "Responses", response: type[Response], until_s: float) -> Response | None:
    """Return the next response, or None at the call's end. Raises TimeoutError or RegattaError."""
    found = call.take(until_s)
    return None if found is None else decode(found, response)


def fork_error() -> RegattaError:
    """Return the error for a stream that a child has inherited. Only Unavailable is resumed."""
    text, loop = "the process was forked during the read", None
    if loop is None:
        return Unavailable(text)
    # The gRPC library's asyncio calls hang in the child of a process that has used them.
    return Cancelled(text, remedy="Use the blocking client, or start the process with `spawn`.")


def direct_to(settings: Settings, address: Address) -> "Direct | None":
    """Return the compiled transport to a node, or None if the gRPC library must be used."""
    if not compiled.is_used or settings.compression or proxy_variable(address):
        return None
    from regatta_client.direct import Direct

    return Direct(settings, address)
