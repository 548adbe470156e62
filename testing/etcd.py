"""A blocking client for etcd's v3 API, and the servers to use it with: etcd itself, and Regatta."""

import os
import queue
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Self

import grpc
import pytest
from google.protobuf.message import Message

from regatta.etcd.pb import rpc_pb2
from testing.daemon import CHANNEL_OPTIONS, Certificate, Daemon, free_port
from testing.nodes import make_nodes, running
from testing.program import Program, ProgramError
from testing.waiting import TIMEOUT_S, wait_until

ETCD_VERSION = "3.7"
NO_ETCD = f"needs etcd {ETCD_VERSION}, on PATH or in the variable ETCD"
ADDRESS_FLAG = "--etcd.address="

Metadata = Sequence[tuple[str, str]]


class Stream:
    """A call in which both sides send any number of messages."""

    def __init__(self, method: Any, metadata: Metadata, timeout_s: float | None) -> None:
        self._requests: queue.SimpleQueue[Message | None] = queue.SimpleQueue()
        self.call = method(iter(self._requests.get, None), metadata=metadata, timeout=timeout_s)

    def send(self, request: Message) -> None:
        """Send *request* without waiting."""
        self._requests.put(request)

    def receive(self) -> Any:
        """Wait for the next response; return None if the call has ended without an error.

        Raises grpc.RpcError if the call has failed, or has lasted longer than its timeout.
        """
        return next(self.call, None)

    def finish(self) -> None:
        """Tell the server that no more requests follow. Responses can still be received."""
        self._requests.put(None)

    def close(self) -> None:
        """Cancel the call."""
        self.call.cancel()
        self.finish()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class WatchStream(Stream):
    """A call of Watch. The test reads all responses with receive()."""

    def create(self, **fields: Any) -> None:
        """Request a watch with the *fields* of a WatchCreateRequest."""
        self.send(rpc_pb2.WatchRequest(create_request=rpc_pb2.WatchCreateRequest(**fields)))

    def cancel(self, watch_id: int) -> None:
        """Request the end of one watch."""
        request = rpc_pb2.WatchCancelRequest(watch_id=watch_id)
        self.send(rpc_pb2.WatchRequest(cancel_request=request))

    def request_progress(self) -> None:
        """Request the revision that all watches of the stream have reached."""
        self.send(rpc_pb2.WatchRequest(progress_request=rpc_pb2.WatchProgressRequest()))


class KeepAliveStream(Stream):
    """A call of LeaseKeepAlive."""

    def renew(self, lease_id: int) -> Any:
        """Renew a lease, and return the response."""
        self.send(rpc_pb2.LeaseKeepAliveRequest(ID=lease_id))
        return self.receive()


class Method:
    """A method with one request. Call it with that request, or with the request's fields."""

    def __init__(self, client: "Client", service: str, name: str) -> None:
        method = rpc_pb2.DESCRIPTOR.services_by_name[service].methods_by_name[name]
        channel = client.channel
        make = channel.unary_stream if method.server_streaming else channel.unary_unary
        self._client = client
        self._request_class = getattr(rpc_pb2, method.input_type.name)
        self._call = make(
            f"/etcdserverpb.{service}/{name}",
            request_serializer=self._request_class.SerializeToString,
            response_deserializer=getattr(rpc_pb2, method.output_type.name).FromString,
        )

    def __call__(self, request: Message | None = None, /, **fields: Any) -> Any:
        """Return the response, or an iterator if the server streams. Raises grpc.RpcError."""
        if request is None:
            request = self._request_class(**fields)
        return self._call(request, metadata=self._client.metadata, timeout=self._client.timeout_s)


class Client:
    """All methods of etcd's API, on one connection: `client.put(key=b"a", value=b"1")`."""

    def __init__(
        self,
        address: str,
        credentials: grpc.ChannelCredentials | None = None,
        metadata: Metadata = (),
        timeout_s: float | None = TIMEOUT_S,
    ) -> None:
        """Connect to *address*, a host and port, with TLS if there are *credentials*.

        The attributes *metadata* and *timeout_s* apply to each new call, also to a whole stream.
        """
        if credentials is None:
            self.channel = grpc.insecure_channel(address, CHANNEL_OPTIONS)
        else:
            self.channel = grpc.secure_channel(address, credentials, CHANNEL_OPTIONS)
        self.metadata = metadata
        self.timeout_s = timeout_s
        self.range = Method(self, "KV", "Range")
        self.range_stream = Method(self, "KV", "RangeStream")
        self.put = Method(self, "KV", "Put")
        self.delete_range = Method(self, "KV", "DeleteRange")
        self.txn = Method(self, "KV", "Txn")
        self.compact = Method(self, "KV", "Compact")
        self.lease_grant = Method(self, "Lease", "LeaseGrant")
        self.lease_revoke = Method(self, "Lease", "LeaseRevoke")
        self.lease_time_to_live = Method(self, "Lease", "LeaseTimeToLive")
        self.lease_leases = Method(self, "Lease", "LeaseLeases")
        self.member_list = Method(self, "Cluster", "MemberList")
        self.status = Method(self, "Maintenance", "Status")
        self.alarm = Method(self, "Maintenance", "Alarm")
        self.snapshot = Method(self, "Maintenance", "Snapshot")
        self.authenticate = Method(self, "Auth", "Authenticate")
        self.auth_status = Method(self, "Auth", "AuthStatus")

    def watch(self) -> WatchStream:
        """Open a watch stream; the caller closes it."""
        method = self.channel.stream_stream(
            "/etcdserverpb.Watch/Watch",
            request_serializer=rpc_pb2.WatchRequest.SerializeToString,
            response_deserializer=rpc_pb2.WatchResponse.FromString,
        )
        return WatchStream(method, self.metadata, self.timeout_s)

    def lease_keep_alive(self) -> KeepAliveStream:
        """Open a stream for renewals; the caller closes it."""
        method = self.channel.stream_stream(
            "/etcdserverpb.Lease/LeaseKeepAlive",
            request_serializer=rpc_pb2.LeaseKeepAliveRequest.SerializeToString,
            response_deserializer=rpc_pb2.LeaseKeepAliveResponse.FromString,
        )
        return KeepAliveStream(method, self.metadata, self.timeout_s)

    def close(self) -> None:
        """Close the connection."""
        self.channel.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def find_etcd() -> str | None:
    """Return the path of etcd, or None if there is none of the right version."""
    program = shutil.which(os.environ.get("ETCD") or "etcd")
    if program is None:
        return None
    done = subprocess.run([program, "--version"], capture_output=True, text=True, check=False)
    return program if f"etcd Version: {ETCD_VERSION}." in done.stdout else None


class Etcd(Program):
    """A real etcd with one member, which serves in plaintext on 127.0.0.1."""

    def __init__(self, directory: Path, *flags: str) -> None:
        """Keep all files under *directory*. Skip the test if there is no etcd."""
        super().__init__(directory)
        self.program = find_etcd() or pytest.skip(NO_ETCD)
        self.flags = flags
        self.port = free_port()
        self.peer_port = free_port()
        self.address = f"127.0.0.1:{self.port}"

    def start(self) -> None:
        """Start etcd and wait until it serves. Raises ProgramError if it exits."""
        peer_url = f"http://127.0.0.1:{self.peer_port}"
        self.run(
            [
                self.program,
                f"--data-dir={self.directory / 'data'}",
                f"--listen-client-urls=http://{self.address}",
                f"--advertise-client-urls=http://{self.address}",
                f"--listen-peer-urls={peer_url}",
                f"--initial-advertise-peer-urls={peer_url}",
                f"--initial-cluster=default={peer_url}",
                *self.flags,
            ]
        )
        wait_until(
            lambda: not self.is_running() or self._is_serving(),
            lambda: f"etcd does not serve:\n{self.stderr}",
        )
        if not self.is_running():
            raise ProgramError(f"etcd exited while starting:\n{self.stderr}")

    def _is_serving(self) -> bool:
        try:
            # Probe with TCP first: a gRPC channel backs off after a refused connection.
            socket.create_connection(("127.0.0.1", self.port), timeout=1).close()
            with Client(self.address, timeout_s=2) as client:
                return bool(client.status().leader)
        except (OSError, grpc.RpcError):
            return False

    def client(self, metadata: Metadata = ()) -> Client:
        """Return a new client; the caller closes it."""
        return Client(self.address, metadata=metadata)


@contextmanager
def real_etcd(*flags: str) -> Iterator[Etcd]:
    """Run an empty etcd with additional *flags*. Skip the test if there is no etcd."""
    with tempfile.TemporaryDirectory(prefix="etcd-") as directory:
        etcd = Etcd(Path(directory), *flags)
        try:
            etcd.start()
            yield etcd
        finally:
            etcd.kill_9()


def add_etcd_port(node: Daemon, tls: bool = False) -> Daemon:
    """Let *node* serve etcd's API on a free port from its next start on, and return it."""
    scheme = "" if tls else "http://"
    node.flags = (*node.flags, f"{ADDRESS_FLAG}{scheme}127.0.0.1:{free_port()}")
    return node


def etcd_url(node: Daemon) -> str:
    """Return the URL at which *node* serves etcd's API."""
    flag = next(flag for flag in reversed(node.flags) if flag.startswith(ADDRESS_FLAG))
    address = flag.removeprefix(ADDRESS_FLAG)
    return address if "://" in address else f"https://{address}"


def etcd_address(node: Daemon) -> str:
    """Return the host and port at which *node* serves etcd's API."""
    return etcd_url(node).partition("://")[2]


def etcd_client(node: Daemon, metadata: Metadata = ()) -> Client:
    """Return a new client for the etcd port of *node*; the caller closes it."""
    has_tls = etcd_url(node).startswith("https://")
    credentials = node.certificate.client_credentials() if has_tls else None
    return Client(etcd_address(node), credentials, metadata)


@contextmanager
def etcd_daemon(directory: Path, *flags: str, tls: bool = False) -> Iterator[Daemon]:
    """Run a new single node that serves etcd's API, with its files in *directory*."""
    node = add_etcd_port(Daemon(directory, Certificate.make(directory), *flags), tls)
    with running([node]):
        yield node


@contextmanager
def etcd_cluster(
    directory: Path, count: int = 3, *flags: str, tls: bool = False, short_elections: bool = True
) -> Iterator[list[Daemon]]:
    """Run a cluster of new nodes, all of which serve etcd's API."""
    nodes = make_nodes(directory, count, *flags, short_elections=short_elections)
    with running([add_etcd_port(node, tls) for node in nodes]):
        yield nodes
