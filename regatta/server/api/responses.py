"""Response helpers shared by the router, REST and the reader processes."""

import asyncio
import logging
from collections.abc import Collection

from regatta.base import effects, limits
from regatta.base.errors import Code, Internal, Reason, RegattaError, Unavailable, Unimplemented
from regatta.base.http2 import Call, compress

log = logging.getLogger("server.api")

stopping = "the server is stopping"
joined_in_thread_bytes_min = limits.MIB  # for less, bytes.join holds the GIL


def server_stopping(text: str = stopping) -> Unavailable:
    """Return the error for a call that a shutdown ends."""
    return Unavailable(text, reason=Reason.NODE_STOPPING)


def explain(error: Exception, name: str) -> RegattaError:
    """Return the error to send for the running request *name*, which has failed with *error*.

    Damaged data and unexpected exceptions are also logged.
    """
    if not isinstance(error, RegattaError):
        log.error("request failed unexpectedly: %s", name, exc_info=error)
        return Internal("internal error")
    if error.code is Code.DATA_LOSS:
        log.error("DATA_LOSS in %s: %s", name, error)
    return effects.current().settle(error)


def unknown_method(path: bytes, methods: Collection[bytes]) -> Unimplemented:
    """Return the error for a *path* that is not one of the served *methods*."""
    return Unimplemented(why_unknown(path, methods), reason=Reason.UNKNOWN_METHOD)


def why_unknown(path: bytes, methods: Collection[bytes]) -> str:
    """Return the error message for a *path* that is not one of the served *methods*."""
    root, _, rest = path.partition(b"/")
    service, slash, method = rest.rpartition(b"/")
    if root or not slash:
        return f"malformed method name: {text_of(path)}"
    if any(served.split(b"/")[1] == service for served in methods):
        return f"unknown method {text_of(method)} for service {text_of(service)}"
    return f"unknown service {text_of(service)}"


async def send(call: Call, message: bytes) -> None:
    """Send a response message. A long one is compressed in a thread, and copied in chunks."""
    packed = None
    if call.response_encoding != "identity" and len(message) > limits.slice_bytes_max:
        packed = await asyncio.to_thread(compress, call.response_encoding, message)
    message, is_compressed = packed or message, packed is not None
    if len(message) <= (size := limits.response_chunk_bytes):
        call.send_message(message, compressed=is_compressed)
        return
    start = 0
    try:
        while len(message) - start > size:
            call.send_part(message, start, size, compressed=is_compressed)
            start += size
            await asyncio.sleep(0)
    finally:  # also after a timeout, whose status must follow a complete message
        call.send_part(message, start, len(message), compressed=is_compressed)


async def joined(*parts: bytes) -> bytes:
    """Concatenate the parts of a response; long ones in a thread, which releases the GIL."""
    if sum(map(len, parts)) < joined_in_thread_bytes_min:
        return b"".join(parts)
    return await asyncio.to_thread(b"".join, parts)


def text_of(data: bytes) -> str:
    """Decode bytes that should be ASCII."""
    return data.decode("utf-8", "replace")
