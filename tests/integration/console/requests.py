"""Sends requests to the console's JSON API in the same way as its pages."""

import http.client
import json
import ssl
from base64 import b64decode, b64encode
from typing import Any, NamedTuple

from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S


class Response(NamedTuple):
    """The status and JSON body of a response."""

    status: int
    fields: dict[str, Any]

    @property
    def problem(self) -> str:
        """The error message."""
        return str(self.fields["message"])


def b64(data: bytes) -> str:
    """Encode bytes as base64 for JSON."""
    return b64encode(data).decode()


def ask(
    node: Daemon,
    route: str,
    token: str = "",
    tls: ssl.SSLContext | None = None,
    headers: dict[str, str] | None = None,
    **fields: Any,
) -> Response:
    """Send a request to a route; bytes in *fields* are encoded as base64."""
    sent = {"Content-Type": "application/json"} | (headers or {})
    if token:
        sent["Authorization"] = f"Bearer {token}"
    encoded = {
        name: b64(field) if isinstance(field, bytes) else field for name, field in fields.items()
    }
    if tls is None:
        connection = http.client.HTTPConnection("127.0.0.1", node.rest_port, timeout=TIMEOUT_S)
    else:
        connection = http.client.HTTPSConnection(
            "localhost", node.rest_port, timeout=TIMEOUT_S, context=tls
        )
    try:
        connection.request("POST", f"/console/api/{route}", json.dumps(encoded), sent)
        response = connection.getresponse()
        return Response(response.status, json.loads(response.read()))
    finally:
        connection.close()


def names(response: Response, of: str = "tables") -> list[bytes]:
    """Return the names of tables or of entries."""
    assert response.status == 200, response
    found = response.fields[of]
    return [b64decode(name_of(one)) for one in found]


def name_of(entry: Any) -> str:
    """Return the name in a table object, a key entry or a bare key."""
    if isinstance(entry, dict):
        return str(entry["name"])
    return str(entry if isinstance(entry, str) else entry[0])
