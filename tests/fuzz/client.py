"""Fuzzes the Python client's compiled modules with arbitrary server output."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random

import ngh2

from regatta_client import Internal, _messages, messages as by_protobuf
from regatta_client._calls import Call, Session
from regatta_client.address import parse_address
from regatta_client.dialer import headers_for
from regatta_client.pb.regatta_pb2 import RangeResponse, TxnResponse
from tests.fuzz import frames, messages
from tests.fuzz.mutation import below, pick

HEADERS = headers_for(parse_address("localhost:1"), "token")
REQUESTS = (b"", b"short", bytes(70_000), b"x", b"y", b"z")
RESPONSE_BYTES_MAX = 30_000
BEGIN = [(b":status", b"200"), (b"content-type", b"application/grpc")]


def begun() -> tuple[Session, list[Call], bytes]:
    """Return a session with open calls, and the bytes that it has sent."""
    session = Session(HEADERS, RESPONSE_BYTES_MAX)
    calls = [session.begin("/test/Call", request, 5.0, ()) for request in REQUESTS]
    return session, calls, session.output(1 << 20)


def recorded() -> list[frames.Frame]:
    """Return a server's response frames for the calls of begun()."""
    server = ngh2.Connection(ngh2.Role.SERVER)
    server.initiate_connection({})
    server.receive_data(begun()[2])
    for stream, size in (1, 3), (3, 20_000), (7, 40_000):
        server.send_response(stream, BEGIN)
        server.send_data(stream, frames.message(bytes(size)))
        server.send_trailers(stream, [(b"grpc-status", b"0")])
    failed = [*BEGIN, (b"grpc-status", b"8"), (b"grpc-message", b"too%20much")]
    server.send_response(5, failed, end_stream=True)
    server.reset_stream(9)
    server.ping(bytes(8))
    server.send_shutdown_notice()
    return frames.parse_frames(b"".join(iter(server.data_to_send, b"")))[0]


@contextmanager
def conversations(_: Path) -> Iterator[Callable[[Random], None]]:
    """Check that each call ends once, and has a response only if it succeeded."""
    seeds = [recorded()]

    def run(chance: Random) -> None:
        data = frames.changed_conversation(chance, seeds).removeprefix(frames.PREFACE)
        session, calls, _ = begun()
        step = max(pick(chance, (1 << 20, 1 + below(chance, 300))), len(data) // 50)
        for offset in range(0, len(data), step):
            session.receive(data[offset : offset + step])
            if chance.random() < 0.1:
                session.cancel(pick(chance, calls), 1, b"")
            session.output(pick(chance, (1, 1 << 20)))
        session.close()
        assert not session.calls
        for call in calls:
            assert call.code >= 0
            assert (call.code == 0) == (call.response is not None)
            assert len(call.response or b"") <= RESPONSE_BYTES_MAX

    yield run


@contextmanager
def responses(_: Path) -> Iterator[Callable[[Random], None]]:
    """Check that valid responses decode as with protobuf, and invalid ones fail cleanly."""

    def run(chance: Random) -> None:
        pair = {"key": pick(chance, messages.KEYS), "value": pick(chance, messages.VALUES)}
        for name in "create_revision", "mod_revision", "deadline_ms":
            pair[name] = pick(chance, messages.NUMBERS)
        reads = [{"kvs": [pair] * below(chance, 3)} for _ in range(1 + below(chance, 4))]
        several = TxnResponse(responses=[{"response_range": read} for read in reads])
        for name, response in ("decode_pair", RangeResponse(**reads[0])), ("decode_pairs", several):
            decode, encoded = getattr(_messages, name), response.SerializeToString()
            assert facts(decode(encoded)) == facts(getattr(by_protobuf, name)(encoded))
            with suppress(Internal):
                decode(messages.changed(chance, encoded))

    yield run


def facts(found: object) -> object:
    """Return the fields of key-value pairs, including the expiry time, which == ignores."""
    if isinstance(found, list):
        return [facts(one) for one in found]
    return found and (type(found), *found, found.deadline_ms)
