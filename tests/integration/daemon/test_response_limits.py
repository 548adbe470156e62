"""Nodes of different versions apply the same size limit to transaction responses."""

from pathlib import Path

import grpc
import pytest

from regatta.pb.members_pb2 import ANSWER_BOUNDS, MEMBERS
from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import PutRequest, TxnRequest
from testing.daemon import KV, Daemon
from testing.nodes import hash_of, make_nodes, running
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.members import Patched, is_known

MIB = 1 << 20


def is_refused(node: Daemon) -> bool:
    """Return whether a write transaction with a 4 MiB response is rejected."""
    read = RequestOp(request_range=RequestOp.Range(key=b"large"))
    write = RequestOp(request_put=RequestOp.Put(key=b"written", value=b"1"))
    request = TxnRequest(table=b"table", success=[write, read, read])
    with node.channel() as channel:
        try:
            KV(channel).txn(request, timeout=TIMEOUT_S)
        except grpc.RpcError as error:
            if "exceeds 4 MiB" not in error.details():
                raise
            return True
    return False


@pytest.mark.long
def test_lower_limit_applies_only_when_all_nodes_support_it(tmp_path: Path) -> None:
    nodes = make_nodes(tmp_path, 3)
    older = nodes[2]
    older.__class__ = Patched
    older.features = MEMBERS  # type: ignore[attr-defined]
    with running(nodes):
        with nodes[0].channel() as channel:
            put = PutRequest(table=b"table", key=b"large", value=bytes(2 * MIB))
            KV(channel).put(put, timeout=TIMEOUT_S)
        wait_until(lambda: is_known(nodes), "all members to be registered")
        assert not any(is_refused(node) for node in nodes)
        older.features = MEMBERS | ANSWER_BOUNDS  # type: ignore[attr-defined]
        older.restart()
        wait_until(lambda: all(is_refused(node) for node in nodes), "all nodes to apply the limit")
        wait_until(lambda: len({hash_of(node) for node in nodes}) == 1, "equal hashes")
