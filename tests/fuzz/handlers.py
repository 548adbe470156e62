"""Native handlers for one small table."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from regatta.cluster.replica._leaders import Leaders
from regatta.server.api._native_rest import COUNT_NUMBERS, NativeRest
from regatta.storage import BatchReader
from regatta.tables.kv._node_handler import NodeHandler
from regatta.tables.kv._read import ReadHandler
from testing import dataset
from tests.fuzz import messages
from tests.fuzz.writes import Writes

VALUE = b"value" * 20
META_GROUP, GROUP = 1000, 10001


@contextmanager
def read_handler(directory: Path) -> Iterator[ReadHandler]:
    """Yield a read handler for one table that contains all of messages.KEYS except the last."""
    keys = list(messages.KEYS[:-1])
    environment = dataset.make(directory, messages.TABLE.decode(), keys, VALUE)
    leaders = Leaders()
    leaders.set(META_GROUP, 1, 1)
    leaders.set(GROUP, 1, 1)
    yield ReadHandler(BatchReader(environment), 1, leaders, txn_keys_max=10)
    environment.close()


@contextmanager
def rest_handler(directory: Path) -> Iterator[tuple[NativeRest, Writes]]:
    """Yield a REST handler for that table, and its writes, which the caller completes."""
    with read_handler(directory) as reads:
        writes = Writes(Leaders())
        writes.clock.is_open = True
        counts = memoryview(bytearray(8 * COUNT_NUMBERS)).cast("Q")
        yield NativeRest(NodeHandler(reads, writes.handler), counts), writes
