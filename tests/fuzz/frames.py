"""Records the client side of HTTP/2 conversations, and mutates it."""

import dataclasses
import gzip
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from random import Random

import cramjam
import ngh2

from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest
from tests.fuzz.mutation import below, mutate_bytes, pick, shuffle_some

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, SETTINGS, CONTINUATION = 0, 1, 4, 9
END_STREAM, END_HEADERS = 1, 4
FRAME_BYTES_MAX = 16_384

TABLE, KEY, VALUE = b"table", b"key", b"value"
RANGE = RangeRequest(table=TABLE, key=KEY).SerializeToString()
MISSING = RangeRequest(table=TABLE, key=b"no such key").SerializeToString()
RANGED = RangeRequest(table=TABLE, key=KEY, range_end=b"\0").SerializeToString()
PUT = PutRequest(table=TABLE, key=KEY, value=VALUE).SerializeToString()
DELETE = DeleteRangeRequest(table=TABLE, key=KEY, count=True).SerializeToString()
TXN = TxnRequest(
    table=TABLE, success=[RequestOp(request_put=RequestOp.Put(key=KEY, value=VALUE))] * 3
).SerializeToString()


@dataclass
class Frame:
    """One frame. *length*, if set, overrides the payload length in the frame header."""

    kind: int
    flags: int
    stream: int
    payload: bytes
    length: int | None = None

    def encode(self) -> bytes:
        """Return the frame as it goes over the wire."""
        length = len(self.payload) if self.length is None else self.length
        head = length.to_bytes(3, "big") + bytes([self.kind & 255, self.flags & 255])
        return head + (self.stream & 0xFFFFFFFF).to_bytes(4, "big") + self.payload


def parse_frames(data: bytes) -> tuple[list[Frame], bytes]:
    """Return the complete frames of *data* and what is left over."""
    found = []
    while len(data) >= 9 and len(data) >= 9 + int.from_bytes(data[:3], "big"):
        size = 9 + int.from_bytes(data[:3], "big")
        found.append(Frame(data[3], data[4], int.from_bytes(data[5:9], "big"), data[9:size]))
        data = data[size:]
    return found, data


def message(body: bytes, flags: int = 0) -> bytes:
    """Return a gRPC message with its prefix."""
    return bytes([flags]) + len(body).to_bytes(4, "big") + body


PACK: dict[bytes, Callable[[bytes], bytes]] = {
    b"gzip": lambda body: gzip.compress(body, mtime=0),
    b"snappy": lambda body: bytes(cramjam.snappy.compress(body)),
    b"zstd": lambda body: bytes(cramjam.zstd.compress(body)),
}


class Recorder:
    """A client without a server, which records the frames that it would send."""

    def __init__(self, settings: dict[int, int] | None = None) -> None:
        self.client = ngh2.Connection(
            ngh2.Role.CLIENT, ngh2.Configuration(max_send_header_block_length=1 << 20)
        )
        self.client.initiate_connection(settings or {})

    def grpc(self, path: bytes, body: bytes, *more: tuple[bytes, bytes], end: bool = True) -> int:
        """Send a gRPC request."""
        headers = ((b"content-type", b"application/grpc"), (b"te", b"trailers"), *more)
        return self.http(b"POST", path, body, *headers, end=end)

    def http(
        self, method: bytes, path: bytes, body: bytes, *more: tuple[bytes, bytes], end: bool = True
    ) -> int:
        """Send an HTTP request."""
        pseudo = ((b":method", method), (b":scheme", b"https"))
        place = ((b":authority", b"localhost"), (b":path", path))
        stream: int = self.client.send_request([*pseudo, *place, *more])
        self.client.send_data(stream, body, end_stream=end)
        return stream

    def frames(self) -> list[Frame]:
        """Return all frames sent, without the preface."""
        data = b""
        while chunk := self.client.data_to_send():
            data += chunk
        assert data.startswith(PREFACE)
        frames, rest = parse_frames(data[len(PREFACE) :])
        assert not rest
        return frames


def conversations() -> list[list[Frame]]:
    """Return conversations of several kinds of client: the seed corpus."""
    kv = b"/regatta.v1.KV/"
    plain, odd, busy, broken = Recorder(), Recorder({1: 0, 4: 100}), Recorder(), Recorder()
    packed = Recorder({4: 1 << 20})
    plain.grpc(kv + b"Range", message(RANGE))
    plain.grpc(kv + b"Range", message(MISSING))
    plain.grpc(kv + b"Range", message(RANGED), (b"grpc-timeout", b"1S"))
    plain.grpc(kv + b"Put", message(PUT), (b"grpc-timeout", b"99999999H"))
    plain.grpc(kv + b"DeleteRange", message(DELETE), (b"grpc-timeout", b"1n"))
    plain.grpc(kv + b"Txn", message(TXN))
    odd.http(b"POST", b"/v1/kv/range", b'{"table":"dA==","key":"aw=="}', (b"content-length", b"29"))
    odd.http(b"GET", b"/v1/kv/put?x=%00", b"", (b"cookie", b"a=b"), (b"x-long", bytes(300)))
    odd.grpc(b"/no.such/Method", message(b""), (b"grpc-encoding", b"gzip"))
    odd.client.send_trailers(odd.grpc(kv + b"Put", message(PUT), end=False), [(b"x-end", b"1")])
    for turn in range(6):
        busy.grpc(kv + b"Range", message(RANGE if turn % 2 else MISSING))
    busy.client.ping(b"12345678")
    busy.client.reset_stream(busy.grpc(kv + b"IterateRange", message(RANGED), end=False))
    busy.client.update_settings({1: 4096, 5: 16384})
    busy.client.set_local_window_size(1 << 20)
    broken.grpc(kv + b"Range", message(RANGE, flags=1))
    broken.grpc(kv + b"Range", message(RANGE) + message(RANGE))
    broken.grpc(kv + b"Range", message(RANGE)[:-3])
    broken.grpc(kv + b"Range", b"\0\xff\xff\xff\xff")
    broken.grpc(kv + b"Put", message(bytes(20_000)), end=False)
    for coding, pack in PACK.items():
        headers = (b"grpc-encoding", coding), (b"grpc-accept-encoding", b"identity, " + coding)
        for body in (RANGE, RANGED, bytes(70_000), bytes(5 << 20)):
            packed.grpc(kv + b"Range", message(pack(body), flags=1), *headers)
        packed.grpc(kv + b"Put", message(pack(PUT), flags=1) * 2, *headers)
    return [recorder.frames() for recorder in (busy, plain, odd, broken, packed)]


SEEDS = conversations()
READING_SEEDS = SEEDS[:1]  # these contain no request that could create a table
ALL_FRAMES = [frame for frames in SEEDS for frame in frames]
PAYLOADS = (
    b"",
    bytes(4),
    bytes(8),
    b"\xff" * 4,
    b"\0\0\0\1\x7f\xff\xff\xff",
    b"\x82\x87\x84\x41\0",
)


def any_frame(chance: Random) -> Frame:
    """Return a random frame, or a frame from the seed corpus."""
    if chance.random() < 0.5:
        return dataclasses.replace(pick(chance, ALL_FRAMES))
    stream = pick(chance, (0, 1, 1, 3, 5, 7, 2, 2**31 - 1, 2**31))
    payload = pick(chance, PAYLOADS) if chance.random() < 0.7 else chance.randbytes(9)
    return Frame(below(chance, 13), below(chance, 256), stream, payload)


def change_frame(chance: Random, frames: list[Frame], at: int) -> None:
    """Mutate the header or payload of one frame, or split the frame."""
    frame = dataclasses.replace(frames[at])
    frames[at] = frame
    turn = below(chance, 8)
    if turn == 0:
        frame.kind = below(chance, 11)
    elif turn == 1:
        frame.flags ^= 1 << below(chance, 8)
    elif turn == 2:
        frame.stream = pick(chance, (0, 1, 3, 5, 7, 9, 2, 2**31 - 1))
    elif turn == 3:
        frame.length = pick(chance, (0, 1, 4, 5, 8, 255, 16_384, 16_385, 2**24 - 1))
    elif turn == 4 and frame.kind == HEADERS and frame.payload:
        cut = below(chance, len(frame.payload))
        rest = Frame(CONTINUATION, frame.flags & END_HEADERS, frame.stream, frame.payload[cut:])
        frame.flags &= ~END_HEADERS
        frame.payload = frame.payload[:cut]
        frames.insert(at + 1, rest)
    else:
        frame.payload = mutate_bytes(chance, frame.payload)


def changed_conversation(chance: Random, seeds: Sequence[list[Frame]] = SEEDS) -> bytes:
    """Return the bytes of a conversation, mutated at the frame or byte level."""
    frames = list(pick(chance, seeds))
    for _ in range(1 + below(chance, 4)):
        if frames and chance.random() < 0.6:
            change_frame(chance, frames, below(chance, len(frames)))
        else:
            shuffle_some(chance, frames, lambda: any_frame(chance))
    data = encode(frames)
    return mutate_bytes(chance, data) if chance.random() < 0.1 else data


def encode(frames: Iterable[Frame]) -> bytes:
    """Encode a whole conversation, including the preface."""
    return PREFACE + b"".join([frame.encode() for frame in frames])


def literal(name: bytes, value: bytes) -> bytes:
    """Return a header as a plain HPACK literal."""
    return bytes([0, len(name)]) + name + bytes([len(value)]) + value


def call(method: bytes, body: bytes, service: bytes = b"regatta.v1.KV") -> bytes:
    """Return the bytes that a client sends to call one method of a service."""
    headers = b"".join(
        literal(*pair)
        for pair in (
            (b":method", b"POST"),
            (b":scheme", b"https"),
            (b":authority", b"localhost"),
            (b":path", b"/%b/%b" % (service, method)),
            (b"content-type", b"application/grpc"),
            (b"te", b"trailers"),
        )
    )
    data = message(body)
    chunks = [data[at : at + FRAME_BYTES_MAX] for at in range(0, len(data), FRAME_BYTES_MAX)]
    return encode(
        [
            Frame(SETTINGS, 0, 0, b""),
            Frame(HEADERS, END_HEADERS, 1, headers),
            *[Frame(DATA, 0, 1, chunk) for chunk in chunks[:-1]],
            Frame(DATA, END_STREAM, 1, chunks[-1]),
        ]
    )
