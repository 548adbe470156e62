"""The connection of a follower to one node of its leader's cluster at a time."""

import asyncio
import os
from collections.abc import AsyncGenerator, Sequence
from typing import Any, TypeVar

from google.protobuf.message import Message

from regatta import limits
from regatta.config.settings import ReplicationSettings
from regatta.errors import RegattaError
from regatta.errors import StartError
from regatta.errors import Unavailable
from regatta.errors import error_of
from regatta.following.original import OWN_FOLLOWER
from regatta.pb.following_pb2 import CopyRequest
from regatta.pb.following_pb2 import CopyResponse
from regatta.pb.following_pb2 import DigestsRequest
from regatta.pb.following_pb2 import DigestsResponse
from regatta.pb.following_pb2 import FollowRequest
from regatta.pb.following_pb2 import FollowResponse
from regatta.pb.following_pb2 import ReportRequest
from regatta.printable import printable
from regatta_client import credentials
from regatta_client import errors as client_errors
from regatta_client.address import parse_address
from regatta_client.aio.channels import open_channel
from regatta_client.credentials import CERTIFICATE
from regatta_client.credentials import KEY
from regatta_client.settings import Settings

os.environ.setdefault("GRPC_VERBOSITY", "NONE")  # gRPC would print what is logged as well

import grpc

Answer = TypeVar("Answer", bound=Message)
SERVICE = "/regatta.following.v1.Leader"
reason_characters_max = 500


class Link:
    """Calls the leader's cluster. Its methods belong to the event loop's thread."""

    def __init__(self, settings: ReplicationSettings) -> None:
        """Raise StartError for files that can't be used; the first call connects."""
        self._settings = settings
        self._addresses = [parse_address(str(one)) for one in settings.leaders]
        self._metadata = [("authorization", f"Bearer {settings.token}")] if settings.token else []
        self._metadata.append((OWN_FOLLOWER, "1"))
        self._channel: grpc.aio.Channel | None = None
        self._opening = asyncio.Lock()
        self._read_files()

    @property
    def address(self) -> str:
        """The node that is called now."""
        return self._addresses[0].url

    @property
    def has_choice(self) -> bool:
        """Whether there are other nodes to call."""
        return len(self._addresses) > 1

    async def move_on(self) -> None:
        """End all calls; the next one goes to the next node, with the files as they are then."""
        self._addresses.append(self._addresses.pop(0))
        await self.close()

    async def close(self) -> None:
        """End all calls."""
        channel, self._channel = self._channel, None
        if channel is not None:
            await channel.close()

    def follow(self, request: FollowRequest) -> AsyncGenerator[FollowResponse]:
        """Yield the leader's tables and their entries. Raises RegattaError."""
        return self.stream(f"{SERVICE}/Follow", request, FollowResponse)

    def copy(self, request: CopyRequest) -> AsyncGenerator[CopyResponse]:
        """Yield the pieces of a table. Raises RegattaError."""
        return self.stream(f"{SERVICE}/Copy", request, CopyResponse)

    async def digests(self, request: DigestsRequest) -> DigestsResponse:
        """Return the digests of the next pairs of a table. Raises RegattaError."""
        encoded, timeout_s = request.SerializeToString(), limits.leader_silence_s_max
        return DigestsResponse.FromString(await self.call(f"{SERVICE}/Digests", encoded, timeout_s))

    async def report(self, request: ReportRequest) -> None:
        """Tell how this node and its followers are doing. Raises RegattaError."""
        await self.call(f"{SERVICE}/Report", request.SerializeToString(), limits.follower_report_s)

    async def stream(
        self, path: str, request: Message, answer: type[Answer], timeout_s: float | None = None
    ) -> AsyncGenerator[Answer]:
        """Yield the responses to a call; an endless one may not be silent. Raises RegattaError."""
        silence_s = timeout_s or limits.leader_silence_s_max
        begin: Any = (await self._open()).unary_stream(path, None, answer.FromString)
        call = begin(request.SerializeToString(), timeout=timeout_s, metadata=self._metadata)
        try:
            while True:
                async with asyncio.timeout(silence_s):
                    response = await call.read()
                if response is grpc.aio.EOF:
                    return
                yield response
        except TimeoutError:
            raise Unavailable(f"nothing has come for {silence_s:g} s") from None
        except (grpc.RpcError, asyncio.CancelledError) as failure:
            raise self._error_of(failure) from None
        finally:
            call.cancel()

    async def call(
        self, path: str, request: bytes, timeout_s: float, metadata: Sequence[tuple[str, str]] = ()
    ) -> bytes:
        """Return the encoded response to a call of any method. Raises RegattaError."""
        begin: Any = (await self._open()).unary_unary(path)
        try:
            response: bytes = await begin(
                request, timeout=timeout_s, metadata=[*self._metadata, *metadata]
            )
        except (grpc.RpcError, asyncio.CancelledError) as failure:
            raise self._error_of(failure) from None
        return response

    def _error_of(self, failure: Any) -> RegattaError:
        """Return the error of a call. Raises CancelledError if its caller was cancelled."""
        if isinstance(failure, asyncio.CancelledError):
            task = asyncio.current_task()
            if task is None or task.cancelling():
                raise failure
            return Unavailable("the connection was closed: a write may still take effect")
        found = client_errors.error_of(failure, self.address)
        return error_of(failure.code().value[0], printable(found.text[:reason_characters_max]))

    async def _open(self) -> grpc.aio.Channel:
        async with self._opening:
            if self._channel is None:
                try:
                    settings = await asyncio.to_thread(self._read_files)
                except StartError as error:
                    raise Unavailable(str(error)) from None
                self._channel = await self._connect(settings)
            return self._channel

    async def _connect(self, settings: Settings) -> grpc.aio.Channel:
        address, name = self._addresses[0], self._settings.server_name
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
            problem = f"can't read {error.filename}: {error.strerror}"
            raise StartError(problem, "Check the files of --replication.*.") from None
        except ValueError as error:
            raise StartError(str(error), "`regatta cert client` makes such files.") from None
        return Settings(tuple(self._addresses), ca, cert, key)
