"""A proxy in front of an S3 server, through which a test makes it behave as other servers do."""

import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from email.message import Message
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple
from urllib.parse import parse_qsl, urlsplit


class Request(NamedTuple):
    method: str
    path: str
    query: dict[str, str]
    headers: Message


class Response(NamedTuple):
    status: int
    body: bytes = b""
    headers: tuple[tuple[str, str], ...] = ()


# Returns the response to a request; its second argument asks the real server.
Behaviour = Callable[[Request, Callable[[], Response]], Response]


def error(status: int, code: str) -> Response:
    return Response(status, f"<Error><Code>{code}</Code></Error>".encode())


@contextmanager
def proxy(port: int, behaviour: Behaviour) -> Iterator[str]:
    """Yield the URL of a proxy for the server at a local port."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))

            def forward() -> Response:
                with closing(HTTPConnection("127.0.0.1", port)) as connection:
                    connection.request(self.command, self.path, body, dict(self.headers))
                    found = connection.getresponse()
                    return Response(found.status, found.read(), tuple(found.getheaders()))

            url = urlsplit(self.path)
            query = dict(parse_qsl(url.query, keep_blank_values=True))
            response = behaviour(Request(self.command, url.path, query, self.headers), forward)
            headers = dict(response.headers)
            headers.pop("Transfer-Encoding", None)
            if self.command != "HEAD" or not headers:
                headers["Content-Length"] = str(len(response.body))
            self.send_response_only(response.status)
            for name, value in headers.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(b"" if self.command == "HEAD" else response.body)

        do_PUT = do_POST = do_DELETE = do_HEAD = do_GET  # noqa: N815

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.handle_error = lambda *_: None  # a restore drops responses that it no longer needs
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
