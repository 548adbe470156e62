"""A client that sends compressed messages, and messages that are costly to decompress."""

import gzip
from types import ModuleType

import cramjam

from regatta.base.errors import RegattaError
from regatta.base.http2 import Call
from testing.h2peer import Peer, request_headers

MIB = 1 << 20
PATHS = [b"/test/Echo", b"/test/Call"]
CODINGS = ["gzip", "snappy", "zstd"]
KNOWN = b"identity,gzip,snappy,zstd"

MAGIC, SKIPPED = b"\x28\xb5\x2f\xfd", b"\x50\x2a\x4d\x18"
EMPTY = MAGIC + b"\0\x58\1\0\0"  # a window of 2 MiB, and an empty last block
SLOW_ZSTD = [
    EMPTY * 17,
    EMPTY * 100_000,
    (SKIPPED + bytes(4)) * 17,
    MAGIC + b"\0\x70\1\0\0",  # a window of 16 MiB
    MAGIC + b"\0\x88\1\0\0",
    MAGIC + b"\0\x58" + bytes(3 * 20_000) + b"\1\0\0",
]


def pack(coding: str, message: bytes) -> bytes:
    match coding:
        case "gzip":
            return gzip.compress(message)
        case "snappy":
            return bytes(cramjam.snappy.compress(message))
        case "zstd":
            return bytes(cramjam.zstd.compress(message))
    return message


def encoded_by(coding: str | bytes, path: bytes = b"/test/Echo") -> list[tuple[bytes, bytes]]:
    name = coding if isinstance(coding, bytes) else coding.encode()
    return request_headers(path, (b"grpc-encoding", name), (b"grpc-accept-encoding", KNOWN))


def reflect(call: Call) -> None:
    """Echo each message of a call, as a Python handler."""

    def go_on() -> None:
        try:
            while (message := call.next_message()) is not None:
                call.send_message(message)
        except RegattaError as error:
            call.finish(error.code, str(error))
            return
        if call.ended:
            call.finish(0)

    call.listener = go_on
    go_on()


def wide_peer(echo: ModuleType) -> Peer:
    made = Peer(echo.Echo(), reflect, settings={4: 16 * MIB})
    made.client.set_local_window_size(16 * MIB)
    return made


def settle(both: Peer) -> None:
    """Run iterations of the event loop until the session has no more output."""
    asked = -1
    while both.output_asks != asked:
        asked = both.output_asks
        both.exchange()
