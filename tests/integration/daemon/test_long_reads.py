"""Many concurrent long reads use few read snapshots and do not block other requests."""

from typing import Any

import grpc
import pytest

from regatta.base import limits
from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import HashRequest, HashResponse, PutRequest, RangeRequest, TxnRequest
from testing.daemon import KV, Daemon, unary
from testing.waiting import TIMEOUT_S
from tests.integration.daemon.scrape import scrape
from tests.integration.daemon.tables import op_put

pytestmark = pytest.mark.long
PAIR_COUNT = 5000
CALL_COUNT = 300  # of each kind
OWN_READERS = 8  # the node's internal readers: checkpoints, views, scrapes
ALL = {"key": b"\0", "range_end": b"\0", "count_only": True}


@pytest.fixture
def filled(daemon: Daemon) -> Daemon:
    with daemon.channel() as channel:
        for first in range(0, PAIR_COUNT, 500):
            puts = [op_put(b"%05d" % number, b"value") for number in range(first, first + 500)]
            KV(channel).txn(TxnRequest(table=b"t", success=puts), timeout=TIMEOUT_S)
    return daemon


def outcome(call: Any) -> grpc.StatusCode:
    code: grpc.StatusCode = call.code()  # blocks until the RPC completes
    return code


def test_many_long_reads_use_few_read_snapshots(filled: Daemon) -> None:
    with filled.channel() as channel:
        kv = KV(channel)
        hash_of_all = unary(channel, "regatta.v1.Maintenance", "Hash", HashResponse)
        count = TxnRequest(table=b"t", success=[RequestOp(request_range=RequestOp.Range(**ALL))])
        calls = []
        for _ in range(CALL_COUNT):
            calls += [
                kv.range.future(RangeRequest(table=b"t", **ALL), timeout=TIMEOUT_S),
                kv.txn.future(count, timeout=TIMEOUT_S),
                hash_of_all.future(HashRequest(), timeout=TIMEOUT_S),
            ]
        # Writes and checkpoints continue meanwhile.
        for number in range(20):
            kv.put(PutRequest(table=b"t", key=b"%05d" % number), timeout=TIMEOUT_S)
        responses = {outcome(call) for call in calls}
        assert grpc.StatusCode.OK in responses
        assert responses <= {grpc.StatusCode.OK, grpc.StatusCode.RESOURCE_EXHAUSTED}
        assert calls[0].result().count == PAIR_COUNT
    metrics = scrape(filled)
    slots = metrics("regatta_store_reader_slots", environment="data")
    assert slots <= limits.snapshots_per_client_max + OWN_READERS
    assert metrics("regatta_snapshots") == metrics("regatta_snapshots_waiting") == 0.0
    assert filled.stop() == 0
