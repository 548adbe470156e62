"""Native writes match the commands and responses of the Python handlers, byte for byte."""

import asyncio
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest
from hypothesis import given, settings, strategies as st

from regatta.base import clock, limits
from regatta.base.errors import Code, Internal, RegattaError
from regatta.cluster.replica._pending import take_unwanted
from regatta.cluster.replica.driver import deadline_interval_s
from regatta.pb.mvcc_pb2 import Command, Compare, RequestOp
from regatta.pb.regatta_pb2 import (
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    PutResponse,
    TxnRequest,
    TxnResponse,
)
from regatta.server.admin.totals import totals
from regatta.server.api.call_context import Context
from regatta.server.api.kv import KV
from regatta.server.api.service import methods_of
from regatta.storage.disk_reserve import DiskReserve
from regatta.tables.engine import Engine, Replica
from regatta.tables.kv._txn_request import TxnBytes
from regatta.tables.kv.table_limit import TableLimit
from testing import virtual_time
from testing.h2peer import Peer, Response, frame, peer, request_headers
from testing.selection import examples
from testing.waiting import wait_until_async
from tests.fuzz.writes import is_for_the_router
from tests.unit.base.wire.encodings import is_comparable
from tests.unit.cluster.replica import nodes

PUT = "/regatta.v1.KV/Put"
DELETE = "/regatta.v1.KV/DeleteRange"
TXN = "/regatta.v1.KV/Txn"
NATIVE, HANDLED, READ_ONLY = b"native", b"handled", b"topic"

Request = PutRequest | DeleteRangeRequest | TxnRequest
WriteResponse = PutResponse | DeleteRangeResponse | TxnResponse
PATHS: dict[type[Request], str] = {PutRequest: PUT, DeleteRangeRequest: DELETE, TxnRequest: TXN}
RESPONSES: dict[type[Request], type[WriteResponse]] = {
    PutRequest: PutResponse,
    DeleteRangeRequest: DeleteRangeResponse,
    TxnRequest: TxnResponse,
}


class Node:
    """An engine on its own event loop, which runs only on demand."""

    def __init__(self, engine: Engine, runner: asyncio.Runner) -> None:
        self.engine = engine
        self.runner = runner
        self.kv = KV(engine)
        self.handler = engine.handler(frozenset([READ_ONLY]))
        self.counts = self.handler.calls[1]  # the write handler's counters
        self.driver = engine._driver
        for name in (NATIVE, HANDLED, READ_ONLY):
            runner.run(nodes.write(engine, nodes.put(b"a"), table=name))

    def group(self, name: bytes = NATIVE) -> Replica:
        return self.engine.tables.intact[name]

    def send(self, made: Peer, request: Request, *headers: tuple[bytes, bytes]) -> Response:
        path = PATHS[type(request)].encode()
        made.send(frame(request.SerializeToString()), request_headers(path, *headers))
        made.exchange()
        return made.responses[max(made.responses)]

    def finish(self) -> None:
        """Run the loop until every write is applied."""
        self.runner.run(self._finish())

    async def _finish(self) -> None:
        await wait_until_async(lambda: not self.engine.status.pending[0])

    async def handle(self, request: Request, table: bytes) -> tuple[bytes, bytes]:
        """Return the Python handler's Command and its response."""
        request = type(request).FromString(request.SerializeToString())
        if request.table:
            request.table = table
        handler: Any = {PUT: self.kv.put, DELETE: self.kv.delete_range, TXN: self.kv.txn}[
            PATHS[type(request)]
        ]
        made: Any = request
        if isinstance(request, TxnRequest):
            made = TxnBytes(request.SerializeToString())
        task = asyncio.ensure_future(handler(made, Context([], "", None)))
        await asyncio.sleep(0)
        proposed = self.group(table).proposed
        command = proposed[-1].command if proposed else b""
        response = await task
        return command, response if isinstance(response, bytes) else response.SerializeToString()

    def calls(self, path: str) -> list[int]:
        return self.counts[path].handled


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with virtual_time.frozen(), asyncio.Runner(loop_factory=virtual_time.VirtualLoop) as runner:
        manager = nodes.engine_in(tmp_path_factory.mktemp("writes"), node=7)
        engine = runner.run(manager.__aenter__())
        yield Node(engine, runner)
        runner.run(manager.__aexit__(None, None, None))


def values_of(*sizes: int) -> st.SearchStrategy[bytes]:
    """Return a strategy that draws only a size, since Hypothesis formats and hashes constants."""
    return st.sampled_from(sizes).map(lambda size: b"v" * size)


keys = st.one_of(
    st.sampled_from([b"\0", b"a", b"b", b"\xff", b"k" * 1024, b"k" * 127]),
    st.binary(min_size=1, max_size=3),
)
bad_keys = st.sampled_from([b"", b"k" * 1025])
table_names = st.sampled_from([NATIVE] * 9 + [b""])
large = values_of(limits.value_bytes_max, limits.value_bytes_max + 1)
puts = st.builds(
    PutRequest,
    table=table_names,
    key=st.one_of(keys, keys, keys, bad_keys),
    value=st.one_of(*[st.binary(max_size=200)] * 9, large),
    prev_kv=st.sampled_from([False, False, False, True]),
)
deletes = st.builds(
    DeleteRangeRequest,
    table=table_names,
    key=st.one_of(keys, keys, keys, bad_keys),
    range_end=st.one_of(keys, st.sampled_from([b"", b"", b"\0", b"k" * 1025])),
    prev_kv=st.sampled_from([False, False, False, True]),
    count=st.booleans(),
)
long_or_too_long = values_of(30_000, limits.value_bytes_max + 1)
operations = st.one_of(
    st.builds(
        lambda put: RequestOp(request_put=put),
        st.builds(
            RequestOp.Put,
            key=st.one_of(*[keys] * 20, bad_keys),
            value=st.one_of(*[st.binary(max_size=200)] * 20, long_or_too_long),
            prev_kv=st.sampled_from([False] * 15 + [True]),
        ),
    ),
    st.builds(
        lambda delete: RequestOp(request_delete_range=delete),
        st.builds(
            RequestOp.DeleteRange,
            key=st.one_of(*[keys] * 20, bad_keys),
            range_end=st.one_of(keys, st.sampled_from([b"", b"", b"\0", b"k" * 1025])),
            prev_kv=st.sampled_from([False] * 15 + [True]),
            count=st.booleans(),
        ),
    ),
    st.sampled_from([RequestOp()]),
)
lists = st.lists(operations, max_size=3)
comparisons = st.builds(
    Compare,
    result=st.sampled_from([0, 1, 2, 3] * 5 + [4, -1]),
    target=st.sampled_from([0] * 20 + [1, -1]),
    key=st.one_of(*[keys] * 20, bad_keys),
    value=st.one_of(st.none(), st.binary(max_size=3)),
    range_end=st.one_of(*[st.just(b"")] * 10, keys, st.just(b"k" * 1025)),
)
reading = st.builds(
    lambda key: [RequestOp(request_range=RequestOp.Range(key=key))],
    keys,
)
txns = st.builds(
    TxnRequest,
    table=table_names,
    compare=st.lists(comparisons, max_size=2),
    success=st.one_of(*[lists] * 9, reading),
    failure=lists,
).filter(lambda request: request.ByteSize() <= limits.request_bytes_max)


def only_writes(request: Request) -> bool:
    """Return whether a valid request changes keys and returns none."""
    return not is_for_the_router(type(request), request.SerializeToString())


# Includes unknown fields, wrong wire types, and fields of other requests.
requests_encoded = st.builds(
    b"".join,
    st.lists(
        st.one_of(
            st.builds(lambda request: request.SerializeToString(), deletes),
            st.sampled_from([b"\x08\x01", b"\x1a\x00", b"\x20\x01", b"\x28\x02", b"\x15abcd"]),
            st.sampled_from([b"\x12\x02ab", b"\x7b\x7c", b"\x7b", b"\x31abcdefgh", b"\x12\xff"]),
        ),
        max_size=3,
    ),
)


def like(command: bytes, native: bytes) -> bytes:
    """Return a Python handler's command with the table and the time of a native one."""
    changed, written_ms = Command.FromString(command), Command.FromString(native).written_ms
    assert abs(written_ms - changed.written_ms) < 60_000
    changed.table, changed.written_ms = NATIVE, written_ms
    return changed.SerializeToString()


def with_shard(response: bytes, shard: int, kind: type[WriteResponse]) -> bytes:
    changed = kind.FromString(response)
    changed.header.shard_id = shard
    return changed.SerializeToString()


@settings(max_examples=examples(500))
@given(request=st.one_of(puts, puts, deletes, txns, txns))
def test_commands_and_responses_match_python_handlers(node: Node, request: Request) -> None:
    with peer(node.handler) as made:
        response = node.send(made, request)
        command = node.group().proposed[-1].command if node.group().proposed else b""
        node.finish()
        made.exchange()
        is_declined = bool(made.calls)
    try:
        expected_command, expected = node.runner.run(node.handle(request, HANDLED))
    except RegattaError:
        assert is_declined
        assert not command
        with suppress(RegattaError):  # even a failed write may consume a log index
            node.runner.run(node.handle(request, NATIVE))
        return
    if is_declined:
        assert not only_writes(request), "a plain write must be handled natively"
        with suppress(RegattaError):
            node.runner.run(node.handle(request, NATIVE))
        return
    kind = RESPONSES[type(request)]
    if not command:  # it only reads
        assert response.messages == [node.runner.run(node.handle(request, NATIVE))[1]]
        assert not expected_command
        return
    assert command == like(expected_command, command)
    assert response.messages == [with_shard(expected, node.group().id, kind)]
    assert response.status == 0
    assert only_writes(request)


@pytest.mark.long
@settings(max_examples=examples(500))
@given(
    tail=st.one_of(st.binary(max_size=40).filter(is_comparable), requests_encoded),
    deletes=st.booleans(),
)
def test_bytes_after_request_are_decoded_as_protobuf_decodes_them(
    node: Node, tail: bytes, deletes: bool
) -> None:
    kind = DeleteRangeRequest if deletes else PutRequest
    body = kind(table=NATIVE, key=b"k").SerializeToString() + tail
    with peer(node.handler) as made:
        made.send(frame(body), request_headers((DELETE if deletes else PUT).encode()))
        made.exchange()
        proposed = node.group().proposed
        command = proposed[-1].command if proposed else b""
        node.finish()
        if made.calls:
            assert not command
            return
    request = kind.FromString(body)
    expected, _ = node.runner.run(node.handle(request, HANDLED))
    assert command == like(expected, command)


@pytest.mark.long
@settings(max_examples=examples(500))
@given(
    request=txns,
    tail=st.one_of(
        st.binary(max_size=20).filter(is_comparable),
        st.sampled_from(
            [b"\x12\x00", b"\x1a\x00", b"\x22\x02\x12\x00", b"\x1a\x04\x12\x02\x0a\x00"]
        ),
        st.builds(
            lambda inner: b"\x1a" + bytes([len(inner)]) + inner,
            st.binary(max_size=20).filter(is_comparable),
        ),
        st.builds(
            lambda inner: b"\x12" + bytes([len(inner)]) + inner,
            st.binary(max_size=20).filter(is_comparable),
        ),
    ),
)
def test_bytes_after_transaction_are_decoded_as_protobuf_decodes_them(
    node: Node, request: TxnRequest, tail: bytes
) -> None:
    request.table = NATIVE
    body = request.SerializeToString() + tail
    with peer(node.handler) as made:
        made.send(frame(body), request_headers(TXN.encode()))
        made.exchange()
        proposed = node.group().proposed
        command = proposed[-1].command if proposed else b""
        node.finish()
        if made.calls:
            assert not command
            return
    read = TxnRequest.FromString(body)
    # Parts are copied verbatim, so their encoding may differ from the protobuf library's.
    expected, _ = node.runner.run(node.handle(read, HANDLED))
    expected = expected and like(expected, command)  # empty for a read-only transaction
    assert Command.FromString(command) == Command.FromString(expected)


def test_transaction_compares_and_sets(node: Node) -> None:
    def set_if(before: bytes, after: bytes) -> TxnRequest:
        put = RequestOp.Put(key=b"cas", value=after)
        return TxnRequest(
            table=NATIVE,
            compare=[Compare(key=b"cas", value=before)],
            success=[RequestOp(request_put=put)],
            failure=[
                RequestOp(request_delete_range=RequestOp.DeleteRange(key=b"nothing", count=True))
            ],
        )

    with peer(node.handler) as made:
        node.send(made, PutRequest(table=NATIVE, key=b"cas", value=b"1"))
        first = node.send(made, set_if(b"1", b"2"))
        second = node.send(made, set_if(b"1", b"3"))
        node.finish()
        made.exchange()
        assert not made.calls
    one, other = (TxnResponse.FromString(each.messages[0]) for each in (first, second))
    assert (one.succeeded, other.succeeded) == (True, False)
    assert [each.WhichOneof("response") for each in one.responses] == ["response_put"]
    assert other.responses[0].response_delete_range.deleted == 0
    assert nodes.pairs(node.engine, NATIVE)[b"cas"] == b"2"


def test_long_transaction_falls_back_to_router(node: Node) -> None:
    put = RequestOp(request_put=RequestOp.Put(key=b"k", value=b"v" * 1000))
    with peer(node.handler) as made:
        node.send(made, TxnRequest(table=NATIVE, success=[put] * 66))
        assert len(made.calls) == 1
    assert node.engine.status.pending == (0, 0)


def test_native_writes_are_applied_in_order(node: Node) -> None:
    with peer(node.handler) as made:
        first = node.send(made, PutRequest(table=NATIVE, key=b"there", value=b"1"))
        second = node.send(made, PutRequest(table=NATIVE, key=b"there", value=b"2"))
        third = node.send(made, PutRequest(table=NATIVE, key=b"large", value=b"l" * 100_000))
        assert not first.messages
        assert node.counts[PUT].kept_count == 3
        node.finish()
        made.exchange()
        revisions = [
            PutResponse.FromString(response.messages[0]).header.revision
            for response in (first, second, third)
        ]
        assert revisions == [revisions[0], revisions[0] + 1, revisions[0] + 2]
        assert made.output_asks == 1, "the three responses must be sent in one socket write"
        assert not made.calls
    found = nodes.pairs(node.engine, NATIVE)
    assert found[b"there"] == b"2"
    assert found[b"large"] == b"l" * 100_000
    assert node.counts[PUT].kept_count == 0


@pytest.mark.parametrize("table", [b"not created yet", READ_ONLY])
def test_missing_and_read_only_tables_fall_back_to_router(node: Node, table: bytes) -> None:
    with peer(node.handler) as made:
        node.send(made, PutRequest(table=table, key=b"k"))
        assert len(made.calls) == 1
    assert node.engine.status.pending == (0, 0)


@pytest.mark.parametrize(
    ("request_", "is_router"),
    [
        (PutRequest(table=b"new", key=b"k"), False),
        (PutRequest(table=b"n" * 255, key=b"k"), False),
        (TxnRequest(table=b"new", success=[RequestOp(request_put={"key": b"k"})]), False),
        (TxnRequest(table=b"new"), True),
        (PutRequest(table=b"a/b", key=b"k"), True),
        (PutRequest(table=b"n" * 256, key=b"k"), True),
        (PutRequest(table=b"", key=b"k"), True),
        (PutRequest(table=b"new", key=b""), True),
        (PutRequest(table=READ_ONLY, key=b"k"), True),
        (PutRequest(table=b"being created", key=b"k"), True),
    ],
    ids=str,
)
def test_write_over_table_limit_is_rejected_natively(
    node: Node, monkeypatch: pytest.MonkeyPatch, request_: Request, is_router: bool
) -> None:
    monkeypatch.setattr(node.engine.tables, "_table_limit", TableLimit(tables_max=3))
    being_made = asyncio.Future[Any](loop=node.runner.get_loop())
    monkeypatch.setitem(node.engine.tables._creating, b"being created", being_made)
    path = PATHS[type(request_)]
    before = node.calls(path)[Code.RESOURCE_EXHAUSTED]
    with peer(node.handler) as made:
        response = node.send(made, request_)
        assert len(made.calls) == is_router
        if not is_router:
            assert response.status == Code.RESOURCE_EXHAUSTED
            assert b"--tables.max" in response.message
            response = node.send(made, PutRequest(table=NATIVE, key=b"k"))
            node.finish()
            made.exchange()
            assert response.status == Code.OK
    after = node.calls(path)[Code.RESOURCE_EXHAUSTED]
    assert after == before + (not is_router)


def test_delete_does_not_create_table(node: Node) -> None:
    request = DeleteRangeRequest(table=b"a/b", key=b"k")
    before = node.calls(DELETE)[Code.NOT_FOUND]
    with peer(node.handler) as made:
        response = node.send(made, request)
        assert not made.calls
    assert (response.status, response.message) == (Code.NOT_FOUND, b"table not found")
    assert node.calls(DELETE)[Code.NOT_FOUND] == before + 1


@pytest.mark.parametrize(
    "request_",
    [
        DeleteRangeRequest(table=b"missing", key=b"k", count=True),
        TxnRequest(table=b"missing", success=[RequestOp(request_delete_range={"key": b"k"})]),
    ],
    ids=str,
)
def test_delete_in_table_that_put_would_create_falls_back(node: Node, request_: Request) -> None:
    with peer(node.handler) as made:
        made.send(
            frame(request_.SerializeToString()), request_headers(PATHS[type(request_)].encode())
        )
        made.exchange()
        assert made.calls


def test_full_queue_rejects_write_immediately(node: Node) -> None:
    before = node.calls(PUT)[Code.UNAVAILABLE]
    node.driver.backlog.bytes += limits.queue_bytes_max
    try:
        with peer(node.handler) as made:
            response = node.send(made, PutRequest(table=NATIVE, key=b"k", value=b"v"))
            assert not made.calls
    finally:
        node.driver.backlog.bytes -= limits.queue_bytes_max
    assert (response.status, response.message) == (14, b"system is too busy try again later")
    assert node.calls(PUT)[Code.UNAVAILABLE] == before + 1
    assert node.engine.status.pending == (0, 0)


def test_on_full_disk_puts_fall_back_and_deletes_stay_native(node: Node) -> None:
    node.driver.admission.is_short = True
    with peer(node.handler) as made:
        # Space that was reserved earlier may still be used.
        for _ in range(40):
            node.send(made, PutRequest(table=NATIVE, key=b"k", value=b"v"))
        declined_count = len(made.calls)
        node.send(made, DeleteRangeRequest(table=NATIVE, key=b"k"))
        assert len(made.calls) == declined_count
        node.driver.admission.is_short = False
        node.finish()
    assert 8 <= declined_count <= 40


def test_disk_reservation_includes_pending_writes(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[tuple[int, ...]] = []

    class Asked(DiskReserve):
        def reserve(self, *sizes: int, adds_data: bool = True) -> bool:
            asked.append(sizes)
            return super().reserve(*sizes, adds_data=adds_data)

    stores = node.engine.tables._stores
    monkeypatch.setattr(node.driver.admission, "disk_reserve", Asked(stores.log, stores.data))
    large = PutRequest(table=NATIVE, key=b"k", value=b"v" * limits.MIB)
    with peer(node.handler) as made:
        for _ in range(3):
            node.send(made, large)
        node.finish()
    size = limits.MIB + 30
    assert [(count, waiting) for _, _, waiting, count in asked] == [(1, 0), (1, 1), (1, 2)]
    for number, (command_bytes, waiting_bytes, _, _) in enumerate(asked):
        assert limits.MIB < command_bytes < size
        assert number * limits.MIB <= waiting_bytes < number * size + 1


def test_write_is_applied_after_its_deadline_is_reported(node: Node) -> None:
    context = Context([], "", None)
    context.proposed = True
    before = node.calls(PUT)
    with peer(node.handler) as made:
        request = PutRequest(table=NATIVE, key=b"too late", value=b"v")
        late = node.send(made, request, (b"grpc-timeout", b"1m"))
        patient = node.send(made, request, (b"grpc-timeout", b"1H"))
        usual = node.send(made, request)
        assert node.driver._deadline_timer is not None
        virtual_time.advance(0.002)
        node.driver._check_deadlines()
        made.exchange()
        assert (late.status, late.message.decode()) == (4, str(context.expired()))
        node.finish()
        made.exchange()
        assert [patient.status, usual.status] == [0, 0]
    after = node.calls(PUT)
    assert after[Code.DEADLINE_EXCEEDED] == before[Code.DEADLINE_EXCEEDED] + 1
    assert sum(after) == sum(before) + 3
    assert nodes.pairs(node.engine, NATIVE)[b"too late"] == b"v"


async def until_none_expires(node: Node) -> None:
    await wait_until_async(lambda: node.driver._deadline_timer is None)


def test_deadline_timer_runs_only_while_writes_are_pending(node: Node) -> None:
    with peer(node.handler) as made:
        node.send(made, PutRequest(table=NATIVE, key=b"k"), (b"grpc-timeout", b"1m"))
        virtual_time.advance(1.1 * deadline_interval_s)
        # The proposal runs first, but its result needs a sync, and the timer is already due.
        assert node.driver._deadline_timer is not None
        node.runner.run(until_none_expires(node))


@pytest.mark.parametrize("way", ["reset", "closed"])
def test_write_is_applied_after_client_disconnects(node: Node, way: str) -> None:
    before = node.calls(PUT)[Code.CANCELLED]
    with peer(node.handler) as made:
        node.send(made, PutRequest(table=NATIVE, key=way.encode(), value=b"v"))
        if way == "reset":
            made.client.reset_stream(max(made.responses), 8)
            made.exchange()
        else:
            made.session.close()
        node.finish()
        assert node.calls(PUT)[Code.CANCELLED] == before + 1
    assert nodes.pairs(node.engine, NATIVE)[way.encode()] == b"v"


def test_storage_failure_is_returned_to_client(node: Node) -> None:
    with peer(node.handler) as made:
        response = node.send(made, PutRequest(table=NATIVE, key=b"k", value=b"v"))
        node.group().proposed[-1].fail(Internal("disk gone: the write may still take effect"))
        made.exchange()
        assert response.status == Code.INTERNAL
        assert response.message == b"disk gone: the write may still take effect"
        node.finish()
        made.exchange()
        assert not response.messages


def test_in_flight_writes_count_as_started(node: Node) -> None:
    methods = methods_of([node.kv])
    before = totals(methods[PUT], node.handler.calls)
    with peer(node.handler) as made:
        node.send(made, PutRequest(table=NATIVE, key=b"k", value=b"v"))
        during = totals(methods[PUT], node.handler.calls)
        assert during.started == before.started + 1
        assert during.handled == before.handled
        node.finish()
        after = totals(methods[PUT], node.handler.calls)
    assert after.started == before.started + 1
    assert after.handled[Code.OK] == before.handled[Code.OK] + 1
    assert after.cumulated[-1] == before.cumulated[-1] + 1


def test_dropped_write_of_disconnected_client_counts_as_cancelled(node: Node) -> None:
    with peer(node.handler) as made:
        node.send(made, PutRequest(table=NATIVE, key=b"k"))
    proposed = node.group().proposed
    before = node.calls(PUT)[Code.CANCELLED]
    dropped = take_unwanted(proposed, clock.monotonic_ns())  # as happens without a leader
    assert (len(dropped), proposed) == (1, [])
    for backlog in (node.engine._driver.backlog, node.group().backlog):
        backlog.add(-1, -len(dropped[0].command), -dropped[0].work_us)
    assert node.calls(PUT)[Code.CANCELLED] == before + 1
    assert node.counts[PUT].kept_count == 0
