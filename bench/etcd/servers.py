"""Starts the servers of bench.etcd on one core, and sends them requests of etcd's API."""

import functools
import sys
import tempfile
from array import array
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from types import ModuleType
from typing import Any, TypeVar

from google.protobuf.message import Message

from bench.etcd.options import Options
from bench.load.drive import client_module
from bench.load.pairs import Family
from bench.watch import servers as plain
from regatta.etcd.pb import rpc_pb2 as pb
from testing.compiled import compiled
from testing.daemon import Server, free_port
from testing.program import ProgramError

RANGE, PUT, TXN = (b"/etcdserverpb.KV/" + name for name in (b"Range", b"Put", b"Txn"))
BATCH_KEYS = 128  # etcd's limit for a transaction
BATCH_BYTES = 2**20
CALLS_IN_FLIGHT = 8
LOG_TAIL_CHARACTERS = 2000

Response = TypeVar("Response", bound=Message)


@functools.cache
def calls_module() -> ModuleType:
    """Return the compiled gRPC client; needs a C compiler."""
    return compiled(Path(__file__).with_name("_calls.pyx"), nghttp2=True)


def expect(what: str, found: object, expected: object) -> None:
    """Raise ProgramError unless a part of a response is as expected."""
    if found != expected:
        raise ProgramError(f"{what}: expected {expected!r:.500}, got {found!r:.500}")


class Regatta(plain.Regatta):
    """A node of this checkout, which also serves etcd's API."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.etcd_port = free_port()

    def command(self) -> list[str]:
        """Return the server's command line."""
        return [*super().command(), f"--etcd.address=http://127.0.0.1:{self.etcd_port}"]


class Etcd(plain.Etcd):
    """An etcd node with the largest quota that etcd recommends."""

    def command(self) -> list[str]:
        """Return the server's command line."""
        return [*super().command(), f"--quota-backend-bytes={8 * 2**30}"]


class Store:
    """A running server of etcd's API, and a connection to it."""

    def __init__(self, stack: ExitStack, name: str, server: Server, port: int) -> None:
        """Close all clients when *stack* closes."""
        self.name, self.server = name, server
        self._stack, self._address = stack, ("127.0.0.1", port)
        self._client = self.connect(1)

    def connect(self, connections: int) -> Any:
        """Return a new client of the module `_calls`."""
        return self._stack.enter_context(closing(calls_module().Client(self._address, connections)))

    def load(
        self, family: Family, numbers: Sequence[int], shape: tuple[int, int], *, puts: bool = False
    ) -> Any:
        """Return a load client that reads or writes the keys with these *numbers*, cyclically."""
        module = client_module()
        mark = module.writes_from if puts else 0
        client = module.Client(
            *self._address,
            array("I", [number | mark for number in numbers]),
            family=family.name,
            value_size=family.value_bytes,
            connections=shape[0],
            streams=shape[1],
            linearizable=True,
            etcd=True,
        )
        return self._stack.enter_context(closing(client))

    def call_all(
        self, path: bytes, requests: Iterable[Message], on_response: Callable[[bytes], object]
    ) -> None:
        """Make unary calls, several at a time. Their responses may arrive in any order."""
        in_flight = 0

        def take(response: bytes) -> None:
            nonlocal in_flight
            in_flight -= 1
            on_response(response)

        def wait_for(most: int) -> None:
            self._client.run_until(lambda: in_flight <= most, path.decode())

        for request in requests:
            wait_for(CALLS_IN_FLIGHT - 1)
            in_flight += 1
            self._client.connections[0].call(path, request.SerializeToString(), take)
        wait_for(0)

    def call_encoded(self, path: bytes, request: Message) -> bytes:
        """Make a unary call, and return its response without decoding it."""
        responses: list[bytes] = []
        self.call_all(path, [request], responses.append)
        return responses[0]

    def call(self, path: bytes, request: Message, kind: type[Response]) -> Response:
        """Make a unary call, whose response is of the class *kind*."""
        return kind.FromString(self.call_encoded(path, request))

    def put(self, key: bytes, value: bytes) -> int:
        """Put a key, and return the new revision."""
        return self.call(PUT, pb.PutRequest(key=key, value=value), pb.PutResponse).header.revision

    def fill(self, family: Family, lease_of: Callable[[int], int] = lambda number: 0) -> None:
        """Put all keys of *family*. *lease_of* returns the lease for a key's number."""
        size = max(min(BATCH_KEYS, BATCH_BYTES // family.value_bytes), 1)

        def batch(first: int) -> pb.TxnRequest:
            request = pb.TxnRequest()
            for number in range(first, min(first + size, family.pair_count)):
                put = request.success.add().request_put
                put.key, put.value = family.key(number), family.value(number)
                put.lease = lease_of(number)
            return request

        def check(response: bytes) -> None:
            expect("success of a batch", pb.TxnResponse.FromString(response).succeeded, True)

        self.call_all(TXN, map(batch, range(0, family.pair_count, size)), check)


@contextmanager
def started(given: Options, *, with_etcd: bool = True) -> Iterator[list[Store]]:
    """Start Regatta and etcd, in this order. Afterwards, kill them and remove their files."""
    with ExitStack() as stack:
        root = stack.enter_context(
            tempfile.TemporaryDirectory(prefix="regatta-bench-", dir=given.directory)
        )

        def start(server: plain.WatchedServer, port: int) -> Store:
            stack.callback(server.kill_9)
            server.start()
            return Store(stack, server.name, server, port)

        regatta = Regatta(Path(tempfile.mkdtemp(dir=root)))
        stores = [start(regatta, regatta.etcd_port)]
        if with_etcd:
            assert given.etcd is not None
            etcd = Etcd(Path(tempfile.mkdtemp(dir=root)), given.etcd)
            stores.append(start(etcd, etcd.port))
        try:
            yield stores
        except Exception:
            for store in stores:
                if log := store.server.stderr[-LOG_TAIL_CHARACTERS:]:
                    print(f"End of {store.name}'s log:\n{log}", file=sys.stderr)
            raise
