"""Who may use the console: only those who may read the same at the clients' port."""

from pathlib import Path

from aiohttp import web

from regatta.config import Settings
from regatta.server.net import RequiredNames
from regatta.server.net.client_identity import Peer
from regatta.server.net.http1 import protocol_of

NEEDS_CERTIFICATE = (
    "the console is closed: clients of this node must show certificates, and nobody does here. "
    "To open it, have --rest.address begin with https:// and set --rest.ca-filename to the file "
    "of --api.ca-filename"
)
NEEDS_RIGHTS = (
    "the console is closed: {reason}, and nothing says who may read what. To open it, start the "
    "node with a file of rights (--api.access-filename)"
)
FORWARDING = ("Forwarded", "Via", "X-Forwarded-For", "X-Real-IP")  # headers that proxies add


class ConsoleAuthorizer:
    """Decides by the settings of the clients' port and the operators' port."""

    def __init__(self, settings: Settings, wanted: RequiredNames, *, is_local: bool) -> None:
        """*wanted* is what the clients' port asks of certificates; see why_closed()."""
        self._closed = why_closed(settings, is_local=is_local)
        self._wanted = wanted
        self._same_certificates = takes_same_certificates(settings)
        self._is_guarded = settings.api.access_filename is not None or self._same_certificates

    def problem(self, request: web.BaseRequest) -> str:
        """Return why a request is refused, "" if it depends on the caller's rights."""
        if self._closed:
            return self._closed
        if not self._is_guarded and any(name in request.headers for name in FORWARDING):
            # A proxy was most likely set up for the metrics alone.
            return NEEDS_RIGHTS.format(reason="this request comes by a proxy")
        return self._wanted.problem(request.get_extra_info("peercert"))

    def caller(self, request: web.BaseRequest) -> Peer:
        """Return who asks; a name only if a certificate proves it that clients could show."""
        peer = protocol_of(request).peer
        return peer if self._same_certificates else Peer(str(peer))


def why_closed(settings: Settings, *, is_local: bool) -> str:
    """Return why nobody is shown anything, "" if it depends on who asks.

    *is_local* is whether only the node's own machine can reach the console.
    """
    api, operators = settings.api, settings.operators
    if api.ca_filename is not None:
        return "" if takes_same_certificates(settings) else NEEDS_CERTIFICATE
    if api.access_filename is not None:
        return ""
    if isinstance(api.address.where, Path):
        return NEEDS_RIGHTS.format(reason="not everybody here may use the clients' Unix socket")
    if not is_local:
        return NEEDS_RIGHTS.format(reason=f"other machines can reach {operators.address}")
    return ""


def takes_same_certificates(settings: Settings) -> bool:
    """Tell whether callers have shown a certificate that the clients' port would accept."""
    wanted, shown = settings.api.ca_filename, settings.operators.ca_filename
    if wanted is None or shown is None or not settings.operators.encrypted:
        return False
    return wanted.resolve() == shown.resolve()
