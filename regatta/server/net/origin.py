"""Rejects cross-site requests, which browsers send on behalf of pages from other sites.

A page of any site can make the browser send requests to any port that the browser reaches, some of
them without a preflight request. Browsers name the site of the page in `Origin` (RFC 6454) and
`Sec-Fetch-Site` (W3C Fetch Metadata); other clients send neither.

With DNS rebinding, a site points its own name at a loopback address after its page was loaded, so
that its requests appear to be same-origin. So a node on a loopback address also checks the host
name of requests. A container's published port leads from the host's loopback address to another
address, so --api.check-hosts extends the check to all addresses.

Pages of the origins in --api.allowed-origins are exempt from the first check.
"""

import os
import re
import socket
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache, partial
from ipaddress import ip_address
from pathlib import Path
from typing import Any, Self

from regatta.base.errors import PermissionDenied
from regatta.base.http2 import Call
from regatta.base.pem import PemFile
from regatta.base.printable import printable
from regatta.server.net import cors
from regatta.server.net.client_certificates import ANY, RequiredNames
from regatta.server.net.refusals import refuse

shown_chars_max = 100  # of a header, in an error text
own_sites = ("none", "same-origin")
OLD_ADDRESS = re.compile(r"[0-9][0-9a-fx.]*", re.ASCII)
standard_ports = {"http": ":80", "https": ":443"}


class Hosts:
    """The host names that a node accepts, and the origins that it allows."""

    def __init__(
        self,
        allowed: Sequence[str],
        cert_file: Path | None,
        origins: Sequence[str] = (),
        *,
        apply_to_grpc: bool = True,
        apply_everywhere: bool = False,
    ) -> None:
        """Accept addresses, `localhost`, the names in *allowed*, and those in the certificate.

        *origins* are written as browsers send them. Without *apply_everywhere*, names are only
        checked on loopback.
        """
        self.origins, self.apply_to_grpc = frozenset(origins), apply_to_grpc
        self._apply_everywhere = apply_everywhere
        self._allowed = frozenset(name.lower().rstrip(".") for name in allowed)
        self._cert_file = cert_file

    def __contains__(self, host: str) -> bool:
        """Return whether *host*, which may have a port, is accepted."""
        name = name_of(host)
        if name in self._allowed or name == "localhost" or name.endswith(".localhost"):
            return True
        return is_address(name) or self._is_certified(name)

    def apply_to(self, listening: socket.socket) -> bool:
        """Return whether host names are checked on a socket. Browsers reach no Unix socket."""
        if self._apply_everywhere:
            return listening.family != socket.AF_UNIX
        return is_loopback(listening)

    def _is_certified(self, name: str) -> bool:
        if self._cert_file is None:
            return False
        # The file's status is part of the cache key, since the file may be replaced.
        try:
            found = os.stat(self._cert_file)
        except OSError:
            return False
        names = certified_names(self._cert_file, found.st_mtime_ns, found.st_size)
        return name in names or f"*.{name.partition('.')[2]}" in names


class Guard:
    """Checks the requests of one port."""

    def __init__(
        self,
        hosts: Hosts | None = None,
        required_names: RequiredNames = ANY,
        origins: frozenset[str] = frozenset(),
    ) -> None:
        """Without *hosts*, requests may have any host name. *origins* may send requests."""
        self._origins = origins
        self._hosts = hosts
        self._required_names = required_names

    @classmethod
    def of(
        cls,
        sockets: Iterable[socket.socket],
        hosts: Hosts | None,
        required_names: RequiredNames = ANY,
    ) -> Self:
        """Return the guard for a port; it checks host names if *hosts* apply to all *sockets*."""
        if hosts is None:
            return cls(None, required_names)
        checked = hosts if all(map(hosts.apply_to, sockets)) else None
        return cls(checked, required_names, hosts.origins)

    def certificate_problem(self, certificate: Mapping[str, Any] | None) -> str:
        """Return why all requests of a client with this certificate are rejected, or ""."""
        return self._required_names.problem(certificate)

    @property
    def checks_hosts(self) -> bool:
        """Whether the host names of requests are checked."""
        return self._hosts is not None

    def accepts_host(self, host: bytes) -> bool:
        """Return whether the host name of a request is accepted."""
        return not self.problem([host.decode("latin-1")], (), ())

    def problem(
        self, hosts: Iterable[str], origins: Iterable[str], fetch_sites: Iterable[str]
    ) -> str:
        """Return why a request with these headers is rejected, or "".

        An allowed origin counts as the node's own, as it does behind a proxy that changes `Host`.
        """
        hosts = list(hosts)
        for site in fetch_sites:
            if site.strip().lower() not in own_sites:
                return refusal("Sec-Fetch-Site", site)
        for origin in origins:
            if origin not in self._origins and not any(
                is_same_host(origin, host) for host in hosts
            ):
                return refusal("Origin", origin)
        for host in hosts:
            if self._hosts is not None and host and host not in self._hosts:
                return (
                    f"Host: {shown(host)} is not a name of this node: use localhost, its address "
                    "or a name in its certificate, or add the name to --api.allowed-hosts"
                )
        return ""

    def guard_calls(self, on_call: Callable[[Call], None]) -> Callable[[Call], None]:
        """Return a handler for calls that rejects them or passes them to *on_call*."""

        def check(call: Call) -> None:
            if call.needs_check:
                origins = values(call, b"origin")
                is_allowed = len(origins) == 1 and origins[0] in self._origins
                if is_allowed:
                    call.added_headers = cors.response_headers(origins[0].encode())
                sites = [] if is_allowed else values(call, b"sec-fetch-site")
                is_exempt = call.is_grpc and self._hosts and not self._hosts.apply_to_grpc
                hosts = [] if is_exempt else [call.authority.decode("latin-1")]
                if problem := self.problem(hosts, origins, sites):
                    refuse(call, PermissionDenied(problem))
                    return
                call.trust_authority()
                if is_allowed and cors.serve_preflight(call):
                    return
            on_call(call)

        check.scheduler = getattr(on_call, "scheduler", None)  # type: ignore[attr-defined]
        return check


def refuse_all(problem: str) -> Callable[[Call], None]:
    """Return a handler that rejects all calls of a connection."""
    return partial(refuse, error=PermissionDenied(problem))


def refusal(header: str, value: str) -> str:
    """Return the error message for a cross-site request."""
    return (
        f"{header}: {shown(value)} indicates a cross-site request: browsers may only send requests "
        "from this host's own pages. To allow a page of another origin, or behind a proxy, add its "
        "origin to --api.allowed-origins. If you followed a link, paste its address instead; "
        "other clients should omit this header"
    )


def values(call: Call, name: bytes) -> list[str]:
    """Return the values of all headers of a call that are named *name*."""
    return [value.decode("latin-1") for header, value in call.headers if header == name]


def shown(text: str) -> str:
    """Return a header's value for an error text."""
    return printable(text[:shown_chars_max])


def is_same_host(origin: str, host: str) -> bool:
    """Return whether an origin, scheme://host[:port], has the host and port of the request.

    The schemes may differ, since a proxy may have terminated TLS.
    """
    scheme, found, netloc = origin.strip().lower().partition("://")
    standard = standard_ports.get(scheme, "")
    host = host.strip().lower()
    return bool(found and host) and netloc.removesuffix(standard) == host.removesuffix(standard)


def name_of(host: str) -> str:
    """Return a host in lower case without port, and an IPv6 address without brackets."""
    host = host.strip().lower()
    if host.startswith("["):
        return host[1:].partition("]")[0]
    return host.rpartition(":")[0].rstrip(".") if ":" in host else host.rstrip(".")


def is_loopback(listening: socket.socket) -> bool:
    """Return whether a socket listens on a loopback address; a Unix socket does not."""
    return is_loopback_name(listening.getsockname())


def is_loopback_name(name: object) -> bool:
    """Return whether the name of a socket, as getsockname() returns it, is a loopback address."""
    return isinstance(name, tuple) and ip_address(name[0].partition("%")[0]).is_loopback


def is_address(name: str) -> bool:
    """Return whether *name* is an IP address, which cannot be used for DNS rebinding.

    Some programs send an address as it was typed: 127.1, or a single number.
    """
    try:
        return bool(socket.inet_aton(name) if OLD_ADDRESS.fullmatch(name) else ip_address(name))
    except (ValueError, OSError):
        return False


@lru_cache(maxsize=1)
def certified_names(cert_file: Path, _changed_ns: int, _size: int) -> frozenset[str]:
    """Return the DNS names in a file's certificates; empty if it cannot be read."""
    # Imported here, since it is rarely needed.
    from cryptography import x509

    found = set[str]()
    with suppress(OSError, ValueError):
        for text in PemFile(cert_file).certificates:  # CA certificates have no names
            with suppress(x509.ExtensionNotFound):
                extensions = x509.load_pem_x509_certificate(text.encode()).extensions
                names = extensions.get_extension_for_class(x509.SubjectAlternativeName).value
                found.update(name.lower() for name in names.get_values_for_type(x509.DNSName))
    return frozenset(found)
