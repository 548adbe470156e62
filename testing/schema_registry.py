"""A local stand-in for a Schema Registry, which can also fail on request.

It has the part of Confluent's API that the serializers and deserializers use, and returns schemas
as they were registered.
"""

import json
import ssl
import threading
from base64 import b64encode
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Self
from urllib.parse import unquote, urlsplit
from uuid import UUID

from testing.daemon import Certificate, free_port

Response = tuple[int, Any]


class StandInRegistry:
    """An HTTP server in a thread. Its schemas and its port outlast a restart."""

    def __init__(self, certificate: Certificate | None = None, credentials: str = "") -> None:
        """Serve TLS with a *certificate*, and require *credentials* such as user:password."""
        self._certificate, self._port = certificate, free_port()
        self.url = f"{'https' if certificate else 'http'}://127.0.0.1:{self._port}"
        self.authorization = credentials and f"Basic {b64encode(credentials.encode()).decode()}"
        self.failure: Response | None = None  # the response to every request
        self.is_responding = threading.Event()
        self.is_responding.set()
        self._schemas: list[dict[str, Any]] = []
        self._subjects: dict[str, list[dict[str, Any]]] = {}
        self._server: ThreadingHTTPServer | None = None

    def start(self) -> None:
        """Start listening."""
        self._server = ThreadingHTTPServer(("127.0.0.1", self._port), Handler)
        self._server.registry = self  # type: ignore[attr-defined]
        if self._certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(self._certificate.certificate_path, self._certificate.key_path)
            self._server.socket = context.wrap_socket(self._server.socket, server_side=True)
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()

    def stop(self) -> None:
        """Stop listening, so that connections are refused."""
        self.is_responding.set()
        if self._server:
            self._server.shutdown()
            self._server.server_close()
            self._server = None

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def register(self, subject: str, schema: dict[str, Any]) -> dict[str, Any]:
        """Add a version to a subject unless it has it, and return it with its id."""
        if schema not in self._schemas:
            self._schemas.append(schema)
        number = self._schemas.index(schema) + 1
        versions = self._subjects.setdefault(subject, [])
        if all(one["id"] != number for one in versions):
            place = {"subject": subject, "version": len(versions) + 1}
            versions.append({**schema, **place, "id": number, "guid": str(UUID(int=number))})
        return next(one for one in versions if one["id"] == number)

    def respond(self, path: list[str], body: dict[str, Any] | None) -> Response:
        """Return the status and the content of the response to a request."""
        match path:
            case ["schemas", "ids" | "guids" as kind, name]:
                number = int(name) if kind == "ids" else UUID(name).int
                if 1 <= number <= len(self._schemas):
                    return 200, self._schemas[number - 1]
                return 404, {"error_code": 40403, "message": f"Schema {name} not found"}
            case ["subjects", subject] | ["subjects", subject, "versions"] if body:
                return 200, self.register(subject, body)
            case ["subjects", subject, "versions", version]:
                if int(version) <= len(self._subjects.get(subject, ())):
                    return 200, self._subjects[subject][int(version) - 1]
                return 404, {"error_code": 40401, "message": f"Subject '{subject}' not found."}
        return 404, {"error_code": 404, "message": "HTTP 404 Not Found"}


class Handler(BaseHTTPRequestHandler):
    """Passes a request to the registry."""

    def do_GET(self) -> None:
        """Respond to a request."""
        registry: StandInRegistry = self.server.registry  # type: ignore[attr-defined]
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        registry.is_responding.wait()
        path = [unquote(part) for part in urlsplit(self.path).path.split("/")[1:]]
        if self.headers.get("Authorization", "") != registry.authorization:
            status, content = 401, {"error_code": 401, "message": "Unauthorized"}
        else:
            status, content = registry.failure or registry.respond(path, json.loads(body or "null"))
        data = content if isinstance(content, bytes) else json.dumps(content).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def do_POST(self) -> None:
        """Respond to a request with a body."""
        self.do_GET()

    def log_message(self, format: str, *arguments: Any) -> None:
        """Log nothing."""
