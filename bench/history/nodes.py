"""Starts the servers of bench.history on one core, and sends them requests."""

import random
import tempfile
from array import array
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, closing
from itertools import islice
from pathlib import Path
from typing import Any

from bench.cluster.table import EtcdNode
from bench.load import pairs
from bench.load.drive import client_module
from bench.load.pairs import Family
from bench.load.rest_servers import python_of
from bench.load.table import SERVER_CPU, start
from regatta.pb import regatta_pb2 as pb
from regatta.pb.mvcc_pb2 import RequestOp
from testing.daemon import KV, Certificate, Daemon, Server, unary
from testing.program import ProgramError
from testing.waiting import wait_until

HISTORY_OFF = "--history.retention=0s"
BATCH_KEYS = 1000
TIMEOUT_S = 600.0
MIB = 2**20


class Node:
    """A running Regatta daemon, and a connection to it."""

    def __init__(self, stack: ExitStack, daemon: Daemon) -> None:
        self.daemon = daemon
        self.channel = stack.enter_context(daemon.channel())
        self.kv = KV(self.channel)
        service = "regatta.v1.History"
        self.rollback = unary(self.channel, service, "Rollback", pb.RollbackResponse)
        self._status = unary(self.channel, service, "Status", pb.HistoryStatusResponse)

    def history(self, table: bytes = pairs.TABLE) -> pb.TableHistory:
        """Return the extent and size of the history of *table*."""
        return next(other for other in self.status().tables if other.name == table.decode())

    def status(self) -> pb.HistoryStatusResponse:
        """Return the status of all history on the node."""
        status: pb.HistoryStatusResponse = self._status(
            pb.HistoryStatusRequest(), timeout=TIMEOUT_S
        )
        return status

    def write(self, items: Iterable[tuple[bytes, bytes]], table: bytes = pairs.TABLE) -> int:
        """Put keys and values in transactions of BATCH_KEYS; return the last revision."""
        revision = 0
        for request in transactions(items, table):
            revision = self.kv.txn(request, timeout=TIMEOUT_S).header.revision
        return revision

    def pages(self, table: bytes = pairs.TABLE, revision: int = 0) -> Iterator[pb.RangeResponse]:
        """Return the pages of a scan of the whole table."""
        request = pb.RangeRequest(table=table, key=b"\0", range_end=b"\0", revision=revision)
        pages: Iterator[pb.RangeResponse] = self.kv.iterate_range(request, timeout=TIMEOUT_S)
        return pages

    def check(
        self, items: Iterable[tuple[bytes, bytes]], table: bytes = pairs.TABLE, revision: int = 0
    ) -> None:
        """Raise ProgramError unless the table has exactly these keys and values, in this order."""
        found = (
            (pair.key, pair.value) for page in self.pages(table, revision) for pair in page.kvs
        )
        for item in items:
            if (other := next(found, None)) != item:
                raise ProgramError(f"expected {item} at revision {revision}, got {other}")
        if (other := next(found, None)) is not None:
            raise ProgramError(f"unexpected {other} at revision {revision}")


class Servers(ExitStack):
    """Starts servers and load clients. Closing it kills them and removes their files."""

    def __init__(self, shape: tuple[int, int]) -> None:
        """*shape* is the number of connections of a load client, and of streams on each."""
        super().__init__()
        self._shape = dict(zip(("connections", "streams"), shape, strict=True))
        self._root = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="regatta-bench-")))
        self._certificate = Certificate.make(self._root)

    def regatta(self, *flags: str, checkout: Path | None = None) -> Node:
        """Start the daemon of this source tree, or of another built *checkout*."""
        daemon = Daemon(self._directory(), self._certificate, *flags)
        if checkout is not None:
            daemon.executable = (*python_of(checkout.resolve()), "-m", "regatta")
        start(self, daemon, str(SERVER_CPU))
        return Node(self, daemon)

    def etcd(self, program: Path) -> Server:
        """Start a single etcd node."""
        node = EtcdNode(self._directory(), self._certificate, program)
        node.members = f"n{node.peer_port}=http://127.0.0.1:{node.peer_port}"
        start(self, node, str(SERVER_CPU))
        wait_until(node.leads, "an etcd leader")
        return node

    def load(
        self, server: Server, numbers: Sequence[int], *, puts: bool = False, **options: Any
    ) -> Any:
        """Return a load client that reads or writes the keys with these *numbers*, cyclically."""
        module = client_module()
        mark = module.writes_from if puts else 0
        client = module.Client(
            "127.0.0.1",
            server.port,
            array("I", [number | mark for number in numbers]),
            certificate=self._certificate.certificate_path,
            etcd=isinstance(server, EtcdNode),
            **(self._shape | options),
        )
        return self.enter_context(closing(client))

    def _directory(self) -> Path:
        return Path(tempfile.mkdtemp(dir=self._root))


def family_of(count: int) -> Family:
    """Return *count* keys with 100-byte values, as the load client expects them by default."""
    return Family(b"key-", count, 100)


def items_of(family: Family, numbers: Iterable[int] | None = None) -> Iterator[tuple[bytes, bytes]]:
    """Return the keys and values with these *numbers*, or all of them in key order."""
    for number in range(family.pair_count) if numbers is None else numbers:
        yield family.key(number), family.value(number)


def shuffled(count: int, seed: int = pairs.SEED) -> list[int]:
    """Return the numbers below *count* in random order."""
    return random.Random(seed).sample(range(count), count)


def transactions(
    items: Iterable[tuple[bytes, bytes]], table: bytes = pairs.TABLE, batch_keys: int = BATCH_KEYS
) -> Iterator[pb.TxnRequest]:
    """Return requests that put *items*, *batch_keys* at a time."""
    remaining = iter(items)
    while batch := list(islice(remaining, batch_keys)):
        puts = [RequestOp(request_put=RequestOp.Put(key=key, value=value)) for key, value in batch]
        yield pb.TxnRequest(table=table, success=puts)
