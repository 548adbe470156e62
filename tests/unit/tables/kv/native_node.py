"""A node whose native read handler is called without a socket."""

import asyncio
from collections.abc import Iterator

import pytest
from hypothesis import strategies as st

from regatta.base.errors import RegattaError
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import RangeRequest
from regatta.server.api.call_context import Context
from regatta.server.api.kv import KV
from regatta.tables.engine import Engine
from testing.h2peer import Peer, frame, peer, request_headers
from tests.unit.cluster.replica import nodes

RANGE = "/regatta.v1.KV/Range"


class Node:
    """An engine on its own event loop, queried through the native and the Python handlers."""

    def __init__(self, engine: Engine, runner: asyncio.Runner) -> None:
        self.engine = engine
        self.runner = runner
        self.kv = KV(engine)
        self.handler = engine.read_handler()
        self.tables = 0
        self.declined: set[tuple[str, bytes | None]] = set()  # fallbacks in the last batch

    def fill(self, *batches: dict[bytes, bytes]) -> bytes:
        """Create a table between two other tables; each batch gets its own revision."""
        self.tables += 1
        name = b"table %d" % self.tables
        commands = [
            Command(
                type=Command.PUT_BATCH,
                batch=[KeyValue(key=key, value=value) for key, value in batch.items()],
            )
            for batch in batches
        ]
        neighbour = Command(type=Command.PUT, kv=KeyValue(key=b"a", value=b"neighbour"))
        self.runner.run(nodes.write(self.engine, neighbour, table=b"before"))
        self.runner.run(nodes.write(self.engine, *commands, table=name))
        self.runner.run(nodes.write(self.engine, neighbour, table=b"after %d" % self.tables))
        return name

    async def _handled(self, path: str, request: RangeRequest) -> list[bytes]:
        context = Context([], "", None)
        if path == RANGE:
            return [await self.kv.range(request, context)]
        return [page async for page in self.kv.iterate_range(request, context)]

    def handled(self, path: str, request: RangeRequest) -> list[bytes]:
        """Return the response messages of the Python handler."""
        return self.runner.run(self._handled(path, request))

    def handled_or_error(self, path: str, request: RangeRequest) -> list[bytes] | RegattaError:
        """Return the Python handler's response messages, or the error that it raises."""
        try:
            return self.handled(path, request)
        except RegattaError as error:
            return error

    def ask(self, *requests: tuple[str, RangeRequest]) -> Peer:
        """Send requests in one batch. Fallbacks end up in the peer's `calls` and in `declined`."""
        with peer(self.handler) as made:
            for path, request in requests:
                made.send(frame(request.SerializeToString()), request_headers(path.encode()))
            made.exchange()
            self.declined = {(call.path.decode(), call.next_message()) for call in made.calls}
            return made


keys = st.one_of(
    st.sampled_from([b"\0", b"\0\0", b"a", b"b", b"\xff", b"\xff\xff", b"k" * 1024]),
    st.binary(min_size=1, max_size=3),
)
tables = st.lists(
    st.dictionaries(keys, st.sampled_from([b"", b"v", b"v" * 300]), max_size=12),
    min_size=1,
    max_size=4,
)


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with asyncio.Runner() as runner:
        manager = nodes.engine_in(tmp_path_factory.mktemp("ranges"), node=7)
        engine = runner.run(manager.__aenter__())
        yield Node(engine, runner)
        runner.run(manager.__aexit__(None, None, None))
