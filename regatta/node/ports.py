"""Opens the ports for clients, and limits their connections."""

import errno
import random
import resource
import socket
import ssl
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.base.http2 import Call, NativeHandler
from regatta.base.resources import memory_bytes
from regatta.config import ApiSettings
from regatta.config.endpoint import Endpoint
from regatta.config.flags import Address
from regatta.server.net import (
    Bounds,
    Hosts,
    Listener,
    RequiredNames,
    SocketFile,
    bind_shares,
    serve_sockets,
    tls_context,
)
from regatta.server.net.client_identity import Peer


@contextmanager
def suggesting_address(example: str) -> Iterator[None]:
    """Add a remedy that suggests another address to the error of a failed bind."""
    try:
        yield
    except StartError as error:
        cause = error.__context__
        is_taken = isinstance(cause, OSError) and cause.errno == errno.EADDRINUSE
        first = "Free the port, or choose" if is_taken else "Choose"
        remedy = error.remedy or f"{first} another address, such as {example}"
        raise StartError(str(error), remedy, usage=error.usage) from None


class PortHandlers(NamedTuple):
    """The handlers of the calls on a port; see listen()."""

    handler: NativeHandler
    connect: Callable[[Peer], Callable[[Call], None]]
    methods: tuple[str, ...]  # gRPC paths that are served
    token: str  # authenticates reader processes if there is an ACL file


class OpenPort(NamedTuple):
    """A port on which the node listens."""

    listener: Listener
    shares: list[list[socket.socket]]  # the listening sockets of each reader process


async def open_port(
    endpoint: Endpoint, workers: int, serve: Callable[[list[socket.socket]], Awaitable[Listener]]
) -> OpenPort:
    """Bind a port for the node and its *workers*, and *serve* the node's sockets."""
    host, port = bind_address(endpoint)
    own, *shares = await bind_shares(host, port, 1 + workers)
    listener = await serve(own)
    if isinstance(host, Path):
        listener.remove_at_end(SocketFile(host))
    return OpenPort(listener, shares)


async def open_api_port(
    api: ApiSettings, tls: ssl.SSLContext | None, bounds: Bounds, handlers: PortHandlers
) -> OpenPort:
    """Open the API port. Raises StartError."""
    serve = partial(
        serve_sockets,
        tls=tls,
        handler=handlers.handler,
        connect=handlers.connect,
        age_s=connection_age(api.max_connection_age_s, random.Random()),
        hosts=own_hosts(api),
        bounds=bounds,
        required_names=required_names_of(api),
    )
    return await open_port(api.address, api.workers, serve)


def own_hosts(api: ApiSettings, *, apply_to_grpc: bool = True) -> Hosts:
    """Return the host names and origins that the node accepts."""
    cert_file = api.cert_filename if api.address.encrypted else None
    return Hosts(
        *(api.allowed_hosts, cert_file, api.allowed_origins),
        apply_to_grpc=apply_to_grpc,
        apply_everywhere=api.checks_hosts,
    )


def api_tls(api: ApiSettings) -> ssl.SSLContext | None:
    """Return the TLS context of the API port, or None if it uses plaintext."""
    if not api.address.encrypted:
        return None
    return tls_context(api.cert_filename, api.key_filename, api.ca_filename)


def required_names_of(api: ApiSettings) -> RequiredNames:
    """Return the names that client certificates must contain."""
    return RequiredNames(api.allowed_cn, api.allowed_hostname)


def bind_address(endpoint: Endpoint) -> tuple[str | Path, int]:
    """Return the host and port to listen on; for a Unix socket its path, and 0."""
    where = endpoint.where
    return (where, 0) if isinstance(where, Path) else (where.host, where.port)


def with_port_of(endpoint: Endpoint, listener: Listener) -> Endpoint:
    """Return *endpoint* with the port that the system chose in place of port 0."""
    if isinstance(endpoint.where, Path):
        return endpoint
    found = Address(endpoint.where.host, listener.addresses[0][1])
    return Endpoint(found, endpoint.encrypted)


def connection_age(mean_s: float, chance: random.Random) -> Callable[[], float] | None:
    """Return a function for the maximum age of a connection: *mean_s* ± 10 %; None for no limit.

    Otherwise clients that connected together would all reconnect together.
    """
    return (lambda: mean_s * chance.uniform(0.9, 1.1)) if mean_s else None


def raise_descriptor_limit() -> int:
    """Raise the limit on open files to the hard limit, and return it."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return hard


def connection_bounds(api: ApiSettings, descriptors: int) -> Bounds:
    """Return the limits on connections per process, and on streams per connection.

    Raises StartError if there are too few file descriptors for the configured connections.
    """
    capacity = max(descriptors - limits.descriptors_reserved, limits.connections_min)
    connections = api.max_concurrent_connections or min(
        int(memory_bytes() * limits.connections_memory_share) // limits.connection_bytes,
        limits.connections_max,
        capacity,
    )
    if connections > capacity:
        needed = connections + limits.descriptors_reserved
        raise StartError(
            f"--api.max-concurrent-connections={connections} needs {needed} open files, but this "
            f"process is limited to {descriptors}",
            "Raise that limit (ulimit -Hn, or LimitNOFILE= in systemd), or lower the flag.",
        )
    share = -(-connections // (1 + api.workers))
    return Bounds(share, api.max_concurrent_streams)
