"""Restricts which certificates signed by the client CA are accepted."""

from collections.abc import Mapping
from ipaddress import ip_address
from typing import Any, NamedTuple

from regatta.base.printable import printable
from regatta.server.net.identify import common_name


class RequiredNames(NamedTuple):
    """The names that a client's certificate must have; an empty name accepts any."""

    common_name: str = ""
    hostname: str = ""

    def problem(self, certificate: Mapping[str, Any] | None) -> str:
        """Return why a client with this verified certificate is rejected, or ""."""
        shown = common_name(certificate)
        if self.common_name and shown != self.common_name:
            return f'the certificate of "{printable(shown)}" does not match --api.allowed-cn'
        if self.hostname and not is_for(certificate or {}, self.hostname):
            return (
                f'the certificate of "{printable(shown)}" is not valid for the host in '
                "--api.allowed-hostname"
            )
        return ""


ANY = RequiredNames()


def is_for(certificate: Mapping[str, Any], host: str) -> bool:
    """Return whether a certificate is valid for a host name or address (RFC 6125, 6.4)."""
    host = host.lower().rstrip(".")
    found = {
        str(ip_address(name)) if kind == "IP Address" else name.lower()
        for kind, name in certificate.get("subjectAltName", ())
        if kind in ("DNS", "IP Address")
    }
    return host in found or f"*.{host.partition('.')[2]}" in found
