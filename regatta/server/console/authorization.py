"""Console access control: only callers who could read the same data on the API port get in."""

from pathlib import Path

from aiohttp import web

from regatta.config import Settings
from regatta.server.admin.http1 import protocol_of
from regatta.server.net import RequiredNames
from regatta.server.net.client_identity import Peer

NEEDS_CERTIFICATE = (
    "the console is disabled: the API port requires client certificates, but the admin port does "
    "not verify the same ones. To enable it, use an https:// address for --rest.address and set "
    "--rest.ca-filename to the same file as --api.ca-filename"
)
NEEDS_PERMISSIONS = (
    "the console is disabled: {reason}, and no permissions are configured. To enable it, start the "
    "node with an ACL file (--api.access-filename)"
)
FORWARDING = ("Forwarded", "Via", "X-Forwarded-For", "X-Real-IP")  # headers that proxies add


class ConsoleAuthorizer:
    """Grants or denies console access, based on the settings of the API and admin ports."""

    def __init__(self, settings: Settings, wanted: RequiredNames, *, is_local: bool) -> None:
        """*wanted* holds the certificate names that the API port requires; see why_closed()."""
        self._closed = why_closed(settings, is_local=is_local)
        self._wanted = wanted
        self._same_certificates = takes_same_certificates(settings)
        self._is_guarded = settings.api.access_filename is not None or self._same_certificates

    def problem(self, request: web.BaseRequest) -> str:
        """Return why a request is rejected, or "" if the caller's permissions decide."""
        if self._closed:
            return self._closed
        if not self._is_guarded and any(name in request.headers for name in FORWARDING):
            # A proxy was most likely set up for the metrics alone.
            return NEEDS_PERMISSIONS.format(reason="this request came through a proxy")
        return self._wanted.problem(request.get_extra_info("peercert"))

    def caller(self, request: web.BaseRequest) -> Peer:
        """Return the caller, with a name only if the API port would accept its certificate."""
        peer = protocol_of(request).peer
        return peer if self._same_certificates else Peer(str(peer))


def why_closed(settings: Settings, *, is_local: bool) -> str:
    """Return why the console is disabled for everybody, or "" if access depends on the caller.

    *is_local* is whether only the node's own machine can reach the console.
    """
    api, admin_port = settings.api, settings.admin_port
    if api.ca_filename is not None:
        return "" if takes_same_certificates(settings) else NEEDS_CERTIFICATE
    if api.access_filename is not None:
        return ""
    if isinstance(api.address.where, Path):
        return NEEDS_PERMISSIONS.format(
            reason="not every local user may access the API's Unix socket"
        )
    if not is_local:
        return NEEDS_PERMISSIONS.format(reason=f"other machines can reach {admin_port.address}")
    return ""


def takes_same_certificates(settings: Settings) -> bool:
    """Return whether the admin port requires client certificates that the API port accepts."""
    wanted, shown = settings.api.ca_filename, settings.admin_port.ca_filename
    if wanted is None or shown is None or not settings.admin_port.encrypted:
        return False
    return wanted.resolve() == shown.resolve()
