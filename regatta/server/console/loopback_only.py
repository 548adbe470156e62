"""Keeps the console on loopback while the admin port has its default address.

The image's default is all addresses, for probes and Prometheus. That must not expose the data.
"""

from aiohttp import web

from regatta.server.admin.port import arrived_on_loopback
from regatta.server.console.authorization import ConsoleAuthorizer

NEEDS_ADDRESS = (
    "the console is disabled for other machines. To enable it, start the node with --rest.address "
    "and an ACL file (--api.access-filename)"
)


class LoopbackAuthorizer(ConsoleAuthorizer):
    """Also rejects the requests that did not arrive on loopback."""

    def problem(self, request: web.BaseRequest) -> str:
        """Return why a request is rejected, or "" if the caller's permissions decide."""
        return super().problem(request) if arrived_on_loopback(request) else NEEDS_ADDRESS
