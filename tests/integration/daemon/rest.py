"""REST clients for tests of a daemon."""

import base64
import http.client
import json
import ssl
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S

RANGE, PUT, DELETE = "/v1/kv/range", "/v1/kv/put", "/v1/kv/deleterange"


class Response(NamedTuple):
    """An HTTP response, with header names in lower case."""

    status: int
    headers: dict[str, str]
    body: bytes

    @property
    def json(self) -> Any:
        """The body, decoded."""
        return json.loads(self.body)


Send = Callable[[Daemon, str, str, Mapping[str, str], bytes], Response]


def send_http1(
    daemon: Daemon, method: str, path: str, headers: Mapping[str, str], body: bytes
) -> Response:
    """Send one request over HTTP/1.1."""
    trust = ssl.create_default_context(cafile=str(daemon.certificate.certificate_path))
    trust.set_alpn_protocols(["http/1.1"])
    connection = http.client.HTTPSConnection(
        "localhost", daemon.port, timeout=TIMEOUT_S, context=trust
    )
    try:
        connection.request(method, path, body, dict(headers))
        response = connection.getresponse()
        found = {name.lower(): value for name, value in response.getheaders()}
        return Response(response.status, found, response.read())
    finally:
        connection.close()


class Client:
    """A client for a daemon's REST routes that uses one HTTP version."""

    def __init__(self, daemon: Daemon, send: Send) -> None:
        self.daemon = daemon
        self._send = send

    def send(
        self, method: str, path: str, body: bytes = b"", headers: Mapping[str, str] | None = None
    ) -> Response:
        """Send an arbitrary request."""
        return self._send(self.daemon, method, path, headers or {}, body)

    def post(self, path: str, **fields: Any) -> Response:
        """Send *fields* as JSON, bytes as base64."""
        message = {
            name: encoded(value) if isinstance(value, bytes) else value
            for name, value in fields.items()
        }
        return self.send("POST", path, json.dumps(message).encode())


def encoded(data: bytes) -> str:
    """Return *data* encoded as base64."""
    return base64.b64encode(data).decode()
