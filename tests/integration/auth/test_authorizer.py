"""Authorization of each method for each subject, over every transport."""

from collections.abc import Iterator
from typing import NamedTuple

import pytest
from google.protobuf.message import Message
from grpc_reflection.v1alpha.reflection_pb2 import ServerReflectionRequest

from regatta.pb import regatta_pb2 as pb
from regatta.pb.mvcc_pb2 import Compare, RequestOp
from testing.daemon import Certificate
from testing.nodes import running, set_members
from tests.integration.auth import files
from tests.integration.auth.files import bearer
from tests.integration.auth.transports import REST_PATHS, Way, by_grpc, by_http1, by_http2
from tests.integration.workers.processes import Node

pytestmark = pytest.mark.long
KV, TABLES, MAINTENANCE = "/regatta.v1.KV/", "/regatta.v1.Tables/", "/regatta.v1.Maintenance/"
CLUSTER, MEMBERS = "/regatta.v1.Cluster/", "/regatta.v1.Members/"
REFLECTION = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"
EVERYBODY = ("reader", "writer", "keeper", "operator")
ALL = {"key": b"\0", "range_end": b"\0"}
ORDERS = {"table": b"orders"}


class Row(NamedTuple):
    """A request and the subjects that may make it. Others are denied, or unauthenticated."""

    path: str
    request: Message
    allowed: tuple[str, ...]


def txn(**parts: object) -> Message:
    return pb.TxnRequest(table=b"orders", **parts)  # type: ignore[arg-type]


read = RequestOp(request_range=RequestOp.Range(key=b"eu/1"))
put = RequestOp(request_put=RequestOp.Put(key=b"eu/1"))
put_and_read = RequestOp(request_put=RequestOp.Put(key=b"eu/1", prev_kv=True))

# Destructive requests are also invalid, which the node only notices after authorizing them.
ROWS = [
    Row(KV + "Range", pb.RangeRequest(**ORDERS, key=b"eu/1"), ("reader", "operator")),
    Row(KV + "Range", pb.RangeRequest(**ORDERS, key=b"us/1"), ("operator",)),
    Row(KV + "Range", pb.RangeRequest(table=b"users", key=b"eu/1"), ("operator",)),
    Row(
        KV + "Range",
        pb.RangeRequest(**ORDERS, key=b"eu/", range_end=b"eu0"),
        ("reader", "operator"),
    ),
    Row(KV + "Range", pb.RangeRequest(**ORDERS, key=b"eu/", range_end=b"eu1"), ("operator",)),
    Row(KV + "Range", pb.RangeRequest(**ORDERS, key=b"eu/", range_end=b"\0"), ("operator",)),
    Row(KV + "Range", pb.RangeRequest(**ORDERS, **ALL), ("operator",)),
    Row(
        KV + "Range",
        pb.RangeRequest(**ORDERS, key=b"eu/1", linearizable=True),
        ("reader", "operator"),
    ),
    Row(KV + "IterateRange", pb.RangeRequest(**ORDERS, key=b"eu/1"), ("reader", "operator")),
    Row(KV + "IterateRange", pb.RangeRequest(**ORDERS, **ALL), ("operator",)),
    Row(KV + "Put", pb.PutRequest(**ORDERS, key=b"eu/1", value=b"v"), ("writer", "operator")),
    Row(KV + "Put", pb.PutRequest(**ORDERS, key=b"eu/1", prev_kv=True), ("operator",)),
    Row(KV + "Put", pb.PutRequest(table=b"users", key=b"eu/1"), ("operator",)),
    Row(KV + "DeleteRange", pb.DeleteRangeRequest(**ORDERS, key=b"x"), ("writer", "operator")),
    Row(KV + "DeleteRange", pb.DeleteRangeRequest(table=b"users", **ALL), ("operator",)),
    Row(
        KV + "DeleteRange",
        pb.DeleteRangeRequest(**ORDERS, key=b"x", range_end=b"y"),
        ("writer", "operator"),
    ),
    Row(
        KV + "DeleteRange",
        pb.DeleteRangeRequest(**ORDERS, key=b"x", range_end=b"y", prev_kv=True),
        ("operator",),
    ),
    Row(KV + "Touch", pb.TouchRequest(**ORDERS, key=b"x", ttl_ms=1), ("writer", "operator")),
    Row(KV + "Touch", pb.TouchRequest(**ORDERS, **ALL, ttl_ms=1), ("writer", "operator")),
    Row(KV + "Touch", pb.TouchRequest(**ORDERS, key=b"x", add_ttl_ms=1), ("writer", "operator")),
    Row(KV + "Increment", pb.IncrementRequest(**ORDERS, key=b"eu/2"), ("operator",)),
    Row(
        KV + "IncrementWithTtl",
        pb.IncrementRequest(**ORDERS, key=b"eu/2", ttl_ms=10**9),
        ("operator",),
    ),
    Row(KV + "Txn", txn(), ("reader", "writer", "operator")),
    Row(KV + "Txn", txn(success=[RequestOp()]), ("writer", "operator")),
    Row(KV + "Txn", txn(success=[read]), ("reader", "operator")),
    Row(KV + "Txn", txn(success=[put]), ("writer", "operator")),
    Row(KV + "Txn", txn(success=[put], failure=[read]), ("operator",)),
    Row(KV + "Txn", txn(compare=[Compare(key=b"eu/1")], success=[put]), ("operator",)),
    Row(KV + "Txn", txn(success=[put_and_read]), ("operator",)),
    Row(TABLES + "Create", pb.CreateTableRequest(name="tmp/"), ("keeper", "operator")),
    Row(TABLES + "Create", pb.CreateTableRequest(name="orders"), ("operator",)),
    Row(
        TABLES + "RaiseRevision",
        pb.RaiseRevisionRequest(name="tmp", above=1),
        ("operator",),
    ),
    Row(TABLES + "Delete", pb.DeleteTableRequest(name="tmp"), ("keeper", "operator")),
    Row(TABLES + "Delete", pb.DeleteTableRequest(name="none"), ("operator",)),
    Row(TABLES + "List", pb.ListTablesRequest(), EVERYBODY),
    Row(CLUSTER + "MemberList", pb.MemberListRequest(), EVERYBODY),
    Row(CLUSTER + "Status", pb.StatusRequest(), EVERYBODY),
    Row(MEMBERS + "List", pb.ListMembersRequest(), ("operator",)),
    Row(MEMBERS + "Remove", pb.RemoveMemberRequest(id=99), ("operator",)),
    Row(MEMBERS + "Transfer", pb.TransferRequest(id=99), ("operator",)),
    Row(MEMBERS + "Repair", pb.RepairRequest(id=99, table=b"tmp"), ("operator",)),
    Row(MAINTENANCE + "Hash", pb.HashRequest(), ("operator",)),
    Row(MAINTENANCE + "Reset", pb.ResetRequest(member_id=99), ("operator",)),
    Row(REFLECTION, ServerReflectionRequest(list_services="*"), EVERYBODY),
]


@pytest.fixture(scope="module")
def nodes(
    tmp_path_factory: pytest.TempPathFactory, certificate: Certificate
) -> Iterator[list[Node]]:
    """Two nodes that hold the same tables, each with a reader process."""
    directory = tmp_path_factory.mktemp("nodes")
    file = files.write_all(directory / "access.yaml")
    made = []
    for number in (1, 2):
        place = directory / f"node-{number}"
        place.mkdir()
        flags = f"--api.access-filename={file}", "--api.workers=1", "--api.reflection-api"
        made.append(Node(place, certificate, *flags))
    set_members(made, lambda _, called: made[called - 1].raft_port)  # type: ignore[arg-type]
    with running(made):  # type: ignore[arg-type]
        for node in made:
            node.wait_for_workers(1)
        yield made


@pytest.fixture(scope="module")
def ways(nodes: list[Node]) -> dict[str, Way]:
    """Every transport to every process; one of the two nodes is not the table's leader."""
    found: dict[str, Way] = {}
    for number, node in enumerate(nodes, 1):
        for process, connection in node.connections().items():
            place = "node" if process == node.process_id else "reader process"
            found[f"gRPC, {place} {number}"] = by_grpc(connection)
            found[f"HTTP/2, {place} {number}"] = by_http2(connection)
            found[f"HTTP/1.1, {place} {number}"] = by_http1(node, process)
    assert len(found) == 12
    seed = pb.PutRequest(table=b"orders", key=b"eu/1", value=b"v")
    assert found["gRPC, node 1"](KV + "Put", seed, bearer("operator")) == ("allowed", "")
    return found


def is_valid_over_rest(path: str, request: object) -> bool:
    """REST rejects an empty operation while it decodes a transaction."""
    operations = [*getattr(request, "success", ()), *getattr(request, "failure", ())]
    return path in REST_PATHS and all(operation.WhichOneof("request") for operation in operations)


def test_each_subject_has_exactly_its_granted_permissions(ways: dict[str, Way]) -> None:
    wrong = []
    for path, request, allowed in ROWS:
        for who in ("", "stranger", *EVERYBODY):
            expected = "allowed" if who in allowed else "denied" if who in EVERYBODY else "unknown"
            for way, ask in ways.items():
                if not way.startswith("gRPC") and not is_valid_over_rest(path, request):
                    continue
                seen = ask(path, request, bearer(who))
                if seen[0] != expected:
                    wrong.append((path, str(request), who or "nobody", way, expected, seen))
    assert wrong == []
