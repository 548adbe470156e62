"""Compares the native transaction codec with the protobuf package and with rules in Python."""

from collections.abc import Callable
from random import Random

from google.protobuf.message import DecodeError

from regatta.base import limits
from regatta.base.errors import RegattaError
from regatta.pb.mvcc_pb2 import (
    Command,
    CommandResult,
    Compare,
    KeyValue,
    RequestOp,
    ResponseOp,
    Txn,
)
from regatta.pb.regatta_pb2 import DeleteRangeResponse, ResponseHeader, TxnRequest, TxnResponse
from regatta.tables.kv._txn_request import TxnBytes, delete_response, txn_response
from regatta.tables.kv._work import command_work_us
from tests.fuzz import messages
from tests.fuzz.mutation import below, pick
from tests.integration.daemon.model import INVALID, Refusal, check_part, operations_of

pair_bytes_max = limits.key_bytes_max + limits.value_bytes_max
HEADER = ResponseHeader(shard_id=10001, revision=1 << 40)


def check_rules(request: TxnRequest) -> None:
    """Raise the first validation error of a transaction."""
    if not request.table:
        raise Refusal(INVALID, "table must be set")
    for compare in request.compare:
        check_part(compare)
        if compare.result not in Compare.CompareResult.values():
            raise Refusal(INVALID, f"compare.result {compare.result} is not known")
        if compare.target != Compare.VALUE:
            raise Refusal(INVALID, f"compare.target {compare.target} is not known")
    for operation in operations_of(request):
        check_part(operation)


def response_bytes(operation: RequestOp) -> int:
    """Return the maximum response size of one operation."""
    kind = operation.WhichOneof("request")
    if kind is None:
        return 0
    if kind == "request_put":
        return pair_bytes_max if operation.request_put.prev_kv else 0
    if kind == "request_delete_range":
        wanted, range_end = (
            operation.request_delete_range.prev_kv,
            operation.request_delete_range.range_end,
        )
    else:
        wanted, range_end = (
            not operation.request_range.count_only,
            operation.request_range.range_end,
        )
    return 0 if not wanted else limits.page_bytes_max if range_end else pair_bytes_max


def fault_of(check: Callable[[], object]) -> tuple[str, str] | None:
    """Return the code and the text of the error that a check raises."""
    try:
        check()
    except RegattaError as error:
        return error.code.name, str(error)
    except Refusal as refusal:
        return refusal.args[0], refusal.args[1]
    return None


def check_request(body: bytes) -> None:
    """Check that TxnBytes parses a TxnRequest as the protobuf package does."""
    try:
        request = TxnRequest.FromString(body)
    except DecodeError:
        request = None
    try:
        found = TxnBytes(body)
    except ValueError:
        assert request is None
        return
    assert request is not None
    operations = operations_of(request)
    assert found.table == request.table
    assert found.reads_only == all(operation.HasField("request_range") for operation in operations)
    assert found.adds_data == any(operation.HasField("request_put") for operation in operations)
    sizes = (sum(map(response_bytes, each)) for each in (request.success, request.failure))
    assert found.response_bytes_max == min(max(sizes), limits.txn_response_bytes_max)
    assert fault_of(found.check) == fault_of(lambda: check_rules(request))
    txn = Txn(compare=request.compare, success=request.success, failure=request.failure)
    # Fields are copied verbatim and may be encoded non-canonically, so compare parsed messages.
    assert Txn.FromString(found.txn()) == txn
    assert Command.FromString(found.command(0)) == Command(
        table=request.table, type=Command.TXN, txn=txn
    )
    assert found.work_us == command_work_us(found.command(0))
    check_count(body, len(operations) + len(request.compare))


def check_count(body: bytes, count: int) -> None:
    """Check that the operation limit accepts *count* operations, and no more."""
    TxnBytes(body, count)
    if count:
        fault = fault_of(lambda: TxnBytes(body, count - 1))
        assert fault is not None
        assert "--txn.max-operations" in fault[1]


def check_responses(chance: Random) -> None:
    """Check that natively assembled responses equal those built with protobuf."""
    pairs = [KeyValue(key=pick(chance, messages.KEYS)) for _ in range(below(chance, 4))]
    deletion = ResponseOp.DeleteRange(deleted=below(chance, 3), prev_kvs=pairs)
    responses = [ResponseOp(response_delete_range=deletion)]
    for _ in range(below(chance, 3)):
        responses.append(ResponseOp(response_put=ResponseOp.Put()))
    result = CommandResult(responses=responses, revision=below(chance, 2)).SerializeToString()
    head = TxnResponse(header=HEADER, succeeded=chance.random() < 0.5)
    response = TxnResponse.FromString(txn_response(head.SerializeToString(), result))
    head.responses.extend(responses)
    assert response == head
    deleted = DeleteRangeResponse(header=HEADER)
    response_bytes = delete_response(deleted.SerializeToString(), result)
    deleted.deleted = deletion.deleted
    deleted.prev_kvs.extend(pairs)
    assert DeleteRangeResponse.FromString(response_bytes) == deleted


def check(chance: Random) -> None:
    """Check one request and one response."""
    txn = messages.transaction(chance)
    proper = TxnRequest(
        table=messages.TABLE, compare=txn.compare, success=txn.success, failure=txn.failure
    )
    check_request(messages.changed(chance, proper.SerializeToString()))
    check_responses(chance)
