"""The transports over which a method can be called, and whether a request was authorized."""

import json
from collections.abc import Callable
from http.client import HTTPResponse

from google.protobuf.json_format import MessageToJson
from google.protobuf.message import Message

from regatta.base.errors import HTTP_STATUS, Code
from regatta.server.api.rest_routes import ROUTES
from tests.integration.auth.files import Headers
from tests.integration.daemon.raw_http2 import H2, connected, frame
from tests.integration.workers.processes import Node

REST_PATHS = {route.grpc_path: path for path, route in ROUTES.items()}
REFUSALS = {Code.UNAUTHENTICATED: "unknown", Code.PERMISSION_DENIED: "denied"}
# Calls a method by its gRPC path; returns "unknown", "denied" or "allowed", and the error message.
Way = Callable[[str, Message, Headers], tuple[str, str]]


def outcome(code: int) -> str:
    """Map a gRPC code to an outcome; other errors arise after authorization, so are "allowed"."""
    return REFUSALS.get(Code(code), "allowed")


def by_grpc(connection: H2) -> Way:
    def ask(path: str, request: Message, headers: Headers) -> tuple[str, str]:
        found, _ = connection.ask(path, frame(request.SerializeToString()), more=headers)
        return outcome(int(found["grpc-status"])), found.get("grpc-message", "")

    return ask


def read_rest(status: int, body: bytes) -> tuple[str, str]:
    """Return the outcome of a REST response, and check that its status matches its gRPC code."""
    if status == 200:
        return "allowed", ""
    reported = json.loads(body)
    assert HTTP_STATUS[reported["code"]] == status
    return outcome(reported["code"]), reported["message"]


def by_http2(connection: H2) -> Way:
    def ask(path: str, request: Message, headers: Headers) -> tuple[str, str]:
        body = MessageToJson(request).encode()
        found, response = connection.ask(REST_PATHS[path], body, None, more=headers)
        return read_rest(int(found[":status"]), response)

    return ask


def by_http1(node: Node, process: int) -> Way:
    """Return a transport over an HTTP/1.1 connection that *process* has accepted."""
    connection = connected(node, "http/1.1")
    while node.process_of(connection.getsockname()[1]) != process:
        connection.close()
        connection = connected(node, "http/1.1")

    def ask(path: str, request: Message, headers: Headers) -> tuple[str, str]:
        body = MessageToJson(request).encode()
        lines = [f"POST {REST_PATHS[path]} HTTP/1.1", "Host: localhost"]
        lines += [f"{name.decode()}: {value.decode()}" for name, value in headers]
        head = "\r\n".join([*lines, f"Content-Length: {len(body)}", "", ""])
        connection.sendall(head.encode() + body)
        response = HTTPResponse(connection)
        response.begin()
        return read_rest(response.status, response.read())

    return ask
