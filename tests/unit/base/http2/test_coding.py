"""Compressed messages: round trips in every encoding, limits, and rejected messages."""

import gzip
import random
from types import ModuleType

import cramjam
import pytest
from hypothesis import given, settings, strategies as st

from regatta.base.errors import Internal, RegattaError, ResourceExhausted
from regatta.base.http2 import compress, decompress
from regatta.base.limits import request_bytes_max
from testing.h2peer import Peer, frame, peer, request_headers
from testing.selection import examples, mostly_long
from tests.unit.base.http2.coding import (
    CODINGS,
    EMPTY,
    KNOWN,
    MIB,
    PATHS,
    SKIPPED,
    SLOW_ZSTD,
    encoded_by,
    pack,
    reflect,
    settle,
    wide_peer,
)

PACKED_BYTES_MIN = 4096
PACKED_BYTES_MAX = 512 << 10  # in an iteration of the event loop
WIDE = {"settings": {4: 16 * MIB}}  # the client's windows


def unpack(coding: str, message: bytes) -> bytes:
    match coding:
        case "gzip":
            return gzip.decompress(message)
        case "snappy":
            return bytes(cramjam.snappy.decompress(message))
        case "zstd":
            return bytes(cramjam.zstd.decompress(message))
    return message


@pytest.fixture
def both(echo: ModuleType) -> Peer:
    """A session that serves /test/Echo natively and everything else in Python."""
    made = wide_peer(echo)
    yield made
    made.session.close()


messages = st.one_of(
    st.binary(max_size=100),
    st.builds(bytes.__mul__, st.binary(min_size=1, max_size=50), st.integers(1, 3000)),
)


@settings(max_examples=examples(150))
@given(st.sampled_from(CODINGS), st.sampled_from(PATHS), messages)
def test_message_round_trips_in_every_encoding(
    echo: ModuleType, coding: str, path: bytes, message: bytes
) -> None:
    with peer(echo.Echo(), reflect, **WIDE) as p:
        p.client.set_local_window_size(16 * MIB)
        response = p.ask(frame(pack(coding, message), flags=1), encoded_by(coding, path))
        assert response.status == 0
        ((flag, body),) = response.flagged_messages
        assert (unpack(coding, body) if flag else body) == message
        if flag:
            assert response.headers[b"grpc-encoding"] == coding.encode()
            assert len(body) < len(message)


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize("coding", CODINGS)
def test_response_is_compressed_only_if_worthwhile(both: Peer, path: bytes, coding: str) -> None:
    noise = bytes(cramjam.zstd.compress(bytes(range(256)) * 99)) * 30  # already compressed
    for message, is_packed in (
        (b"a" * (PACKED_BYTES_MIN - 1), False),
        (b"a" * PACKED_BYTES_MIN, True),
        (b"a" * PACKED_BYTES_MAX, True),
        (b"a" * (PACKED_BYTES_MAX + 1), False),
        (noise[: PACKED_BYTES_MIN - 1], False),
    ):
        # A client that declares an encoding may still send uncompressed messages.
        for body in (frame(message), frame(pack(coding, message), flags=1)):
            response = both.ask(body, encoded_by(coding, path))
            ((flag, responded),) = response.flagged_messages
            assert flag == is_packed
            assert (unpack(coding, responded) if flag else responded) == message


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize("headers", [[], [(b"grpc-encoding", b"identity")]])
def test_client_without_encoding_gets_no_compression_or_encoding_headers(
    both: Peer, path: bytes, headers: list[tuple[bytes, bytes]]
) -> None:
    headers = [*headers, (b"grpc-accept-encoding", KNOWN)]
    response = both.ask(frame(b"a" * 50_000), request_headers(path, *headers))
    assert response.messages == [b"a" * 50_000]
    assert response.headers.keys() == {b":status", b"content-type"}


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize(
    ("accepted", "is_packed"),
    [
        ([], False),
        ([b"identity"], False),
        ([b"identity, deflate, snappy"], False),
        ([b"gzipped,xgzip,GZIP"], False),
        ([b""], False),
        ([b"gzip"], True),
        ([b"identity, deflate, gzip"], True),
        ([b"snappy,gzip,zstd"], True),
        ([b"identity", b"gzip"], True),
    ],
)
def test_response_is_compressed_only_if_client_accepts_encoding(
    both: Peer, path: bytes, accepted: list[bytes], is_packed: bool
) -> None:
    headers = [(b"grpc-encoding", b"gzip"), *((b"grpc-accept-encoding", one) for one in accepted)]
    response = both.ask(frame(gzip.compress(b"a" * 50_000), 1), request_headers(path, *headers))
    ((flag, message),) = response.flagged_messages
    assert flag == is_packed
    assert (gzip.decompress(message) if flag else message) == b"a" * 50_000
    assert response.headers.get(b"grpc-encoding") == (b"gzip" if is_packed else None)


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize("coding", CODINGS)
def test_compressing_client_receives_grpc_accept_encoding(
    both: Peer, path: bytes, coding: str
) -> None:
    """The header is also sent with a trailers-only error."""
    for body in (frame(pack(coding, b"x"), 1), frame(b"damaged", 1)):
        response = both.ask(body, encoded_by(coding, path))
        assert response.headers[b"grpc-accept-encoding"] == KNOWN


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize("headers", [[], [(b"grpc-encoding", b"identity")]])
def test_compressed_message_without_encoding_is_internal_error(
    both: Peer, path: bytes, headers: list[tuple[bytes, bytes]]
) -> None:
    response = both.ask(frame(b"x", flags=1), request_headers(path, *headers))
    text = b"a message is marked as compressed, but there is no grpc-encoding"
    assert (response.status, response.message) == (13, text)


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize("name", [b"deflate", b"Snappy", b"snapp", b"snappyy", b"gzip, snappy"])
def test_unknown_encoding_is_unimplemented_and_lists_supported_ones(
    both: Peer, path: bytes, name: bytes
) -> None:
    for body in (frame(b"x"), frame(b"x", flags=1)):
        response = both.ask(body, encoded_by(name, path))
        text = b'grpc: Decompressor is not installed for grpc-encoding "%s"' % name
        assert (response.status, response.message) == (12, text)
        assert response.headers[b"grpc-accept-encoding"] == KNOWN


def test_long_unknown_encoding_is_truncated_in_error(both: Peer) -> None:
    response = both.ask(frame(b"x"), encoded_by(b"a" * 5000))
    assert response.status == 12
    assert response.message.endswith(b'"' + b"a" * 60 + b'"')


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize("coding", CODINGS)
def test_message_of_maximum_size_is_accepted(both: Peer, path: bytes, coding: str) -> None:
    message = bytes(range(256)) * (request_bytes_max // 256)
    stream = both.send(frame(pack(coding, message), flags=1), encoded_by(coding, path))
    settle(both)
    response = both.responses[stream]
    assert response.status == 0
    assert response.messages == [message]


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize("coding", CODINGS)
@pytest.mark.parametrize("size", mostly_long([request_bytes_max + 1, 64 * MIB]))
def test_decompression_bomb_is_rejected(both: Peer, path: bytes, coding: str, size: int) -> None:
    packed = pack(coding, bytes(size))
    assert len(packed) <= request_bytes_max
    stream = both.send(frame(packed, flags=1), encoded_by(coding, path))
    settle(both)
    response = both.responses[stream]
    assert response.status == 8
    assert response.message.startswith(
        b"grpc: received message after decompression larger than max"
    )
    assert response.message.endswith(b" vs. 4194304)")


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize("coding", CODINGS)
@pytest.mark.parametrize("fault", ["cut", "changed", "not it", "more"])
def test_malformed_message_is_internal_error(
    both: Peer, path: bytes, coding: str, fault: str
) -> None:
    packed = bytearray(pack(coding, bytes(range(256)) * 20))
    match fault:
        case "cut":
            del packed[-3:]
        case "changed":
            packed[2] ^= 0xFF
        case "not it":
            packed[:] = b"plainly not compressed"
        case "more":
            packed += b"trailing"
    response = both.ask(frame(bytes(packed), flags=1), encoded_by(coding, path))
    assert response.status == 13
    assert response.message == (
        b"grpc: failed to decompress the received message: it is not well-formed " + coding.encode()
    )


@pytest.mark.parametrize("coding", CODINGS)
def test_stream_may_mix_compressed_and_uncompressed_messages(both: Peer, coding: str) -> None:
    sent = [b"", b"a", b"b" * 100_000, b"c" * 10_000, b"d" * 2_000_000]
    body = b"".join(
        frame(pack(coding, message), flags=1) if number % 2 else frame(message)
        for number, message in enumerate(sent)
    )
    stream = both.send(body, encoded_by(coding, b"/test/Call"))
    settle(both)
    response = both.responses[stream]
    found = [unpack(coding, body) if flag else body for flag, body in response.flagged_messages]
    assert found == sent
    assert response.status == 0


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.long
def test_decompression_is_limited_per_iteration(both: Peer, path: bytes) -> None:
    message = bytes(request_bytes_max)
    body = frame(pack("zstd", message), flags=1)
    streams = [both.send(body, encoded_by("zstd", path)) for _ in range(20)]
    both.session.receive(both.client.data_to_send())
    while output := both.session.output(1 << 20):
        both.client.receive_data(output)
    both.note_events()
    assert sum(both.responses[stream].closed for stream in streams) <= 3
    # The session requests the next iteration by itself, and eventually serves every call.
    assert both.output_asks > 0
    settle(both)
    for stream in streams:
        assert both.responses[stream].messages == [message]


@pytest.mark.parametrize("path", PATHS)
def test_calls_waiting_for_decompression_can_be_reset(both: Peer, path: bytes) -> None:
    body = frame(pack("snappy", bytes(request_bytes_max)), flags=1)
    streams = [both.send(body, encoded_by("snappy", path)) for _ in range(12)]
    both.session.receive(both.client.data_to_send())
    for stream in streams[::2]:
        both.client.reset_stream(stream)
    settle(both)
    for stream in streams[1::2]:
        assert both.responses[stream].status == 0
    settle(both)
    assert both.ask(frame(b"x"), request_headers(path)).messages == [b"x"]


def test_session_can_be_closed_while_calls_wait_for_decompression(echo: ModuleType) -> None:
    for path in PATHS:
        made = wide_peer(echo)
        body = frame(pack("snappy", bytes(request_bytes_max)), flags=1)
        for _ in range(12):
            made.send(body, encoded_by("snappy", path))
        made.session.receive(made.client.data_to_send())
        made.session.close()


def test_declined_call_is_decompressed_for_python(both: Peer) -> None:
    packed = frame(pack("snappy", b"!decline"), flags=1)
    assert both.ask(packed, encoded_by("snappy")).messages == [b"!decline"]


def test_call_exposes_request_and_response_encodings(echo: ModuleType) -> None:
    with peer(echo.Echo()) as p:
        for coding in (*CODINGS, "identity"):
            p.ask(frame(b"x"), encoded_by(coding, b"/test/Call"))
        p.ask(frame(b"x"), request_headers(b"/test/Call"))
        p.ask(frame(b"x"), request_headers(b"/test/Call", (b"grpc-encoding", b"gzip")))
        assert [call.encoding for call in p.calls] == [*CODINGS, "identity", "identity", "gzip"]
        assert [call.response_encoding for call in p.calls] == [*CODINGS, *["identity"] * 3]


@pytest.mark.parametrize("coding", CODINGS)
def test_handler_may_compress_large_response_itself(echo: ModuleType, coding: str) -> None:
    message = b"a page of pairs " * 50_000
    packed = compress(coding, message)
    assert packed is not None
    with peer(echo.Echo()) as p:
        p.ask(frame(b"x"), encoded_by(coding, b"/test/Call"))
        (call,) = p.calls
        call.send_message(packed, compressed=True)
        call.finish(0)
        p.exchange()
        (response,) = p.responses.values()
        assert [(flag, unpack(coding, body)) for flag, body in response.flagged_messages] == [
            (1, message)
        ]
        assert response.headers[b"grpc-encoding"] == coding.encode()


def test_compressed_response_is_rejected_unless_client_accepts_encoding(echo: ModuleType) -> None:
    with peer(echo.Echo()) as p:
        p.ask(frame(b"x"), request_headers(b"/test/Call", (b"grpc-encoding", b"gzip")))
        with pytest.raises(ValueError, match="does not accept this encoding"):
            p.calls[0].send_message(b"packed", compressed=True)


def test_compress_returns_none_if_not_worthwhile() -> None:
    assert compress("identity", b"a" * 100_000) is None
    for coding in CODINGS:
        assert compress(coding, b"a" * (PACKED_BYTES_MIN - 1)) is None
        assert compress(coding, pack("zstd", bytes(range(256)) * 4096)) is None


@pytest.mark.parametrize(
    ("packed", "error"),
    [(b"not gzip", Internal), (gzip.compress(bytes(8 * MIB)), ResourceExhausted)],
)
def test_decompression_error_reaches_python_handler_with_code(
    echo: ModuleType, packed: bytes, error: type[RegattaError]
) -> None:
    with peer(echo.Echo()) as p:
        p.ask(frame(packed, flags=1), encoded_by("gzip", b"/test/Call"))
        with pytest.raises(error):
            p.calls[0].next_message()


# Decompression outside the event loop, and the limits for zstd


@pytest.mark.parametrize("coding", CODINGS)
@pytest.mark.parametrize("size", [0, 1, 100_000, request_bytes_max])
@pytest.mark.quick_cases(2)
def test_decompress_works_without_session(coding: str, size: int) -> None:
    message = bytes(range(251)) * (size // 251) + bytes(size % 251)
    assert decompress(coding, pack(coding, message)) == message
    with pytest.raises(Internal):
        decompress(coding, b"\xff" * 20)
    with pytest.raises(ResourceExhausted):
        decompress(coding, pack(coding, bytes(request_bytes_max + 1)))


def test_ordinary_zstd_messages_are_accepted() -> None:
    message = bytes(range(256)) * 4096
    for level in (1, 3, 19):
        packed = bytes(cramjam.zstd.compress(message, level))
        assert decompress("zstd", packed) == message
        assert decompress("zstd", SKIPPED + b"\1\0\0\0x" + packed * 3) == message * 3


@pytest.mark.parametrize("packed", SLOW_ZSTD, ids=range(len(SLOW_ZSTD)))
def test_costly_zstd_message_is_rejected(packed: bytes) -> None:
    with pytest.raises(ResourceExhausted, match="frames or 16384 blocks of zstd"):
        decompress("zstd", packed)


def test_sixteen_zstd_frames_are_accepted() -> None:
    assert decompress("zstd", EMPTY * 16) == b""


@pytest.mark.parametrize("coding", CODINGS)
def test_large_message_reaches_python_still_compressed(echo: ModuleType, coding: str) -> None:
    message = bytes(1 << 20)
    with peer(echo.Echo()) as p:
        p.ask(frame(pack(coding, message), flags=1), encoded_by(coding))
        (call,) = p.calls
        assert call.next_is_compressed
        assert decompress(coding, call.take_compressed()) == message
        assert not call.next_is_compressed
        assert call.take_compressed() == b""


@pytest.mark.parametrize("coding", ["gzip", "zstd"])
def test_message_with_high_worst_case_cost_goes_to_python_even_if_small(
    echo: ModuleType, coding: str
) -> None:
    noise = random.Random(1).randbytes(10_000)
    with peer(echo.Echo()) as p:
        assert p.ask(frame(pack(coding, noise[:5000]), flags=1), encoded_by(coding)).status == 0
        assert p.calls == []
        p.ask(frame(pack(coding, noise), flags=1), encoded_by(coding))
        (call,) = p.calls
        assert decompress(coding, call.take_compressed()) == noise
