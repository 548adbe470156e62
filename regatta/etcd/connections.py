"""How the connections of the etcd port differ from those of the API port, in every process."""

import json

from regatta.base import limits
from regatta.base.errors import HTTP_STATUS, Code, RegattaError, Unimplemented
from regatta.base.http2 import Call, NativeHandler
from regatta.etcd.errors import translated
from regatta.etcd.request_limits import RequestLimits
from regatta.etcd.routes import REQUEST_STREAMS, paths_of

JSON = [(b"content-type", b"application/json")]


def configure(handler: NativeHandler, allowed: RequestLimits) -> None:
    """Let the connections of *handler* take streamed bodies, and the requests that are allowed."""
    handler.streamed_paths = paths_of(REQUEST_STREAMS)
    handler.allow_large_messages(b"/etcdserverpb.KV/", allowed.message_bytes)


def streams_max(calls_max: int) -> int:
    """Return the limit on the streams of a connection, of which *calls_max* are always left."""
    return limits.etcd_streams_max + calls_max


def is_websocket(call: Call) -> bool:
    """Return whether a request asks to become a WebSocket."""
    return any(name == b"upgrade" and b"websocket" in value.lower() for name, value in call.headers)


def no_websockets() -> RegattaError:
    """Return the error for such a request."""
    return Unimplemented(
        "Regatta does not support WebSockets: send the requests in the body of a POST, or use gRPC"
    )


def error_body(code: Code, text: str) -> bytes:
    """Return an error in the form of etcd's gateway."""
    fields = {"error": text, "code": int(code), "message": text}
    return json.dumps(fields, separators=(",", ":")).encode()


def refuse(call: Call, error: RegattaError) -> None:
    """End a call whose response has not begun, or a gRPC call, with an error in etcd's form."""
    error = translated(error)
    if call.is_grpc:
        call.finish(error.code, str(error))
    else:
        call.respond(HTTP_STATUS[error.code], JSON, error_body(error.code, str(error)))
