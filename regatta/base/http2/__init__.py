"""HTTP/2 and gRPC without sockets.

A Session is the server side of one connection. Its owner passes it received data, and sends what
output() returns. A NativeHandler serves frequent calls without Python objects; all others are
passed to Python as a Call.

The modules are compiled; their source is in the same directory under ext/ (ext/regatta/base/http2).
"""

from regatta.base.http2._budget import (
    add_making,
    add_received,
    count_refusal,
    memory_is_spent,
    memory_is_tight,
    memory_state,
    set_memory_max,
)
from regatta.base.http2._call import Call
from regatta.base.http2._coding import compress, decompress
from regatta.base.http2._handler import NativeHandler
from regatta.base.http2._scheduler import Scheduler
from regatta.base.http2._session import Session
from regatta.base.http2._stream import live_streams

__all__ = [
    "Call",
    "NativeHandler",
    "Scheduler",
    "Session",
    "add_making",
    "add_received",
    "compress",
    "count_refusal",
    "decompress",
    "live_streams",
    "memory_is_spent",
    "memory_is_tight",
    "memory_state",
    "set_memory_max",
]
