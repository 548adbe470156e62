"""The admin port: bound first, and served once the API port is, or after 0.3 s."""

import asyncio
import importlib
import logging
import socket
import ssl
from contextlib import suppress
from typing import TYPE_CHECKING

from regatta.base.errors import StartError
from regatta.config import Settings
from regatta.config.endpoint import Endpoint
from regatta.config.flags import Address
from regatta.node.health_socket import HealthSocket
from regatta.node.ports import own_hosts, required_names_of, suggesting_address
from regatta.server.admin import NodeStatus
from regatta.server.net import tls_context
from regatta.server.net.listener import bind
from regatta.server.net.origin import is_loopback

if TYPE_CHECKING:
    from aiohttp import web

    from regatta.server.admin.port import AdminPort
    from regatta.server.console.site import Site

quick_start_s = 0.3


class AdminService:
    """Serves the admin port from early in startup until after the API port has closed.

    aiohttp takes as long to load as the rest of a node. So it is loaded once clients are served, or
    if startup takes longer than `quick_start_s`. Until then connections wait in the socket's
    backlog.
    """

    def __init__(self, settings: Settings, view: NodeStatus) -> None:
        """Read the certificates, if there are any. Raises StartError."""
        self._settings = settings
        self._view = view
        self.tls = admin_port_tls(settings)
        self._sockets: list[socket.socket] = []
        self._health = HealthSocket(view.health_problem)
        self._clients_are_served = asyncio.Event()
        self._opening: asyncio.Task[AdminPort] | None = None
        self._console: asyncio.Task[Site] | None = None

    async def bind(self, log: logging.Logger) -> Address | None:
        """Bind the port and return its address, None if there is none.

        If the default port is in use, the node runs without an admin port. Raises StartError if a
        configured address cannot be bound.
        """
        address = self._settings.admin_port.address
        example = "--rest.address=http://127.0.0.1:9079"
        try:
            if address is not None:
                with suggesting_address(example):
                    self._sockets = await bind(*address)
                address = address._replace(port=self._sockets[0].getsockname()[1])
                log.info(
                    "serving metrics and health on %s", admin_port_url(self._settings, address)
                )
        except StartError as error:
            if self._settings.admin_port.address_given:
                raise
            log.warning("no metrics: %s; choose another address, such as %s", error, example)
            address = None
        if path := self._settings.admin_port.health_socket:
            await self._health.open(path, log)
        self._opening = asyncio.create_task(self._open())
        return address

    async def _open(self) -> "AdminPort":
        with suppress(TimeoutError):
            async with asyncio.timeout(quick_start_s):
                await self._clients_are_served.wait()
        module = await asyncio.to_thread(importlib.import_module, "regatta.server.admin.port")
        view, timeout_s = self._view, self._settings.admin_port.read_timeout_s
        hosts = own_hosts(self._settings.api)
        admin: AdminPort = module.AdminPort(
            *(view.problem, view.scrape, timeout_s, view.notice, hosts, view.health_problem),
            self._serve_console,
        )
        is_default = not self._settings.admin_port.address_given
        await admin.serve(self._sockets, self.tls, guards_loopback=is_default)
        return admin

    async def _serve_console(self, request: "web.BaseRequest") -> "web.StreamResponse":
        """Handle a request for the console, which is loaded on first use."""
        if self._console is None:
            self._console = asyncio.create_task(asyncio.to_thread(self._load_console))
        console = await asyncio.shield(self._console)
        return await console.serve(request)

    def _load_console(self) -> "Site":
        from regatta.server.console.authorization import ConsoleAuthorizer
        from regatta.server.console.loopback_only import LoopbackAuthorizer
        from regatta.server.console.site import Site

        settings, wanted = self._settings, required_names_of(self._settings.api)
        if settings.admin_port.address_given:
            is_local = all(map(is_loopback, self._sockets))
            admission = ConsoleAuthorizer(settings, wanted, is_local=is_local)
        else:
            admission = LoopbackAuthorizer(settings, wanted, is_local=True)
        return Site(self._view, settings, admission)

    async def serve(self) -> None:
        """Record that the API port is serving, and wait until the admin port is, too."""
        self._clients_are_served.set()
        if self._opening is not None:
            await self._opening

    async def close(self) -> None:
        """Stop accepting requests, and end the requests in progress."""
        self._health.close()
        if self._opening is None:
            return
        if self._opening.done():
            await self._opening.result().close()
            return
        self._opening.cancel()
        for bound in self._sockets:
            bound.close()


def admin_port_tls(settings: Settings) -> ssl.SSLContext | None:
    """Return the TLS context of the admin port, or None if it uses plaintext."""
    api, admin_port = settings.api, settings.admin_port
    if not admin_port.encrypted:
        return None
    return tls_context(api.cert_filename, api.key_filename, admin_port.ca_filename, ["http/1.1"])


def admin_port_url(settings: Settings, address: Address) -> str:
    """Return the URL of the admin port, without a path."""
    return str(Endpoint(address, settings.admin_port.encrypted))
