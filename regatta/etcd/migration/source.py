"""Calls the etcd that is being copied. Nothing is written to it."""

from collections.abc import Generator, Sequence
from functools import partial
from typing import Any, NamedTuple

import grpc
from google.protobuf.message import Message

from regatta.base import clock
from regatta.etcd.migration.errors import MigrationError, ResponseTooLarge
from regatta.etcd.pb import kv_pb2, rpc_pb2
from regatta_client import clock as client_clock
from regatta_client.blocking.channels import open_channel
from regatta_client.settings import Settings

retry_s = 0.5
calls_together_max = 256
EXPIRED_TOKEN = ("etcdserver: invalid auth token", "etcdserver: revision of auth store is old")
NO_AUTHENTICATION = "etcdserver: authentication is not enabled"
# By the text of etcd's error: the gRPC status to report, and the remedy.
REFUSALS = {
    "etcdserver: user name is empty": ("UNAUTHENTICATED", "Log in with --etcd-user."),
    "etcdserver: authentication failed, invalid user ID or password": (
        "UNAUTHENTICATED",
        "Check --etcd-user and its password.",
    ),
    "etcdserver: permission denied": ("PERMISSION_DENIED", "Log in as a user with the role root."),
}


class Login(NamedTuple):
    """The credentials of a user of etcd."""

    user: str
    password: str


class EtcdSource:
    """A connection to one member of etcd. Its methods raise MigrationError."""

    def __init__(self, settings: Settings, login: Login | None = None) -> None:
        """Prepare a connection to the first address in *settings*."""
        self._url = settings.addresses[0].url
        self._timeout_s = settings.timeout_s
        self._channel = open_channel(settings, settings.addresses[0], ())
        self._login = login
        self._metadata: tuple[tuple[str, str], ...] = ()
        self._has_responded = False

    def close(self) -> None:
        """Close the connection."""
        self._channel.close()

    def log_in(self) -> None:
        """Obtain a new token, if there is a user and etcd requires one."""
        if self._login is None:
            return
        self._metadata = ()
        request = rpc_pb2.AuthenticateRequest(name=self._login.user, password=self._login.password)
        try:
            response = self._send("Auth/Authenticate", request, rpc_pb2.AuthenticateResponse)
            self._metadata = (("token", response.token),)
        except grpc.RpcError as error:
            if error.details() != NO_AUTHENTICATION:
                raise self._explain(error) from None

    def range(self, **fields: Any) -> rpc_pb2.RangeResponse:
        """Return the response to a RangeRequest with *fields*."""
        request = rpc_pb2.RangeRequest(**fields)
        response: rpc_pb2.RangeResponse = self._call("KV/Range", request, rpc_pb2.RangeResponse)
        return response

    def revision(self) -> int:
        """Return the newest revision."""
        return self.range(key=b"\0", count_only=True).header.revision

    def lease_ids(self) -> list[int]:
        """Return the IDs of all leases."""
        request = rpc_pb2.LeaseLeasesRequest()
        response = self._call("Lease/LeaseLeases", request, rpc_pb2.LeaseLeasesResponse)
        return [lease.ID for lease in response.leases]

    def granted_ttl_s(self, lease_id: int) -> int:
        """Return the TTL with which a lease was granted, or 0 if the lease has ended."""
        request = rpc_pb2.LeaseTimeToLiveRequest(ID=lease_id)
        response = self._call("Lease/LeaseTimeToLive", request, rpc_pb2.LeaseTimeToLiveResponse)
        return int(response.grantedTTL)

    def granted_ttls_s(self, lease_ids: Sequence[int]) -> dict[int, int]:
        """Return `granted_ttl_s` of many leases, before short ones expire."""
        method = self._channel.unary_unary(
            "/etcdserverpb.Lease/LeaseTimeToLive",
            rpc_pb2.LeaseTimeToLiveRequest.SerializeToString,
            rpc_pb2.LeaseTimeToLiveResponse.FromString,
        )
        ask = partial(method.future, timeout=self._timeout_s)
        found = {}
        for at in range(0, len(lease_ids), calls_together_max):
            some = lease_ids[at : at + calls_together_max]
            calls = [
                ask(rpc_pb2.LeaseTimeToLiveRequest(ID=lease), metadata=self._metadata)
                for lease in some
            ]
            for lease, call in zip(some, calls, strict=True):
                has_failed = call.exception() is not None  # a single call retries, or explains
                found[lease] = self.granted_ttl_s(lease) if has_failed else call.result().grantedTTL
        return found

    def events(self, revision: int) -> Generator[kv_pb2.Event]:
        """Yield all changes from *revision* on, with the previous values.

        The changes end without an error if etcd has compacted them, or at the timeout.
        """
        watch = rpc_pb2.WatchCreateRequest(
            key=b"\0", range_end=b"\0", start_revision=revision, prev_kv=True
        )
        method = self._channel.stream_stream(
            "/etcdserverpb.Watch/Watch",
            rpc_pb2.WatchRequest.SerializeToString,
            rpc_pb2.WatchResponse.FromString,
        )
        requests = iter([rpc_pb2.WatchRequest(create_request=watch)])
        call = method(requests, timeout=self._timeout_s, metadata=self._metadata)
        try:
            for response in call:
                if response.canceled:
                    return
                yield from response.events
        except grpc.RpcError:
            return
        finally:
            call.cancel()

    def _call(self, name: str, request: Message, response_type: type[Message]) -> Any:
        try:
            try:
                return self._send(name, request, response_type)
            except grpc.RpcError as error:
                if self._login is None or error.details() not in EXPIRED_TOKEN:
                    raise
            self.log_in()
            return self._send(name, request, response_type)
        except grpc.RpcError as error:
            raise self._explain(error) from None

    def _send(self, name: str, request: Message, response_type: type[Message]) -> Any:
        """Return the response, and retry while etcd is unavailable. Raises grpc.RpcError."""
        method = self._channel.unary_unary(
            f"/etcdserverpb.{name}", type(request).SerializeToString, response_type.FromString
        )
        until_s = clock.monotonic() + self._timeout_s
        while True:
            try:
                response = method(request, timeout=self._timeout_s, metadata=self._metadata)
            except grpc.RpcError as error:
                # A failure of the first call most likely means a wrong address or certificate.
                may_pass = self._has_responded and error.code() == grpc.StatusCode.UNAVAILABLE
                if not may_pass or clock.monotonic() > until_s:
                    raise
                client_clock.sleep(retry_s)
            else:
                self._has_responded = True
                return response

    def _explain(self, error: Any) -> MigrationError:
        code, text = error.code().name, error.details() or "no reason was given"
        if text.endswith("required revision has been compacted"):
            return MigrationError(
                "etcd was compacted during the copy, and no longer has the revision being copied",
                "Stop etcd's clients, or suspend its automatic compaction, and try again.",
            )
        if code == "RESOURCE_EXHAUSTED" and "larger than max" in text:
            return ResponseTooLarge(f"etcd at {self._url}: {text}")
        if code == "UNAVAILABLE" and not text.startswith("etcdserver:"):
            return MigrationError(
                f"no connection to etcd at {self._url}: {text.rpartition('last error: ')[2]}",
                "Check the URL: http:// is plaintext, and https:// may need --etcd-ca, "
                "--etcd-cert and --etcd-key.",
                code,
            )
        remedy = ""
        if code == "DEADLINE_EXCEEDED":
            remedy = "Increase --timeout to wait longer."
        elif code == "UNIMPLEMENTED":
            remedy = "Is this the client port of etcd?"
        code, remedy = REFUSALS.get(text, (code, remedy))
        return MigrationError(f"etcd at {self._url}: {text}", remedy, code)
