"""Network endpoints: a host and port or a Unix socket path, with or without TLS."""

import re
from dataclasses import dataclass
from pathlib import Path

from regatta.config.flags import Address, Kind, parse_address
from regatta.config.paths import parse_path

URL = re.compile(r"(?P<scheme>https?|unixs?):(?P<rest>[/~$].*)", re.IGNORECASE | re.DOTALL)


@dataclass(frozen=True, slots=True)
class Endpoint:
    """An address to listen on or connect to; str() returns its URL."""

    where: Address | Path
    encrypted: bool

    @property
    def scheme(self) -> str:
        """Return http, https, unix or unixs."""
        name = "unix" if isinstance(self.where, Path) else "http"
        return name + ("s" if self.encrypted else "")

    def __str__(self) -> str:
        return f"{self.scheme}://{self.where}"


def parse_endpoint(text: str) -> Endpoint:
    """Parse a URL, or host:port, which implies https.

    Raises ValueError for an unknown scheme, a missing port, or a path in an http(s) URL.
    """
    url = URL.fullmatch(text)
    if url is None:
        return Endpoint(parse_address(text), encrypted=True)
    scheme, rest = url["scheme"].lower(), url["rest"]
    if scheme.startswith("unix"):
        return Endpoint(parse_socket_path(rest), encrypted=scheme == "unixs")
    if not rest.startswith("//"):
        raise ValueError(text)
    return Endpoint(parse_address(rest[2:].removesuffix("/")), encrypted=scheme == "https")


def parse_http_url(text: str) -> Endpoint:
    """Parse an http:// or https:// URL, or host:port, which implies http.

    Raises ValueError for anything else.
    """
    if "/" not in text:
        return Endpoint(parse_address(text), encrypted=False)
    if not text.startswith(("http://", "https://")):
        raise ValueError(text)
    return parse_endpoint(text)


def parse_socket_path(text: str) -> Path:
    """Return the path after "unix:"; the URL's empty host, as in unix:///run, is dropped."""
    if text.startswith("//"):
        text = text[2:]
    path = Path(parse_path(text))
    # A host, as in unix://run/regatta.sock, most likely means that a slash is missing.
    if not path.is_absolute() or not path.name or text.endswith("/"):
        raise ValueError(text)
    return path


def checked_endpoint(text: str) -> str:
    """Return *text* unchanged, so that a missing scheme can be told. Raises ValueError."""
    parse_endpoint(text)
    return text


ENDPOINT = Kind(
    "address",
    "host:port or a URL with http, https, unix or unixs",
    parse_endpoint,
    "localhost:8443, http://localhost:8443 or unix:///run/regatta.sock",
    has_empty=True,
    empty=None,
)
ENDPOINT_TEXT = Kind(
    "address",
    "host:port or a URL with http, https, unix or unixs",
    checked_endpoint,
    "127.0.0.1:2379 or http://127.0.0.1:2379",
    has_empty=True,
    empty="",
)
HTTP_URL = Kind(
    "URL",
    "host:port or a URL with http or https",
    parse_http_url,
    "http://127.0.0.1:8079",
    has_empty=True,
    empty=None,
)
