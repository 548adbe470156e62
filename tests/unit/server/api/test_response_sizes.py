import pytest

from regatta.base import limits
from regatta.pb import regatta_pb2 as pb
from regatta.server.api import response_sizes
from regatta.server.api.response_sizes import pair_bytes_max
from regatta.tables.kv._txn_request import TxnBytes

RANGE = {"request_range": {"key": b"a", "range_end": b"b"}}
GET = {"request_range": {"key": b"a"}}
COUNT = {"request_range": {"key": b"a", "range_end": b"b", "count_only": True}}
PUT = {"request_put": {"key": b"a"}}
SWAP = {"request_put": {"key": b"a", "prev_kv": True}}
DELETE = {"request_delete_range": {"key": b"a", "range_end": b"b", "count": True}}
TAKE = {"request_delete_range": {"key": b"a", "range_end": b"b", "prev_kv": True}}
TAKE_ONE = {"request_delete_range": {"key": b"a", "prev_kv": True}}


def of_txn(request: pb.TxnRequest) -> int:
    return response_sizes.of_txn(TxnBytes(request.SerializeToString()))


@pytest.mark.parametrize(
    ("operation", "size"),
    [
        (RANGE, limits.page_bytes_max),
        (GET, pair_bytes_max),
        (COUNT, 0),
        (PUT, 0),
        (SWAP, pair_bytes_max),
        (DELETE, 0),
        (TAKE, limits.page_bytes_max),
        (TAKE_ONE, pair_bytes_max),
    ],
)
def test_operation_has_same_size_alone_and_in_txn(operation, size):
    [(name, fields)] = operation.items()
    of, request_class = {
        "request_range": (response_sizes.of_range, pb.RangeRequest),
        "request_put": (response_sizes.of_put, pb.PutRequest),
        "request_delete_range": (response_sizes.of_delete_range, pb.DeleteRangeRequest),
    }[name]
    assert of(request_class(**fields)) == size
    assert of_txn(pb.TxnRequest(success=[operation])) == size
    assert of_txn(pb.TxnRequest(failure=[operation, PUT])) == size


def test_txn_size_is_larger_branch_up_to_limit():
    request = pb.TxnRequest(success=[GET, SWAP], failure=[RANGE, PUT, COUNT])
    assert of_txn(request) == max(2 * pair_bytes_max, limits.page_bytes_max)
    assert of_txn(pb.TxnRequest()) == 0
    many = pb.TxnRequest(success=[RANGE] * 100)
    assert of_txn(many) == limits.txn_response_bytes_max


def test_large_read_only_txn_counts_its_own_size():
    keys = [{"request_range": {"key": b"%01000d" % n, "count_only": True}} for n in range(100)]
    request = pb.TxnRequest(success=keys)
    assert of_txn(request) == request.ByteSize()
    assert of_txn(pb.TxnRequest(success=[*keys, PUT])) == 0
