"""A transaction that writes may return up to 16 MiB to a caller that can receive that much."""

from collections.abc import Iterator

import grpc
import pytest

from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import TxnRequest
from regatta_client import Delete, Get, ResourceExhausted
from testing.daemon import KV, Certificate, Daemon
from tests.integration.replication.clusters import Site, sites, wait_until_equal

pytestmark = pytest.mark.long

MIB = 1 << 20
VALUE = bytes(3 * MIB // 2)
HEADER = "regatta-max-response-bytes"
Served = tuple[Site, Daemon]


@pytest.fixture(scope="module", params=["leader", "readers", "follower"])
def served(
    request: pytest.FixtureRequest,
    tmp_path_factory: pytest.TempPathFactory,
    certificate: Certificate,
) -> Iterator[Served]:
    """A node of each kind that stores a large value."""
    for site in sites(tmp_path_factory.mktemp("site"), certificate):
        flags = ["--api.workers=2"] if request.param == "readers" else []
        node = leader = site.node("leader", *flags)
        site.start(leader)
        site.client(leader).table("jobs").put("large", VALUE)
        if request.param == "follower":
            site.start(node := site.node("follower", leaders=(leader,)))
            wait_until_equal(site.client(leader), site.client(node), "jobs")
        yield site, node


def test_python_client_receives_up_to_16_mib(served: Served) -> None:
    site, node = served
    table = site.client(node).table("jobs")
    table.put("taken", VALUE)
    with pytest.raises(ResourceExhausted, match="exceeds 16 MiB"):
        table.txn(then=[Delete("taken", previous=True), *[Get("large")] * 10])
    done = table.txn(then=[Delete("taken", previous=True), *[Get("large")] * 9])
    assert [result.pair.value for result in done.results] == [VALUE] * 10


@pytest.mark.parametrize(
    ("agent", "timeout_s", "size", "refusal"),
    [
        ("", 30, None, ""),  # like the client of version 0.6
        ("", None, None, "exceeds 4 MiB"),
        ("", 30, str(4 * MIB), "exceeds 4 MiB"),
        ("grpc-go/1.60.0", 30, None, "exceeds 4 MiB"),
        ("grpc-go/1.60.0", 30, str(32 * MIB), ""),
        ("grpc-go/1.60.0", 30, "32MiB", ""),
        ("grpc-go/1.60.0", 30, "4MiB", "exceeds 4 MiB"),
        ("grpc-go/1.60.0", 30, "many", f"{HEADER} must be a number"),
    ],
)
def test_response_limit_depends_on_client(
    served: Served, agent: str, timeout_s: float | None, size: str | None, refusal: str
) -> None:
    _, node = served
    read = RequestOp(request_range=RequestOp.Range(key=b"large"))
    write = RequestOp(request_put=RequestOp.Put(key=b"written", value=b"1"))
    request = TxnRequest(table=b"jobs", success=[write, read, read, read])
    metadata = [(HEADER, size)] if size else []
    options = [("grpc.max_receive_message_length", -1), ("grpc.primary_user_agent", agent)]
    credentials = node.certificate.client_credentials()
    with grpc.secure_channel(f"localhost:{node.port}", credentials, options) as channel:
        if refusal:
            with pytest.raises(grpc.RpcError, match=refusal):
                KV(channel).txn(request, timeout=timeout_s, metadata=metadata)
        else:
            response = KV(channel).txn(request, timeout=timeout_s, metadata=metadata)
            assert len(response.responses) == 4
