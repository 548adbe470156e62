"""Random operations and restarts: a daemon must respond exactly like an in-memory model.

`make model` runs many more examples than `make test-long` does.
"""

import http.client
import itertools
import json
import os
import random
import re
import ssl
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any
from unittest.mock import ANY

import grpc
import pytest
from google.protobuf import json_format
from hypothesis import HealthCheck, Phase, given, settings, strategies as st

from regatta.pb.mvcc_pb2 import Compare, KeyValue, RequestOp
from regatta.pb.regatta_pb2 import DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest
from testing.daemon import KV, Certificate, Daemon
from testing.waiting import TIMEOUT_S
from tests.integration.daemon.model import MIB, ZERO, Model, Refusal, Request, Table, check_size

pytestmark = pytest.mark.long
EXAMPLE_COUNT = int(os.environ.get("REGATTA_MODEL_EXAMPLES", "5"))
TABLE_COUNT = 3  # in each example

METHODS: dict[type, str] = {
    RangeRequest: "range",
    PutRequest: "put",
    DeleteRangeRequest: "delete_range",
    TxnRequest: "txn",
}
PATHS = {"range": "range", "put": "put", "delete_range": "deleterange"}
HTTP_CODES = {"NOT_FOUND": (404, 5), "INVALID_ARGUMENT": (400, 3), "FAILED_PRECONDITION": (400, 9)}
HTTP_CODES |= {"RESOURCE_EXHAUSTED": (429, 8)}
REST_HEADER_NAMES = {"shard_id": "cluster_id", "replica_id": "member_id"}


# Generating requests.


@dataclass(frozen=True)
class Step:
    """One request to one of the example's tables."""

    table: int
    way: str  # grpc, stream (IterateRange in place of Range) or rest
    request: Request


@dataclass(frozen=True)
class Interruption:
    """How the daemon is terminated, possibly with a write to each table in flight."""

    kind: str  # none, stop, kill
    in_flight: list[Request]
    delay_s: float  # between sending the writes and terminating the daemon


FILLING = TxnRequest(
    success=[
        RequestOp(request_put=RequestOp.Put(key=key, value=key))
        for key in (b"\0", b"a", b"ab", b"a\xff", b"b", b"\xff", b"p" * 500 + b"a", b"\xff" * 1024)
    ]
)


def evenly(*several: st.SearchStrategy[Any]) -> st.SearchStrategy[Any]:
    """Draw from each strategy equally often; one_of() would flatten nested one_of() strategies."""
    return st.integers(0, len(several) - 1).flatmap(several.__getitem__)


class Draws:
    """Strategies. Keys often collide, share long prefixes, or have bytes special to ranges."""

    prefixes = st.sampled_from(
        [b"", b"", b"", b"a", b"\0", b"\xff", b"p" * 500, b"\0" * 1000, b"\xff" * 1022]
    )
    endings = st.lists(st.sampled_from([b"\0", b"a", b"b", b"\xff"]), min_size=1, max_size=2)
    keys = st.builds(lambda prefix, parts: prefix + b"".join(parts), prefixes, endings)
    ends = st.one_of(st.just(b""), st.just(ZERO), keys, keys.map(lambda key: key[:-1] + b"\xff"))
    # Two values of just under 2 MiB land on either side of the page size limit.
    sizes = st.one_of(
        st.sampled_from([5000, 66_000, MIB, 2 * MIB]),
        st.integers(0, 48).map(lambda less: 2 * MIB - 1024 - less),
    )
    small_values = st.sampled_from([b"", b"\0", b"a", b"b", b"\xff"])
    large_values = st.builds(
        lambda *spelled: b"%d bytes of seed %d" % spelled, sizes, st.integers(0, 9)
    )
    values = st.one_of(small_values, small_values, small_values, large_values)

    selections = st.fixed_dictionaries({"key": keys, "range_end": ends})
    shapes = st.sampled_from([{}, {}, {"keys_only": True}, {"count_only": True}])
    reads = st.builds(
        lambda selection, limit, shape: {**selection, "limit": limit, **shape},
        selections,
        st.integers(0, 4),
        shapes,
    )
    filters = st.dictionaries(
        st.sampled_from(
            ["min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision"]
        ),
        st.integers(0, 20),
        max_size=2,
    )
    puts = st.fixed_dictionaries({"key": keys, "value": values, "prev_kv": st.booleans()})
    deletes = st.builds(
        lambda selection, prev_kv, count: {**selection, "prev_kv": prev_kv, "count": count},
        selections,
        st.booleans(),
        st.booleans(),
    )
    comparisons = st.builds(
        lambda selection, result, value: Compare(**selection, result=result, **value),
        selections,
        st.sampled_from(Compare.CompareResult.keys()),
        st.one_of(st.just({}), st.fixed_dictionaries({"value": values})),
    )
    operations = st.one_of(
        reads.map(lambda fields: RequestOp(request_range=RequestOp.Range(**fields))),
        puts.map(lambda fields: RequestOp(request_put=RequestOp.Put(**fields))),
        puts.map(lambda fields: RequestOp(request_put=RequestOp.Put(**fields))),
        deletes.map(lambda fields: RequestOp(request_delete_range=RequestOp.DeleteRange(**fields))),
        st.just(RequestOp()),
    )
    put_requests = puts.map(lambda fields: PutRequest(**fields))
    range_requests = st.builds(
        lambda fields, options: RangeRequest(**fields, **options), reads, filters
    )
    any_txns = st.builds(
        lambda compare, success, failure: TxnRequest(
            compare=compare, success=success, failure=failure
        ),
        st.lists(comparisons, max_size=2),
        st.lists(operations, max_size=5),
        st.lists(operations, max_size=3),
    )
    # Two values that barely fit into a page, or barely exceed it. In the latter case a delete
    # cannot return them as previous values, and the transaction is rolled back.
    full_pages = st.builds(
        lambda less, last: TxnRequest(
            success=[
                RequestOp(request_put=RequestOp.Put(key=key, value=b"%d bytes of seed 1" % size))
                for key, size in ((b"a", 2 * MIB), (b"b", 2 * MIB - 1024 - less))
            ]
            + [last]
        ),
        st.integers(20, 27),
        st.sampled_from(
            [
                RequestOp(request_range=RequestOp.Range(key=b"a", range_end=b"b\0")),
                RequestOp(
                    request_delete_range=RequestOp.DeleteRange(
                        key=b"a", range_end=b"b\0", prev_kv=True
                    )
                ),
            ]
        ),
    )
    txn_requests = evenly(any_txns, any_txns, any_txns, full_pages)
    faulty_keys = st.sampled_from([b"", b"k" * 1025, b"\0" * 5000])
    faulty_requests = st.one_of(
        st.builds(RangeRequest, key=faulty_keys, range_end=ends),
        st.builds(RangeRequest, key=keys, limit=st.integers(-(2**63), -1)),
        st.builds(RangeRequest, key=keys, min_mod_revision=st.just(-1)),
        st.builds(RangeRequest, key=keys, keys_only=st.just(True), count_only=st.just(True)),
        st.builds(PutRequest, key=faulty_keys),
        st.builds(PutRequest, key=keys, value=st.just(b"%d bytes of seed 0" % (2 * MIB + 1))),
        st.builds(DeleteRangeRequest, key=faulty_keys),
        st.builds(
            lambda key: TxnRequest(success=[RequestOp(request_put=RequestOp.Put(key=key))]),
            faulty_keys,
        ),
        st.builds(lambda key: TxnRequest(compare=[Compare(key=key)]), faulty_keys),
    )
    requests = evenly(
        put_requests,
        put_requests,
        put_requests,
        range_requests,
        range_requests,
        deletes.map(lambda fields: DeleteRangeRequest(**fields)),
        txn_requests,
        txn_requests,
        faulty_requests,
    )
    steps = st.builds(
        Step,
        st.integers(0, TABLE_COUNT - 1),
        st.sampled_from(["grpc", "grpc", "stream", "rest"]),
        requests,
    )
    # Writes for which the table's contents show unambiguously whether they were applied.
    certain_writes = st.one_of(
        put_requests,
        st.builds(
            lambda deleted, put: TxnRequest(
                success=[
                    RequestOp(request_delete_range=RequestOp.DeleteRange(**deleted)),
                    RequestOp(request_put=RequestOp.Put(**put)),
                ]
            ),
            selections,
            puts,
        ),
    )
    interruptions = st.builds(
        Interruption,
        st.sampled_from(["stop", "kill", "kill"]),
        st.lists(certain_writes, max_size=TABLE_COUNT),
        st.floats(0, 0.02),
    )


SPELLED = re.compile(rb"([0-9]+) bytes of seed ([0-9])")


def complete(template: Request, table: bytes) -> Request:
    """Return the request for *table*, with the placeholders for large values expanded."""
    request: Any = type(template)()
    request.CopyFrom(template)
    request.table = table
    holders: list[Any] = [request] if isinstance(request, PutRequest) else []
    if isinstance(request, TxnRequest):
        holders += [compare for compare in request.compare if compare.HasField("value")]
        operations = [*request.success, *request.failure]
        holders += [
            operation.request_put for operation in operations if operation.HasField("request_put")
        ]
    for holder in holders:
        if match := SPELLED.fullmatch(holder.value):
            holder.value = random.Random(int(match[2])).randbytes(int(match[1]))
    completed: Request = request
    return completed


# Sending requests.


class Subject:
    """A daemon, and the model that predicts its responses."""

    def __init__(self, daemon: Daemon) -> None:
        self.daemon = daemon
        self.model = Model()
        self.names = (b"table_%d" % number for number in itertools.count())
        self.shards: dict[bytes, int] = {}
        self.unknown: list[bytes] = []  # tables whose last revision and term are unknown
        self.totals: Counter[str] = Counter()
        self.channel: grpc.Channel | None = None

    def start(self) -> None:
        """Start the daemon unless it is running, and connect."""
        if self.channel is not None:
            return
        self.daemon.start()
        self.channel = self.daemon.channel()
        self.calls = KV(self.channel)
        trust = ssl.create_default_context(cafile=str(self.daemon.certificate.certificate_path))
        self.rest = http.client.HTTPSConnection(
            "localhost", self.daemon.port, timeout=TIMEOUT_S, context=trust
        )

    def end(self, kind: str) -> None:
        """Stop or kill the daemon."""
        if kind == "stop":
            assert self.daemon.stop() == 0
        else:
            self.daemon.kill_9()
        self.totals[kind] += 1

    def disconnect(self) -> None:
        """Close the connections."""
        if self.channel is not None:
            self.channel.close()
            self.rest.close()
        self.channel = None

    def run(self, step: Step, name: bytes) -> None:
        """Send one request to table *name*, and compare the response with the model's."""
        request = complete(step.request, name)
        method = METHODS[type(request)]
        way = step.way
        if way == "rest" and method in PATHS:
            self.run_rest(method, request)
        elif way == "stream" and method == "range":
            method = "iterate_range"
            self.run_grpc(method, request)
        else:
            way = "grpc"
            self.run_grpc(method, request)
        self.totals[f"{method} by {'REST' if way == 'rest' else 'gRPC'}"] += 1

    def run_grpc(self, method: str, request: Request) -> None:
        """Send a request over gRPC."""
        response: Any
        try:
            response = getattr(self.calls, method)(request, timeout=TIMEOUT_S)
            if method == "iterate_range":
                response = list(response)
        except grpc.RpcError as error:
            response = (error.code().name, error.details())
        self.check(request, response, self.expected(method, request))

    def expected(self, method: str, request: Request) -> Any:
        """Return the model's response or responses, or the code and message of its error."""
        try:
            check_size(request)
            return getattr(self.model, method)(request)
        except Refusal as refusal:
            return refusal.args

    def check(self, request: Request, response: Any, expected: Any) -> None:
        """Compare a response with the expected one, including headers."""
        if isinstance(expected, tuple) or isinstance(response, tuple):
            self.totals["refusals"] += 1
            assert response == expected
            return
        if not isinstance(expected, list):
            response, expected = [response], [expected]
        assert len(response) == len(expected)
        for message, wanted in zip(response, expected, strict=True):
            self.complete_header(request.table, message.header.shard_id, wanted)
            assert message == wanted

    def complete_header(self, table: bytes, shard: int, wanted: Any) -> None:
        """Fill in header fields that the model does not predict; *shard* is from the response."""
        if shard == 0:  # a delete in a table that does not exist yet
            assert table not in self.model.tables
            wanted.header.replica_id = 1
            return
        if table not in self.shards:
            assert shard > 10_000
            assert shard not in self.shards.values()
            self.shards[table] = shard
        header = wanted.header
        header.shard_id, header.replica_id = self.shards[table], 1
        header.raft_term, header.raft_leader_id = self.model.tables[table].term, 1

    def run_rest(self, method: str, request: Any) -> None:
        """Send a request over HTTP/1.1."""
        fields = json_format.MessageToDict(request, preserving_proto_field_name=True)
        self.rest.request("POST", f"/v1/kv/{PATHS[method]}", json.dumps(fields))
        response = self.rest.getresponse()
        status, body = response.status, response.read()
        if method == "delete_range" and not request.range_end:
            request.count = True
        expected = self.expected(method, request)
        if method == "range" and not request.range_end and not isinstance(expected, tuple):
            # Over REST, reading a single missing key is an error.
            expected = expected if expected.count else ("NOT_FOUND", "key not found")
        if isinstance(expected, tuple):
            self.totals["refusals"] += 1
            wanted_status, code = HTTP_CODES[expected[0]]
            wanted = {"error": expected[1], "code": code, "message": expected[1]}
            wanted |= {"reason": ANY, "outcome": "NOT_APPLIED"}
            assert (status, json.loads(body)) == (wanted_status, wanted)
            return
        found = json.loads(body)
        assert status == 200, found
        self.complete_header(request.table, int(found["header"].get("cluster_id", 0)), expected)
        wanted = json_format.MessageToDict(expected, preserving_proto_field_name=True)
        wanted["header"] = {
            REST_HEADER_NAMES.get(name, name): value for name, value in wanted["header"].items()
        }
        assert body == json.dumps(wanted, separators=(",", ":")).encode()

    def interrupt(self, interruption: Interruption, names: list[bytes]) -> None:
        """Terminate the daemon with writes in flight, restart it, and check their outcomes."""
        futures = []
        for name, template in zip(names, interruption.in_flight, strict=False):
            request = complete(template, name)
            send = getattr(self.calls, METHODS[type(request)])
            futures.append((request, send.future(request, timeout=TIMEOUT_S)))
        time.sleep(interruption.delay_s)
        self.end(interruption.kind)
        # Collect these before closing the channel, which would discard received responses.
        outcomes = [(request, outcome_of(future)) for request, future in futures]
        self.disconnect()
        self.start()
        for request, response in outcomes:
            self.settle(request, response)
        self.model.restart()
        for name in self.unknown:
            self.learn(name)
        self.unknown.clear()
        for name in names:
            self.check_whole(name)

    def settle(self, request: Request, response: Any) -> None:
        """Apply an in-flight write to the model if the daemon applied it."""
        self.totals["writes in flight"] += 1
        name = request.table
        before = self.model.tables.get(name, Table()).copy()
        expected = self.expected(METHODS[type(request)], request)
        if response is not None:
            self.totals["of them acknowledged"] += 1
            self.check(request, response, expected)
            return
        if name not in self.model.tables:
            return  # a delete does not create a table
        # The write was applied fully or not at all, but it may have only created the table.
        pairs = self.pairs(name)
        if pairs == self.model.tables[name].in_order():
            self.totals["of them applied without a response"] += 1
        elif pairs is None:
            del self.model.tables[name]
        else:
            self.model.tables[name] = before
            if name not in self.shards:
                self.unknown.append(name)

    def learn(self, name: bytes) -> None:
        """Find the revision and term of a table that was created just before the interruption."""
        put = self.calls.put(PutRequest(table=name, key=b"asked"), timeout=TIMEOUT_S)
        delete = DeleteRangeRequest(table=name, key=b"asked")
        header = self.calls.delete_range(delete, timeout=TIMEOUT_S).header
        assert header.revision == put.header.revision + 1 <= 4
        assert 1 <= header.raft_term <= 2
        table = self.model.tables[name]
        table.revision, table.term = header.revision, header.raft_term

    def pairs(self, name: bytes) -> list[KeyValue] | None:
        """Return the contents of a table in the daemon, or None if it does not exist."""
        request = RangeRequest(table=name, key=ZERO, range_end=ZERO)
        try:
            pages = list(self.calls.iterate_range(request, timeout=TIMEOUT_S))
        except grpc.RpcError as error:
            if error.details() != "table not found":
                raise
            return None
        return [pair for page in pages for pair in page.kvs]

    def check_whole(self, name: bytes) -> None:
        """Compare the whole table with the model, including revisions."""
        table = self.model.tables.get(name)
        assert self.pairs(name) == (None if table is None else table.in_order())


def outcome_of(future: Any) -> Any:
    """Return the response or error of an RPC, or None if the server died before responding."""
    try:
        return future.result()
    except grpc.RpcError as error:
        if error.code() == grpc.StatusCode.UNAVAILABLE:
            return None
        return error.code().name, error.details()


@pytest.fixture(scope="module")
def subject(
    tmp_path_factory: pytest.TempPathFactory, certificate: Certificate
) -> Iterator[Subject]:
    """A daemon private to this module, because it is killed often."""
    tested = Subject(Daemon(tmp_path_factory.mktemp("model"), certificate))
    yield tested
    tested.disconnect()
    tested.daemon.kill_9()
    by_kind = ", ".join(f"{count} {kind}" for kind, count in sorted(tested.totals.items()))
    print(f"\nChecked against the model: {by_kind}")
    assert "Traceback" not in tested.daemon.stderr


@pytest.mark.timeout(300 + 20 * EXAMPLE_COUNT)
@settings(
    max_examples=EXAMPLE_COUNT,
    database=None,
    print_blob=True,
    suppress_health_check=list(HealthCheck),
    phases=[Phase.explicit, Phase.generate, Phase.shrink],
)
@given(
    st.lists(Draws.steps, min_size=20, max_size=40),
    Draws.interruptions,
    st.lists(Draws.steps, min_size=5, max_size=20),
)
def test_daemon_matches_model(
    subject: Subject, before: list[Step], interruption: Interruption, after: list[Step]
) -> None:
    subject.start()
    names = [next(subject.names) for _ in range(TABLE_COUNT)]
    # Create and fill all tables but the last in advance.
    for name in names[:-1]:
        subject.run(Step(0, "grpc", FILLING), name)
    for step in before:
        subject.run(step, names[step.table])
    subject.interrupt(interruption, names)
    for step in after:
        subject.run(step, names[step.table])
    for name in names:
        subject.check_whole(name)
        # Free the disk space.
        everything = DeleteRangeRequest(key=ZERO, range_end=ZERO, count=True)
        subject.run(Step(0, "grpc", everything), name)
