"""Valid and corrupt authorization headers, in sessions whose permissions change between calls."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from hashlib import sha256
from pathlib import Path
from random import Random

from regatta.base import limits
from regatta.base.http2 import Call, Session, live_streams
from regatta.cluster.replica._leaders import Leaders
from regatta.pb.regatta_pb2 import RangeRequest
from regatta.storage import BatchReader
from regatta.tables.kv._permissions import PERMISSIONS, Access, Permissions
from regatta.tables.kv._read import ReadHandler
from testing import dataset
from tests.fuzz.frames import DATA, END_HEADERS, HEADERS, PREFACE, Frame, message, parse_frames
from tests.fuzz.mutation import below, mutate_bytes, pick

Grant = tuple[int, bytes, bool, bytes]

SETTINGS, END_STREAM = 4, 1
TABLES = (b"table", b"tab", b"other")
KEYS = (b"a", b"ab", b"b", b"\0", b"\xff")
ENDS = (b"", b"", b"\0", b"b", b"ac", b"\xff\xff")
TOKENS = (b"token", b"t", b"a b", b"x" * 900, b"x" * 1100)
NAMES = (b"", b"name", b"other name")
MODELS = 300
SCHEMES = (b"Bearer", b"Bearer", b"bearer", b"BEARER", b"Basic", b"")


def number(value: int) -> bytes:
    """Encode a length as an HPACK integer with a 7-bit prefix (RFC 7541, 5.1)."""
    if value < 127:
        return bytes([value])
    found, value = bytearray([127]), value - 127
    while value > 127:
        found.append(value & 127 | 128)
        value >>= 7
    return bytes([*found, value])


def head(headers: Sequence[tuple[bytes, bytes]]) -> bytes:
    """Return a header block of plain literals."""
    return b"".join(
        b"\0" + number(len(name)) + name + number(len(value)) + value for name, value in headers
    )


CALL = head(
    [
        (b":method", b"POST"),
        (b":scheme", b"https"),
        (b":authority", b"localhost"),
        (b":path", b"/regatta.v1.KV/Range"),
        (b"content-type", b"application/grpc"),
    ]
)


def any_grants(chance: Random) -> list[Grant]:
    """Return a random list of grants."""
    return [
        (
            1 + below(chance, 7),
            pick(chance, (*TABLES, b"")),
            chance.random() < 0.5,
            pick(chance, (b"", b"", b"a", b"ab", b"\xff")),
        )
        for _ in range(below(chance, 4))
    ]


def any_header(chance: Random) -> bytes:
    """Return a random authorization header, usually with a token."""
    header = (
        pick(chance, SCHEMES) + pick(chance, (b" ", b" ", b" ", b"  ", b"")) + pick(chance, TOKENS)
    )
    return mutate_bytes(chance, header) if chance.random() < 0.3 else header


class Model:
    """A reference model of the permissions in plain Python."""

    def __init__(self, chance: Random) -> None:
        self.names = {name: any_grants(chance) for name in NAMES[1:2]}
        self.tokens = {token: any_grants(chance) for token in TOKENS if chance.random() < 0.7}
        self._native = (
            {name: Permissions("name", grants) for name, grants in self.names.items()},
            {
                sha256(one).digest(): Permissions("token", grants)
                for one, grants in self.tokens.items()
            },
        )

    def give(self, access: Access) -> None:
        """Install the permissions in *access*, as copies that are freed when they are replaced."""
        names, tokens = self._native
        access.replace(dict(names), dict(tokens))

    def allows(self, name: bytes, header: bytes, request: RangeRequest) -> bool:
        """Return whether a caller may read the keys that a request selects."""
        scheme, _, token = header.partition(b" ")
        grants = self.names.get(name)
        if scheme.lower() == b"bearer" and len(header) <= limits.authorization_bytes_max:
            grants = self.tokens.get(token, grants)
        prefixes = [
            prefix
            for permissions, table, is_prefix, prefix in grants or ()
            if permissions & PERMISSIONS["read"]
            and (request.table.startswith(table) if is_prefix else request.table == table)
        ]
        return all(any(key.startswith(prefix) for prefix in prefixes) for key in selected(request))


# If the prefixes above do not cover a range, the uncovered part starts with one of these keys.
WITNESSES = [
    *KEYS,
    *(b"ac", b"a\0", b"ab\0", b"b\0", b"\xff\0", b"\xff\xff", b"aa", b"\1", b"c", b"a\xff"),
]


def selected(request: RangeRequest) -> list[bytes]:
    """Return the key of a request, and the witnesses in its range."""
    end = request.range_end
    behind = [
        key for key in WITNESSES if end and request.key <= key and (end == b"\0" or key < end)
    ]
    return [request.key, *behind]


@contextmanager
def headers(directory: Path) -> Iterator[Callable[[Random], None]]:
    """Fuzz authorization: the native path must serve or decline each call as the model says."""
    environment = dataset.make(directory, "table", [b"a", b"b"], b"value")
    leaders = Leaders()
    leaders.set(1000, 1, 1)
    leaders.set(10001, 1, 1)
    access = Access()
    handler = ReadHandler(BatchReader(environment), 1, leaders, access=access)

    models = [Model(Random(number)) for number in range(MODELS)]

    def any_model(chance: Random) -> Model:
        # A new model has no other references, so its permissions are freed when replaced.
        return Model(chance) if chance.random() < 0.05 else pick(chance, models)

    def run(chance: Random) -> None:
        model = any_model(chance)
        model.give(access)
        declined: list[Call] = []
        session = Session(handler, declined.append, lambda: None)
        session.client_name = pick(chance, NAMES)
        session.receive(PREFACE + Frame(SETTINGS, 0, 0, b"").encode())
        header = any_header(chance)
        for stream in range(1, 2 * (1 + below(chance, 4)), 2):
            if chance.random() < 0.3:
                header = any_header(chance)
            if chance.random() < 0.2:
                model = any_model(chance)
                model.give(access)
            request = RangeRequest(table=pick(chance, TABLES), key=pick(chance, KEYS))
            request.range_end = pick(chance, ENDS)
            ask(session, stream, header, request)
            frames, _ = parse_frames(session.output(1 << 20))
            is_refused = any(frame.kind == 3 for frame in frames)  # not a valid HTTP/2 header
            if declined:
                kept = dict(reversed(declined.pop().headers)).get(b"authorization", b"")
                is_short = len(kept) <= limits.authorization_bytes_max  # longer: never native
                allowed = model.allows(session.client_name, kept, request)
                assert not (is_short and allowed), "declined"
            elif not is_refused:
                assert model.allows(session.client_name, header, request), "answered"
        session.close()
        assert live_streams() == 0

    yield run
    environment.close()


def ask(session: Session, stream: int, header: bytes, request: RangeRequest) -> None:
    """Send one Range request."""
    block = CALL + head([(b"authorization", header)])
    body = message(request.SerializeToString())
    headers = Frame(HEADERS, END_HEADERS, stream, block).encode()
    session.receive(headers + Frame(DATA, END_STREAM, stream, body).encode())
