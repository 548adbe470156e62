"""Subjects that are identified by their certificates."""

from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest

from regatta.pb import regatta_pb2 as pb
from testing.authority import Authority, Identified, credentials
from testing.daemon import KV
from testing.waiting import TIMEOUT_S
from tests.integration.auth import files
from tests.integration.auth.files import subject
from tests.integration.workers.processes import Node

pytestmark = pytest.mark.long
CONNECTIONS = 12  # enough for both the node and its reader process to get some
OK = grpc.StatusCode.OK
DENIED = grpc.StatusCode.PERMISSION_DENIED
UNKNOWN = grpc.StatusCode.UNAUTHENTICATED
PUT = pb.PutRequest(table=b"orders", key=b"k")
RANGE = pb.RangeRequest(table=b"orders", key=b"k")


@pytest.fixture(scope="module")
def clients(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """The certificate directories of a node and of several clients."""
    authority = Authority(tmp_path_factory.mktemp("authority"))
    found = {name: authority.client(name) for name in ("alice", "bob", "carol")}
    return found | {"node": authority.node("localhost", "127.0.0.1")}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, clients: dict[str, Path]) -> Iterator[Node]:
    """A node with a reader process that requires certificates; alice may read, bob also write."""
    directory, own = tmp_path_factory.mktemp("node"), clients["node"]
    subjects = {
        "reader": subject([{"rights": "read", "table": "orders"}], cn="alice"),
        "writer": subject([{"rights": ["read", "write"]}], "token", cn="bob"),
    }
    identified = Identified(own / "server.crt", own / "server.key", clients["bob"])
    made = Node(directory, identified, "--api.workers=1", f"--api.ca-filename={own / 'ca.crt'}")
    made.flags += (f"--api.access-filename={files.write(directory / 'access.yaml', subjects)}",)
    with made:
        made.wait_for_workers(1)
        with grpc.secure_channel(f"localhost:{made.port}", credentials(clients["bob"])) as channel:
            KV(channel).put(PUT, timeout=TIMEOUT_S)
        yield made


@pytest.mark.smoke
@pytest.mark.parametrize(
    ("name", "token", "reading", "writing"),
    [
        ("bob", "", OK, OK),
        ("alice", "", OK, DENIED),
        ("carol", "", DENIED, DENIED),
        ("carol", "wrong", UNKNOWN, UNKNOWN),
        ("alice", "wrong", OK, DENIED),
        ("alice", "token", OK, OK),
    ],
)
def test_certificate_gets_permissions_of_its_common_name(
    node: Node,
    clients: dict[str, Path],
    name: str,
    token: str,
    reading: grpc.StatusCode,
    writing: grpc.StatusCode,
) -> None:
    metadata = [("authorization", f"Bearer {token}")] if token else []
    for number in range(CONNECTIONS):
        options = (("grpc.use_local_subchannel_pool", 1), ("number", number))
        target = f"localhost:{node.port}"
        with grpc.secure_channel(target, credentials(clients[name]), options) as channel:
            kv = KV(channel)
            for call, request, expected in ((kv.put, PUT, writing), (kv.range, RANGE, reading)):
                try:
                    call(request, metadata=metadata, timeout=TIMEOUT_S)
                    seen = OK
                except grpc.RpcError as error:
                    seen = error.code()
                assert seen is expected
