"""A separate port for follower clusters, which serves only the methods that they call."""

import logging
from ipaddress import ip_address
from pathlib import Path

from regatta.base.errors import PermissionDenied, StartError, Unimplemented
from regatta.base.http2 import Call
from regatta.config import Settings
from regatta.config.replication_port import CLOSED
from regatta.config.settings import ReplicationPortSettings
from regatta.node import banner, ports
from regatta.server.api.router import CallDispatcher, Router
from regatta.server.net import Bounds, Hosts, Listener, listen, tls_context
from regatta.server.net.certificate_expiry import Expiry
from regatta.server.net.client_certificates import ANY
from regatta.server.net.client_identity import Peer
from regatta.server.net.refusals import refuse

# The prefixes of the paths that are served.
SERVED = (
    b"/grpc.health.v1.Health/",
    b"/regatta.following.v1.",
    b"/replication.v1.",  # for Go Regatta
    # Forwarded writes.
    b"/regatta.v1.KV/",
    b"/regatta.v1.Staging/",
    b"/regatta.v1.History/Protect",
    b"/regatta.v1.History/Rollback",
)
NOT_SERVED = "this port only serves follower clusters: use the API port"

log = logging.getLogger("regatta.replication")


class FollowerDispatcher(CallDispatcher):
    """Passes the calls of follower clusters to the API port's handlers, which authorize them."""

    def __call__(self, call: Call) -> None:
        """Start a task that handles *call*, or reject it."""
        if not call.is_grpc:
            refuse(call, PermissionDenied(NOT_SERVED))
        elif call.path.startswith(SERVED):
            super().__call__(call)
        else:
            refuse(call, Unimplemented(NOT_SERVED))


class ReplicationPort:
    """The port of --replication.address, if there is one."""

    def __init__(self, settings: Settings, bounds: Bounds) -> None:
        self._api, self._port, self._bounds = settings.api, settings.replication_port, bounds
        self._listener: Listener | None = None
        self.expiry: Expiry | None = None  # set once the port is open with TLS

    async def open(self, router: Router) -> None:
        """Open the port. A failure is only logged, since earlier versions ignored the flag."""
        if (port := self._port) is None:
            return
        try:
            listener = self._listener = await self._listen(port, router)
        except StartError as error:
            log.warning("%s: %s", CLOSED, error)
            return
        endpoint = ports.with_port_of(port.address, listener)
        log.info("serving follower clusters on %s", endpoint)
        is_local = all(ip_address(host).is_loopback for host, _ in listener.addresses)
        if port.ca_filename is None and not is_local:
            is_guarded = self._api.access_filename is not None
            banner.warn_of_open_access(endpoint, log, is_guarded=is_guarded)

    async def _listen(self, port: ReplicationPortSettings, router: Router) -> Listener:
        tls = tls_context(*port.cert_and_key, port.ca_filename) if port.cert_and_key else None
        has_api_ca = is_same_file(port.ca_filename, self._api.ca_filename)
        # Otherwise the followers' CA could issue the names that the ACL file has for API clients.
        trusts_names = has_api_ca or self._api.ca_filename is None

        def connect(peer: Peer) -> FollowerDispatcher:
            return FollowerDispatcher(router, peer if trusts_names else Peer(str(peer)))

        listener = await listen(
            *ports.bind_address(port.address),
            tls,
            None,  # the native handler would also serve other methods
            connect,
            hosts=Hosts((), None, apply_to_grpc=False),  # no web page may send requests
            bounds=self._bounds,
            required_names=ports.required_names_of(self._api) if has_api_ca else ANY,
        )
        if tls and port.cert_and_key:
            self.expiry = Expiry(tls, port.cert_and_key[0], log, "followers")
        return listener

    async def stop(self, grace_s: float) -> None:
        """Close the port; calls in flight have *grace_s* to finish."""
        if self._listener is not None:
            await self._listener.stop(grace_s)


def is_same_file(one: Path | None, other: Path | None) -> bool:
    """Return whether both paths are set, and name the same file."""
    return one is not None and other is not None and one.resolve() == other.resolve()
