"""Fuzzes the native code that serves etcd's requests.

The expected response to a request is that of a model of etcd, to the request as the protobuf
package decodes it.
"""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from copy import copy
from pathlib import Path
from random import Random
from typing import Any

from google.protobuf.message import Message

from regatta.base import limits
from regatta.base.errors import InvalidArgument, RegattaError
from regatta.base.http2 import Call, Session, live_streams
from regatta.cluster.replica._cluster_clock import ClusterClock
from regatta.cluster.replica._leaders import Leaders
from regatta.cluster.replica._pending import Backlog
from regatta.etcd._handler import EtcdHandler
from regatta.etcd._reads import EtcdReadTxn, EtcdScan
from regatta.etcd._requests import has_few_operations
from regatta.etcd.pb import rpc_pb2 as rpc
from regatta.etcd.pb.kv_pb2 import KeyValue
from regatta.etcd.validation import check_request, parts_of
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import BatchReader, ReadSnapshot, leases
from tests.fuzz import etcd_messages, messages
from tests.fuzz.applier import Applier
from tests.fuzz.etcd_messages import parsed
from tests.fuzz.frames import DATA, PREFACE, SETTINGS, Frame, call, encode, parse_frames
from tests.fuzz.mutation import below, pick
from tests.fuzz.writes import Log
from tests.integration.etcd.differential.model import Model, Refusal
from tests.unit.storage import key_spaces

Run = Callable[[Random], None]

CLUSTER, NODE, TERM = 7, 1, 3
REVISIONS_KEPT = 20
PAIRS_MAX = 24  # mutations keep adding keys
# SETTINGS and WINDOW_UPDATE, so that flow control holds back no part of a response.
WIDE_WINDOWS = encode(
    [Frame(SETTINGS, 0, 0, b"\0\4" + (1 << 24).to_bytes(4)), Frame(8, 0, 0, (1 << 24).to_bytes(4))],
).removeprefix(PREFACE)
# By the name of each method: its name in the model, its response, and the generator of requests.
METHODS: dict[bytes, tuple[str, type[Message], Callable[[Random, int], Any]]] = {
    b"Range": ("range", rpc.RangeResponse, etcd_messages.range_request),
    b"Put": ("put", rpc.PutResponse, etcd_messages.put_request),
    b"DeleteRange": ("delete_range", rpc.DeleteRangeResponse, etcd_messages.delete_request),
    b"Txn": ("txn", rpc.TxnResponse, etcd_messages.txn_request),
}


class Table:
    """A table with a key space, and its pairs at the last few revisions."""

    def __init__(self, directory: Path) -> None:
        self.applier = Applier(directory)
        self.states: dict[int, dict[bytes, KeyValue]] = {}
        self.apply(key_spaces.etcd_txn().SerializeToString())
        for lease in messages.LEASES[:-1]:
            self.apply(key_spaces.grant(lease, 1).SerializeToString())

    @property
    def changed(self) -> int:
        """The revision that clients see."""
        return self.applier.state().meta.key_space.changed

    def apply(self, payload: bytes) -> tuple[int, bool, bytes]:
        """Apply an entry, and remember the pairs after it."""
        result = self.applier.apply(payload)
        self.revision = self.applier.state().local_revision
        self.states.pop(self.revision - REVISIONS_KEPT, None)
        self.states[self.revision] = {
            pair.key: KeyValue(
                **{field.name: getattr(pair, field.name) for field in KeyValue.DESCRIPTOR.fields}
            )
            for pair in self.applier.pairs()
            if not pair.key.startswith(leases.PREFIX)
        }
        return result

    def keep_small(self) -> None:
        """Delete all keys if there are many."""
        if len(self.states[self.revision]) > PAIRS_MAX:
            delete = {"request_delete_range": {"key": b"\0", "range_end": b"\0"}}
            self.apply(key_spaces.etcd_txn(success=[delete]).SerializeToString())

    def write_some(self, chance: Random) -> None:
        """Apply a few well-formed writes."""
        for _ in range(below(chance, 3)):
            txn = etcd_messages.txn_request(chance, self.revision)
            self.apply(key_spaces.etcd_txn(success=txn.success).SerializeToString())

    def model(self) -> Model:
        """Return a model with the table's state, whose next write gets the same revision."""
        model = Model()
        model.revision, model.states = self.revision, dict(self.states)
        model.leases = dict.fromkeys(messages.LEASES[:-1], 60)
        return model

    def knows(self, request: Message) -> bool:
        """Return whether a request reads no revision whose pairs are forgotten."""
        return not 0 < getattr(request, "revision", 0) < min(self.states)

    def close(self) -> None:
        """Check the table, and stop its state machine."""
        self.applier.check_counts()
        self.applier.close()


def expected_of(model: Model, method: str, request: Message, changed: int) -> Any:
    """Return the model's response or refusal. *changed* is the revision of the last change."""
    before = model.revision

    def renumber(message: Any) -> None:
        if message.header.revision == before:
            message.header.revision = changed
        for operation in getattr(message, "responses", ()):
            renumber(getattr(operation, operation.WhichOneof("response")))

    expected = model.call(method, request)
    if not isinstance(expected, Refusal):
        renumber(expected)
    return expected


def is_storable(request: Any) -> bool:
    """Return whether a request is valid, and the router would leave its keys as they are."""
    try:
        check_request(request)
    except InvalidArgument:
        return False
    return all(
        max(len(part.key), len(getattr(part, "range_end", b""))) <= limits.key_bytes_max
        and not part.key.startswith(leases.PREFIX)
        for part in (parts_of(request) if isinstance(request, rpc.TxnRequest) else [request])
    )


def must_be_served(request: Any) -> bool:
    """Return whether a request is so simple that the native handler must not decline it."""
    if not is_storable(request) or isinstance(request, rpc.TxnRequest):
        return False
    if isinstance(request, rpc.RangeRequest):
        return not (request.revision or request.sort_order or request.sort_target)
    return not (getattr(request, "range_end", b"") or getattr(request, "ignore_value", False))


class Server:
    """A native handler whose proposals are applied to a table."""

    def __init__(self, table: Table) -> None:
        self.table, self.log, leaders, backlog = table, Log(), Leaders(), Backlog()
        backlog.is_open, backlog.reserve_space = True, lambda *_: True
        leaders.set(self.log.id, TERM, NODE)
        reader = BatchReader(table.applier.environment)
        parts: Any = reader, leaders, backlog, ClusterClock(), lambda _: None, None
        self.backlogs = backlog, self.log.backlog
        self.handler = EtcdHandler(
            messages.TABLE, NODE, parts, None, is_read_only=False, has_local_reads=False
        )
        self.handler.serve(self.log, CLUSTER)  # type: ignore[arg-type]

    def call(self, method: bytes, body: bytes) -> bytes | tuple[int, str] | None:
        """Return the response or the error, or None if the handler has declined the call."""
        declined: list[Call] = []
        session = Session(self.handler, declined.append, lambda: None)
        session.receive(call(method, body, b"etcdserverpb.KV") + WIDE_WINDOWS)
        code, text = 0, b""
        while self.log.proposed:
            write = self.log.proposed.pop()
            assert Command.FromString(write.command).type == Command.ETCD_TXN
            code, failure_branch, text = self.table.apply(write.command)
            write.complete(code, failure_branch, text)
        for backlog in self.backlogs:
            backlog.count = backlog.bytes = backlog.work_us = 0
        frames, _ = parse_frames(b"".join(iter(lambda: session.output(1 << 20), b"")))
        session.close()
        if declined:
            return None
        response = b"".join(frame.payload for frame in frames if frame.kind == DATA)
        assert bool(response) == (code == 0)
        return (code, text.decode()) if code else response[5:]


def check_call(server: Server, chance: Random) -> None:
    """Send one request, and compare the response and the table with the model."""
    table, method = server.table, pick(chance, (*METHODS, b"Txn", b"Txn"))
    name, response_class, make = METHODS[method]
    proper = make(chance, table.revision)
    body = etcd_messages.changed(chance, proper.SerializeToString())
    request, model, changed = parsed(type(proper), body), table.model(), table.changed
    found = server.call(method, body)
    if found is None:
        assert not (body == proper.SerializeToString() and must_be_served(proper))
        assert table.states[table.revision] == model.pairs, "declined a write that it has applied"
        return
    assert request is not None, "served a malformed request"
    assert is_storable(request), "served a request that it must decline"
    if not table.knows(request):
        return
    expected = expected_of(model, name, request, changed)
    if isinstance(expected, Refusal):
        assert found == (expected.code.value[0], expected.text)
    else:
        assert isinstance(found, bytes), found
        expected.header.MergeFrom(
            rpc.ResponseHeader(cluster_id=CLUSTER, member_id=NODE, raft_term=TERM)
        )
        response = response_class.FromString(found)
        assert response == expected, (request, response, expected)
    assert table.states[table.revision] == model.pairs


@contextmanager
def calls(directory: Path) -> Iterator[Run]:
    """Check that the native handler serves a request as the model does, or declines it."""
    with closing(Table(directory)) as table:
        server = Server(table)

        def run(chance: Random) -> None:
            table.keep_small()
            check_call(server, chance)
            assert live_streams() == 0

        yield run


def check_scan(table: Table, chance: Random) -> None:
    """Read a mutated range, at the newest or an earlier revision."""
    proper = etcd_messages.range_request(chance, table.revision)
    body = etcd_messages.changed(chance, proper.SerializeToString())
    request, changed = parsed(rpc.RangeRequest, body), table.changed
    revision = pick(chance, (0, 0, *(state for state in table.states if state < changed)))
    key = proper.key if request is None else request.key
    with ReadSnapshot(table.applier.environment) as snapshot:
        table_id = table.applier.state().table_id
        try:
            scan = EtcdScan(snapshot, table_id, revision, body, (key, 0, 0, False), True)
        except ValueError:
            assert request is None or not 1 <= len(key) <= limits.key_bytes_max + 1
            return
        while not scan.work(0):
            pass
        page, (rest, count, taken, more) = scan.take()
        del scan
    assert request is not None, "read a malformed request"
    request.revision = revision
    request.ClearField("sort_order")
    request.ClearField("sort_target")
    expected = table.model().range(request)
    assert rpc.RangeResponse.FromString(page).kvs == expected.kvs
    assert (rest, count, taken, more) == (b"", expected.count, len(expected.kvs), expected.more)


def read_txn(table: Table, body: bytes) -> bytes:
    """Run a transaction on a snapshot, and return its response."""
    with ReadSnapshot(table.applier.environment) as snapshot:
        read = EtcdReadTxn(snapshot, table.applier.state().table_id, table.changed, body, 1 << 24)
        read.work(0)
        return read.result()


def check_read_txn(table: Table, chance: Random) -> None:
    """Run a mutated transaction as it is, and then in the form that the router gives it."""
    proper = etcd_messages.txn_request(chance, table.revision, writes=chance.random() < 0.1)
    body = etcd_messages.changed(chance, proper.SerializeToString())
    with suppress(RegattaError):
        read_txn(table, etcd_messages.deeply_nested(chance) if chance.random() < 0.02 else body)
    request = parsed(rpc.TxnRequest, body)
    if request is None or not is_storable(request):
        return
    for part in parts_of(request):
        if isinstance(part, rpc.PutRequest | rpc.DeleteRangeRequest):
            return
        for name in ("revision", "sort_order", "sort_target"):
            if isinstance(part, rpc.RangeRequest):
                part.ClearField(name)
    request.DiscardUnknownFields()
    expected = expected_of(table.model(), "txn", request, table.changed)
    expected.ClearField("header")
    response = rpc.TxnResponse.FromString(read_txn(table, request.SerializeToString()))
    assert response == expected, (request, response, expected)


def count_of(txn: rpc.TxnRequest) -> int:
    """Return the number of comparisons and operations, at all levels."""
    operations = (*txn.success, *txn.failure)
    nested = [
        operation.request_txn for operation in operations if operation.HasField("request_txn")
    ]
    return len(txn.compare) + len(operations) + sum(map(count_of, nested))


def check_count(chance: Random) -> None:
    """Check that no encoding hides operations from the limit, and that the usual one is exact."""
    body = etcd_messages.changed(chance, etcd_messages.txn_request(chance, 9).SerializeToString())
    has_few_operations(etcd_messages.deeply_nested(chance) if chance.random() < 0.02 else body, 999)
    if (request := parsed(rpc.TxnRequest, body)) is None:
        return
    plain, count = copy(request), count_of(request)
    plain.DiscardUnknownFields()
    assert not has_few_operations(body, count - 1)
    assert has_few_operations(plain.SerializeToString(), count)


@contextmanager
def reads(directory: Path) -> Iterator[Run]:
    """Check the router's native helpers: ranges, transactions that only read, and their limit."""
    with closing(Table(directory)) as table:

        def run(chance: Random) -> None:
            if chance.random() < 0.2:
                table.write_some(chance)
            check_scan(table, chance)
            check_read_txn(table, chance)
            check_count(chance)

        yield run
