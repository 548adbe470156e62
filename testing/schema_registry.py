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
from urllib.parse import parse_qsl, unquote, urlsplit
from uuid import UUID

from testing.daemon import Certificate, free_port

Response = tuple[int, Any]
APICURIO_PATH = "/apis/ccompat/v7"  # under which it also responds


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
        self.responses: dict[str, Response] = {}  # for single paths
        self.is_strict = False  # an id is only found with a subject that has it, or with none
        self._schemas: dict[str, list[dict[str, Any]]] = {}  # by context; ids count from 1 in each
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
        schemas = self._schemas.setdefault(context_of(subject), [])
        if schema not in schemas:
            schemas.append(schema)
        number = schemas.index(schema) + 1
        versions = self._subjects.setdefault(subject, [])
        if all(version["id"] != number for version in versions):
            place = {"subject": subject, "version": len(versions) + 1}
            versions.append({**schema, **place, "id": number, "guid": str(UUID(int=number))})
        return next(version for version in versions if version["id"] == number)

    def respond(self, path: list[str], subject: str, body: dict[str, Any] | None) -> Response:
        """Return the status and the content of the response to a request."""
        match path:
            case ["schemas", "ids" | "guids" as kind, name, *rest]:
                number = int(name) if kind == "ids" else UUID(name).int
                context = self._context_with(number, subject)
                if context is None or not 1 <= number <= len(self._schemas.get(context, ())):
                    return 404, {"error_code": 40403, "message": f"Schema {name} not found"}
                if rest == ["subjects"]:
                    return 200, [one for one in self._having(number) if context_of(one) == context]
                return 200, self._schemas[context][number - 1]
            case ["subjects", subject] | ["subjects", subject, "versions"] if body:
                return 200, self.register(subject, body)
            case ["subjects", subject, "versions", version]:
                if int(version) <= len(self._subjects.get(subject, ())):
                    return 200, self._subjects[subject][int(version) - 1]
                return 404, {"error_code": 40401, "message": f"Subject '{subject}' not found."}
        return 404, {"error_code": 404, "message": "HTTP 404 Not Found"}

    def _having(self, number: int) -> list[str]:
        """Return the subjects of all contexts that have an id, those of the default one first."""
        found = [
            name
            for name, versions in self._subjects.items()
            if any(version["id"] == number for version in versions)
        ]
        return sorted(found, key=context_of)

    def _context_with(self, number: int, subject: str) -> str | None:
        """Return the first context in which a subject has an id, or else the subject's own."""
        for name in self._having(number):
            if subject in (name, name.removeprefix(context_of(name))):
                return context_of(name)
        return None if subject and self.is_strict else context_of(subject)


def context_of(subject: str) -> str:
    """Return the prefix of a subject such as :.eu:orders-value, or "" in the default context."""
    return subject[: subject.rfind(":") + 1]


class Handler(BaseHTTPRequestHandler):
    """Passes a request to the registry."""

    def do_GET(self) -> None:
        """Respond to a request."""
        registry: StandInRegistry = self.server.registry  # type: ignore[attr-defined]
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        registry.is_responding.wait()
        url = urlsplit(self.path.removeprefix(APICURIO_PATH))
        path = [unquote(part) for part in url.path.split("/")[1:]]
        subject = dict(parse_qsl(url.query)).get("subject", "")
        if self.headers.get("Authorization", "") != registry.authorization:
            status, content = 401, {"error_code": 401, "message": "Unauthorized"}
        else:
            fixed = registry.failure or registry.responses.get(url.path)
            status, content = fixed or registry.respond(path, subject, json.loads(body or "null"))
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
