"""Sends the operations of a history, and checks the responses."""

from regatta.pb.mvcc_pb2 import Compare, RequestOp
from regatta.pb.regatta_pb2 import DeleteRangeRequest, PutRequest, TxnRequest
from testing.daemon import KV
from testing.waiting import TIMEOUT_S
from tests.integration.daemon.history import DeleteRange, History, Operation, Put, Txn


def step_request(step: Put | DeleteRange) -> RequestOp:
    """Return *step* as an operation of a transaction."""
    if isinstance(step, Put):
        return RequestOp(request_put=RequestOp.Put(key=step.key, value=step.value))
    delete = RequestOp.DeleteRange(key=step.start, range_end=step.end, count=True)
    return RequestOp(request_delete_range=delete)


def guard_of(txn: Txn) -> list[Compare]:
    """Return a comparison that holds as long as the client's view of the data is correct."""
    if txn.guard_value is None:
        return []
    equal, value = Compare.CompareResult.EQUAL, Compare.CompareTarget.VALUE
    return [Compare(result=equal, target=value, key=txn.guard, value=txn.guard_value)]


async def send(calls: KV, table: bytes, history: History, operation: Operation) -> int:
    """Send one operation, check the response, and return the revision of the write."""
    if isinstance(operation, Put):
        request = PutRequest(table=table, key=operation.key, value=operation.value)
        response = await calls.put(request, timeout=TIMEOUT_S)
    elif isinstance(operation, DeleteRange):
        response = await calls.delete_range(
            DeleteRangeRequest(
                table=table, key=operation.start, range_end=operation.end, count=True
            ),
            timeout=TIMEOUT_S,
        )
        before = history.acknowledged
        assert response.deleted == len(before) - len(operation.apply(before))
    else:
        # If the guard fails, this writes a key that no history accounts for.
        poison = Put(history.prefix + b"guard failed", b"")
        response = await calls.txn(
            TxnRequest(
                table=table,
                compare=guard_of(operation),
                success=[step_request(step) for step in operation.steps],
                failure=[step_request(poison)],
            ),
            timeout=TIMEOUT_S,
        )
        assert response.succeeded
        assert len(response.responses) == len(operation.steps)
    revision: int = response.header.revision
    return revision
