"""Ends calls with errors."""

from regatta.base.error_encoding import DETAILS_TRAILER, as_grpc, as_json
from regatta.base.errors import RegattaError
from regatta.base.http2 import Call


def refuse(call: Call, error: RegattaError) -> None:
    """End a gRPC call, or a plain request whose response has not begun."""
    if call.is_grpc:
        message, details = as_grpc(error)
        call.finish(error.code, message, [(DETAILS_TRAILER, details)])
    else:
        call.respond(error.http_status, [(b"content-type", b"application/json")], as_json(error))
