"""Connects the package `regatta.etcd` to the node. Most of it is loaded only when needed."""

import logging
import ssl
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from ipaddress import ip_address
from typing import TYPE_CHECKING, ClassVar, NamedTuple

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.base.measure import NativeCalls
from regatta.base.printable import table_name
from regatta.config import Settings
from regatta.etcd.request_limits import HIGHEST_LIMITS
from regatta.node import banner, ports
from regatta.node.peer_addresses import client_url
from regatta.pb.following_pb2 import DESCRIPTOR, ForwardRequest, ForwardResponse
from regatta.pb.members_pb2 import Member
from regatta.server.admin.node_parts import KeySpaceFigures, NodeParts
from regatta.server.api.call_context import Context
from regatta.server.api.router import Router
from regatta.server.api.service import Policy
from regatta.server.net import Bounds, serve_sockets
from regatta.server.net.client_certificates import ANY
from regatta.tables.engine import Engine

if TYPE_CHECKING:
    from regatta.etcd.forwarding import ForwardedRequests
    from regatta.etcd.server import EtcdServer
    from regatta.replication.follower_node import Follower
    from regatta.server.auth.acl_file import AccessFile

log = logging.getLogger("regatta.etcd")


class EtcdForwarding:
    """Handlers of regatta.following.v1.Etcd."""

    descriptor = DESCRIPTOR.services_by_name["Etcd"]
    policies: ClassVar[Mapping[str, Policy]] = {
        "Forward": Policy(limits.write_timeout_s, request_bytes_max=HIGHEST_LIMITS.message_bytes)
    }

    def __init__(
        self, engine: Engine, follower: "Follower | None", topics: frozenset[bytes]
    ) -> None:
        self._arguments = engine, follower, topics
        self._requests: ForwardedRequests | None = None

    async def forward(self, request: ForwardRequest, context: Context) -> ForwardResponse:
        """Run a request of etcd's API for a follower cluster."""
        if self._requests is None:
            from regatta.etcd.forwarding import ForwardedRequests

            self._requests = ForwardedRequests(*self._arguments)
        return await self._requests.forward(request, context)


class EtcdPort(NamedTuple):
    """The open etcd port."""

    server: "EtcdServer"
    port: ports.OpenPort

    @property
    def router(self) -> Router:
        """Its methods, and its calls in flight."""
        return self.server

    @property
    def native_calls(self) -> dict[str, NativeCalls]:
        """The counts of its native handler."""
        return self.server.handler.calls

    @property
    def watcher_count(self) -> int:
        """The number of its watches."""
        return self.server.watch.watcher_count

    @property
    def figures(self) -> KeySpaceFigures:
        """The state of its table."""
        from regatta.etcd.figures import figures_of

        return figures_of(self.server.space)

    def export_metrics(self, node: NodeParts) -> None:
        """Serve /metrics from now on."""

        def render(accept: str) -> tuple[bytes, str]:
            from regatta.server.admin import etcd_metrics  # slow to load

            return etcd_metrics.render(node, self, accept)

        self.server.status.render_metrics = render


class PortParts(NamedTuple):
    """What the etcd port shares with the API port."""

    engine: Engine
    router: Router
    tls: ssl.SSLContext | None
    bounds: Bounds
    permissions: "AccessFile | None"
    follower: "Follower | None"


async def open_etcd_port(settings: Settings, own: Member, parts: PortParts) -> EtcdPort | None:
    """Open the etcd port if there is one; *own* describes this node. Raises StartError."""
    if (etcd := settings.etcd) is None:
        return None
    from regatta.etcd.connections import streams_max
    from regatta.etcd.server import EtcdServer

    permissions, api = parts.permissions, settings.api
    if api.ca_filename is not None and not etcd.address.encrypted and permissions is None:
        raise StartError(
            "--etcd.address has no TLS, so its clients would need none of the certificates that "
            "--api.ca-filename requires",
            "Use https://, or require tokens with --api.access-filename.",
            usage=True,
        )
    access = permissions.access if permissions else None
    server = EtcdServer(etcd, parts.engine, parts.router, own, access, parts.follower)
    if permissions:
        permissions.listeners.append(server.watch.check_permissions)
    serve = partial(
        serve_sockets,
        tls=parts.tls if etcd.address.encrypted else None,
        handler=server.handler,
        connect=server.connection,
        # Older Go clients send no host name. Browsers cannot use gRPC without TLS.
        hosts=ports.own_hosts(api, apply_to_grpc=False),
        bounds=Bounds(parts.bounds.connections, streams_max(parts.bounds.streams)),
        required_names=ports.required_names_of(api) if etcd.address.encrypted else ANY,
    )
    try:
        with ports.suggesting_address("--etcd.address=localhost:12379"):
            port = await ports.open_port(etcd.address, api.workers, serve)
    except StartError:
        await server.close()
        raise
    endpoint = ports.with_port_of(etcd.address, port.listener)
    own.etcd_url = client_url(settings, replace(etcd, address=endpoint))
    log.info("serving table %s through etcd's API on %s", table_name(etcd.table), endpoint)
    is_open = api.ca_filename is None or not endpoint.encrypted
    if is_open and not all(ip_address(host).is_loopback for host, _ in port.listener.addresses):
        banner.warn_of_open_access(endpoint, log, is_guarded=permissions is not None)
    return EtcdPort(server, port)
