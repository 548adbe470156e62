"""Opens the ports for clients and reader processes, and limits their connections."""

import errno
import random
import resource
import socket
import ssl
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.base.http2 import Call, NativeHandler, memory_state
from regatta.config import ApiSettings, Settings
from regatta.config.endpoint import Endpoint
from regatta.config.flags import Address
from regatta.server.net import (
    Bounds,
    Hosts,
    Listener,
    RequiredNames,
    SocketFile,
    bind_shares,
    listen,
    serve_sockets,
    tls_context,
)
from regatta.server.net.client_identity import Peer
from regatta.server.node.memory_limit import memory_bytes
from regatta.tables.engine import Engine

if TYPE_CHECKING:
    from regatta.server.workers.supervisor import WorkerSupervisor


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


async def open_ports(
    settings: Settings,
    tls: ssl.SSLContext | None,
    bounds: Bounds,
    handlers: PortHandlers,
    engine: Engine,
) -> tuple[Listener, "WorkerSupervisor | None"]:
    """Open the API port, for the node and its reader processes, if it has any."""
    age_s = connection_age(settings.api.max_connection_age_s, random.Random())
    where, hosts = bind_address(settings.api.address), own_hosts(settings.api)
    handler, connect, *_ = handlers
    required_names = required_names_of(settings.api)
    if not settings.api.workers:
        return await listen(
            *where, tls, handler, connect, age_s, hosts, bounds, required_names
        ), None
    shares = await bind_shares(*where, 1 + settings.api.workers)
    listener = await serve_sockets(
        shares[0], tls, handler, connect, age_s, hosts, bounds, required_names
    )
    if isinstance(where[0], Path):
        listener.remove_at_end(SocketFile(where[0]))
    return listener, await start_workers(settings, bounds, shares[1:], handlers, listener, engine)


async def start_workers(
    settings: Settings,
    bounds: Bounds,
    sockets: list[list[socket.socket]],
    handlers: PortHandlers,
    listener: Listener,
    engine: Engine,
) -> "WorkerSupervisor":
    """Start a reader process for each share of the API port, and supervise them."""
    # Imported here: these modules are slow to load, and only nodes with workers need them.
    from regatta.server.workers.process import WorkerConfig
    from regatta.server.workers.shared_memory import SharedMemory
    from regatta.server.workers.supervisor import WorkerSupervisor

    api, raft = settings.api, settings.raft
    memory, descriptor = SharedMemory.make(len(sockets))
    memory.share(engine.leaders)
    memory.share_damage(engine.data.damage)
    node_socket = raft.log_dir / "workers.sock"
    task = WorkerConfig(
        number=0,
        node_id=raft.node_id,
        data_dir=str(raft.data_dir),
        node_socket=str(node_socket),
        memory=descriptor,
        methods=handlers.methods,
        sockets=(),
        cert_filename=str(api.cert_filename) if api.address.encrypted else "",
        key_filename=str(api.key_filename) if api.address.encrypted else "",
        ca_filename=str(api.ca_filename or ""),
        required_names=required_names_of(api),
        max_connection_age_s=api.max_connection_age_s,
        max_read_age_s=api.max_read_age_s,
        txn_operations_max=engine.txn_operations_max,
        allowed_hosts=api.allowed_hosts,
        checks_hosts=api.checks_hosts,
        allowed_origins=api.allowed_origins,
        access_filename=str(api.access_filename or ""),
        token=handlers.token,
        connections_max=bounds.connections,
        streams_max=bounds.streams,
        memory_max_bytes=memory_state()["max"],
        log_level=settings.log_level,
        dev_mode=settings.dev_mode,
    )
    # Each client of a reader process has its own connection to the node.
    relayed = Bounds(bounds.connections * len(sockets), bounds.streams)
    node_port = await listen(
        node_socket, 0, None, handlers.handler, handlers.connect, bounds=relayed
    )
    node_port.is_relayed = True
    ports = (listener, node_port)
    workers = WorkerSupervisor(task, memory, sockets, ports, engine.data.free_dead_readers)
    workers.start()
    return workers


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
    room = max(descriptors - limits.descriptors_reserved, limits.connections_min)
    connections = api.max_concurrent_connections or min(
        int(memory_bytes() * limits.connections_memory_share) // limits.connection_bytes,
        limits.connections_max,
        room,
    )
    if connections > room:
        needed = connections + limits.descriptors_reserved
        raise StartError(
            f"--api.max-concurrent-connections={connections} needs {needed} open files, but this "
            f"process is limited to {descriptors}",
            "Raise that limit (ulimit -Hn, or LimitNOFILE= in systemd), or lower the flag.",
        )
    share = -(-connections // (1 + api.workers))
    return Bounds(share, api.max_concurrent_streams)
