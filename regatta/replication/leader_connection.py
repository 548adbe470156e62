"""A follower's connection to the leader cluster, to one node at a time.

If that node falls silent while another responds, all RPCs end, and the follower changes nodes.
"""

import asyncio
import os
from collections.abc import AsyncGenerator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, TypeVar

from google.protobuf.message import Message

from regatta.base import clock, effects, limits
from regatta.base.errors import (
    Code,
    FailedPrecondition,
    Outcome,
    Reason,
    RegattaError,
    StartError,
    Unavailable,
    error_of,
)
from regatta.base.printable import printable
from regatta.pb.following_pb2 import (
    CopyRequest,
    CopyResponse,
    DigestsRequest,
    DigestsResponse,
    FollowRequest,
    FollowResponse,
    HandOverRequest,
    HandOverResponse,
    IdentifyResponse,
    ReportRequest,
    TablePosition,
)
from regatta.replication.go_regatta import OWN_FOLLOWER
from regatta_client import credentials, errors as client_errors
from regatta_client.address import Address, parse_address
from regatta_client.aio.channels import open_channel
from regatta_client.credentials import CERTIFICATE, KEY
from regatta_client.settings import Settings

os.environ.setdefault("GRPC_VERBOSITY", "NONE")  # gRPC would print the errors that we log

import grpc

Response = TypeVar("Response", bound=Message)
SERVICE = "/regatta.following.v1.Leader"
READS = {f"{SERVICE}/{method}" for method in ("Digests", "Report", "Locate", "Identify")}
HEALTH = "/grpc.health.v1.Health/Check"
SILENT = "the node has stopped responding"
NO_ADDRESS = "the leader's address is not known: set --replication.leader-address"
reason_characters_max = 500


class NotSent(Unavailable):
    """A request did not reach the node, so even a write can be retried."""

    reason = Reason.LEADER_CLUSTER_UNREACHABLE
    outcome = Outcome.NOT_APPLIED


@dataclass(frozen=True, slots=True)
class ConnectionOptions:
    """The addresses of the leader cluster, and the credentials for it."""

    addresses: tuple[str, ...]
    ca_filename: Path | None = None  # None for the system's CAs
    cert_filename: Path | None = None
    key_filename: Path | None = None
    server_name: str = ""  # expected in the certificate; empty for the host of the address
    skips_verification: bool = False
    token: str = field(default="", repr=False)


class LeaderConnection:
    """Sends RPCs to the leader cluster. Use it only on the event loop's thread."""

    def __init__(self, settings: ConnectionOptions) -> None:
        """Raise StartError if there are addresses but unusable files. The first RPC connects."""
        self._settings = settings
        self._addresses = [parse_address(address) for address in settings.addresses]
        self.is_configured = bool(self._addresses)
        self._calls: set[asyncio.Future[None]] = set()  # unary RPCs on the current channel
        self._retiring: set[asyncio.Task[None]] = set()
        self._metadata = [("authorization", f"Bearer {settings.token}")] if settings.token else []
        self._metadata.append((OWN_FOLLOWER, "1"))
        self._channel: grpc.aio.Channel | None = None
        self._opening = asyncio.Lock()
        self._heard_s = 0.0  # when the node last responded
        self._monitor: asyncio.Task[None] | None = None
        self._is_silent = False  # the node gets no further RPCs
        self.responsive = asyncio.Event()  # not set while the node is suspected of being silent
        self.responsive.set()
        if self.is_configured:  # a leader cluster needs the files only for a switchover
            self._read_files()

    @property
    def address(self) -> str:
        """The address of the current node; empty if there is none."""
        return self._addresses[0].url if self._addresses else ""

    @property
    def has_choice(self) -> bool:
        """Whether other nodes are configured."""
        return len(self._addresses) > 1

    def to(self, address: str) -> "LeaderConnection":
        """Return a connection with the same credentials to another address. Raises RegattaError."""
        try:
            return LeaderConnection(
                replace(self._settings, addresses=(self._checked(address).url,))
            )
        except StartError as error:
            raise NotSent(str(error)) from None

    def _checked(self, text: str) -> Address:
        """Return an address that another cluster has sent. Raises FailedPrecondition."""
        try:
            address = parse_address(text)
        except ValueError as error:
            raise FailedPrecondition(printable(str(error)[:reason_characters_max])) from None
        if self._settings.token and not (address.encrypted or address.is_socket):
            raise FailedPrecondition(f"cannot send the token to {address.url} without encryption")
        return address

    def prefer(self, addresses: Sequence[str]) -> None:
        """Use the valid ones of *addresses* from now on, and the configured ones after them."""
        found: dict[Address, None] = {}
        for text in (*addresses, *self._settings.addresses):
            with suppress(FailedPrecondition):
                found[self._checked(text)] = None
        self._addresses = list(found)
        self._retire()

    async def move_on(self, *, ends_calls: bool = True) -> None:
        """Make the next RPC go to the next node, and reload the certificates."""
        self._addresses.append(self._addresses.pop(0))
        if ends_calls:
            self._stop_monitor()
            await self._close_channel()
        else:
            self._retire()

    async def close(self) -> None:
        """End all RPCs."""
        self._stop_monitor()
        for task in self._retiring:
            task.cancel()
        await asyncio.gather(self._close_channel(), *self._retiring, return_exceptions=True)

    def _stop_monitor(self) -> None:
        monitor, self._monitor, self._is_silent = self._monitor, None, False
        if monitor is not None:
            monitor.cancel()
        self.responsive.set()

    def _retire(self) -> None:
        """Close the channel once its unary RPCs have ended, since they may be writes."""
        self._stop_monitor()
        channel, self._channel, calls, self._calls = self._channel, None, self._calls, set()
        if channel is not None:
            task = asyncio.create_task(close_after(channel, calls))
            self._retiring.add(task)
            task.add_done_callback(self._retiring.discard)

    async def _close_channel(self) -> None:
        channel, self._channel = self._channel, None
        if channel is not None:
            await channel.close()

    def follow(self, request: FollowRequest) -> AsyncGenerator[FollowResponse]:
        """Yield the leader's tables and their entries. Raises RegattaError."""
        return self.stream(f"{SERVICE}/Follow", request, FollowResponse)

    def copy(self, request: CopyRequest) -> AsyncGenerator[CopyResponse]:
        """Yield the chunks of a table. Raises RegattaError."""
        return self.stream(f"{SERVICE}/Copy", request, CopyResponse)

    async def digests(self, request: DigestsRequest) -> DigestsResponse:
        """Return the digests of the next records of a table. Raises RegattaError."""
        encoded, timeout_s = request.SerializeToString(), limits.leader_silence_s_max
        return DigestsResponse.FromString(await self.call(f"{SERVICE}/Digests", encoded, timeout_s))

    async def report(self, request: ReportRequest) -> None:
        """Report the status of this node and of its followers. Raises RegattaError."""
        await self.call(f"{SERVICE}/Report", request.SerializeToString(), limits.follower_report_s)

    async def locate(
        self, position: TablePosition, timeout_s: float = limits.leader_silence_s_max
    ) -> TablePosition:
        """Return the leader's last position up to the given one. Raises RegattaError."""
        encoded = position.SerializeToString()
        return TablePosition.FromString(await self.call(f"{SERVICE}/Locate", encoded, timeout_s))

    async def identify(self) -> IdentifyResponse:
        """Return the cluster's id, and this cluster's permissions there. Raises RegattaError."""
        encoded = await self.call(f"{SERVICE}/Identify", b"", limits.leader_silence_s_max)
        return IdentifyResponse.FromString(encoded)

    async def hand_over(self, request: HandOverRequest, timeout_s: float) -> HandOverResponse:
        """Ask the cluster that accepts writes to hand them over. Raises RegattaError."""
        encoded = await self.call(f"{SERVICE}/HandOver", request.SerializeToString(), timeout_s)
        return HandOverResponse.FromString(encoded)

    async def stream(
        self,
        path: str,
        request: Message,
        response_type: type[Response],
        timeout_s: float | None = None,
    ) -> AsyncGenerator[Response]:
        """Yield a stream's responses; without a timeout, silence ends it. Raises RegattaError."""
        silence_s = timeout_s or limits.leader_silence_s_max
        begin: Any = (await self._open()).unary_stream(path, None, response_type.FromString)
        call = begin(request.SerializeToString(), timeout=timeout_s, metadata=self._metadata)
        try:
            while True:
                async with asyncio.timeout(silence_s):
                    response = await call.read()
                if response is grpc.aio.EOF:
                    return
                self._note_response()
                yield response
        except TimeoutError:
            raise Unavailable(
                f"no response for {silence_s:g} s", reason=Reason.LEADER_CLUSTER_UNREACHABLE
            ) from None
        except (grpc.RpcError, asyncio.CancelledError) as failure:
            error = self._error_of(failure)
            raise (
                Unavailable(SILENT, reason=Reason.LEADER_CLUSTER_UNREACHABLE)
                if self._is_silent
                else error
            ) from None
        finally:
            call.cancel()

    async def call(
        self, path: str, request: bytes, timeout_s: float, metadata: Sequence[tuple[str, str]] = ()
    ) -> bytes:
        """Return the encoded response of a unary RPC. Raises RegattaError."""
        begin: Any = (await self._open()).unary_unary(path)
        calls, ended = self._calls, asyncio.get_running_loop().create_future()
        calls.add(ended)
        steps = effects.Effects() if path in READS else effects.current()
        steps.begin_step()
        try:
            response: bytes = await begin(
                request, timeout=timeout_s, metadata=[*self._metadata, *metadata]
            )
        except (grpc.RpcError, asyncio.CancelledError) as failure:
            error = self._error_of(failure, is_write=not path.startswith(f"{SERVICE}/"))
            steps.fail_step(error)
            raise error from None
        finally:
            calls.discard(ended)
            ended.set_result(None)
        self._note_response()
        return response

    def _error_of(self, failure: Any, *, is_write: bool = False) -> RegattaError:
        """Return the error of an RPC. Raises CancelledError if the calling task was cancelled."""
        if isinstance(failure, asyncio.CancelledError):
            task = asyncio.current_task()
            if task is None or task.cancelling():
                raise failure
            cause = SILENT if self._is_silent else "the connection was closed"
            return Unavailable(
                f"{cause}: a write may still take effect" if is_write else cause,
                reason=Reason.LEADER_CLUSTER_UNREACHABLE,
            )
        found = client_errors.error_of(failure, self.address)
        if is_write:
            client_errors.with_outcome(found)
        text = printable(found.text[:reason_characters_max])
        if isinstance(found, client_errors.NoConnection):
            return NotSent(text)
        is_lost = found.reason in (Reason.CONNECTION_LOST, Reason.PROXY_REJECTED)
        reason = Reason.LEADER_CLUSTER_UNREACHABLE if is_lost else found.reason
        return error_of(Code[found.code], text, reason, found.outcome, found.metadata)

    def _note_response(self) -> None:
        self._heard_s = clock.monotonic()
        if not self._is_silent:
            self.responsive.set()

    async def _watch_for_silence(self) -> None:
        """End all RPCs once the node is silent and another node responds.

        A node sends a heartbeat twice a second. Silence alone proves little, because a large
        response on a slow network also causes it, so the nodes are probed on new connections.
        """
        while True:
            quiet_s = clock.monotonic() - self._heard_s
            if quiet_s < limits.leader_quiet_s:
                await asyncio.sleep(limits.leader_quiet_s - quiet_s)
                continue
            self.responsive.clear()
            heard_s, first = self._heard_s, await self._first_to_respond()
            if first not in (None, self._addresses[0]) and heard_s == self._heard_s:
                break
            self._note_response()
        self._addresses[1:] = sorted(self._addresses[1:], key=lambda address: address != first)
        self._is_silent = True
        await asyncio.shield(self._close_channel())  # move_on() cancels this task

    async def _first_to_respond(self) -> Address | None:
        """Probe all nodes, the current one first; return None if none responds."""
        probes = [
            asyncio.create_task(self._probe(address, limits.leader_quiet_s if index else 0.0))
            for index, address in enumerate(self._addresses)
        ]
        try:
            for probe in asyncio.as_completed(probes):
                if (address := await probe) is not None:
                    return address
            return None
        finally:
            for task in probes:
                task.cancel()

    async def _probe(self, address: Address, delay_s: float) -> Address | None:
        """Return *address* if its node responds, even with an error."""
        await asyncio.sleep(delay_s)
        try:
            async with await self._connect(address) as channel:
                check: Any = channel.unary_unary(HEALTH)
                await check(b"", timeout=limits.leader_silence_s_max, metadata=self._metadata)
        except NotSent:
            return None
        except grpc.aio.AioRpcError as error:
            if error.code() in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED):
                return None
        return address

    async def _open(self) -> grpc.aio.Channel:
        async with self._opening:
            if self._is_silent:
                raise NotSent(SILENT)
            if not self._addresses:
                raise NotSent(NO_ADDRESS)
            while self._channel is None:
                address = self._addresses[0]
                channel = await self._connect(address)
                if address is not self._addresses[0]:  # the follower has changed nodes meanwhile
                    await channel.close()
                    continue
                self._channel, self._heard_s = channel, clock.monotonic()
                if self.has_choice:
                    self._monitor = asyncio.create_task(self._watch_for_silence())
            return self._channel

    async def _connect(self, address: Address) -> grpc.aio.Channel:
        """Return a new channel with freshly loaded certificates. Raises NotSent."""
        try:
            settings = await asyncio.to_thread(self._read_files)
        except StartError as error:
            raise NotSent(str(error)) from None
        name = self._settings.server_name
        options: list[tuple[str, Any]] = [("grpc.use_local_subchannel_pool", 1)]
        if self._settings.skips_verification and address.encrypted:
            from regatta_client.insecure import certificate_of  # rarely needed

            ca, names = await asyncio.to_thread(certificate_of, address)
            return open_channel(settings._replace(ca=ca), address, options + names)
        names = [("grpc.ssl_target_name_override", name)] if name else []
        return open_channel(settings, address, options + names)

    def _read_files(self) -> Settings:
        """Return the settings of a client, with the certificates. Raises StartError."""
        given = self._settings
        try:
            ca = credentials.read(given.ca_filename, "replication.ca-filename", CERTIFICATE)
            cert = credentials.read(given.cert_filename, "replication.cert-filename", CERTIFICATE)
            key = credentials.read(given.key_filename, "replication.key-filename", KEY)
        except OSError as error:
            problem = f"cannot read {error.filename}: {error.strerror}"
            raise StartError(
                problem, "Check the file names in the --replication.* flags."
            ) from None
        except ValueError as error:
            raise StartError(
                str(error), "Create these files with `regatta cert client NAME`."
            ) from None
        return Settings(tuple(self._addresses), ca, cert, key)


async def close_after(channel: grpc.aio.Channel, calls: set[asyncio.Future[None]]) -> None:
    """Close a channel once *calls* have ended, or this task is cancelled."""
    try:
        if calls:
            await asyncio.wait(calls.copy())
    finally:
        await channel.close()
