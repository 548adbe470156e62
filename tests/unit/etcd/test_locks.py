"""What a call of Lock or Campaign leaves behind if it is given up while it joins the queue."""

import asyncio
from types import SimpleNamespace

import pytest

from regatta.etcd.locks import KeyQueues
from regatta.etcd.pb.rpc_pb2 import TxnRequest, TxnResponse


@pytest.mark.parametrize("is_new", [True, False])
def test_cancelled_call_deletes_only_a_key_that_it_has_created(is_new: bool) -> None:
    async def txn(request: TxnRequest, _: object) -> TxnResponse:
        writes.append(request.success[0].WhichOneof("request"))
        call.cancel()
        response = TxnResponse(succeeded=is_new)
        response.responses.add().response_range.kvs.add(create_revision=5)
        return response

    async def scenario() -> None:
        nonlocal call
        caller = SimpleNamespace(check=bool, is_cancelled=lambda: True)
        queues = KeyQueues(SimpleNamespace(txn=txn), None, None)
        call = asyncio.create_task(queues.acquire(b"name", 1, b"", caller))
        await asyncio.wait([call])
        await asyncio.gather(*queues._leaving)

    call, writes = None, []
    asyncio.run(scenario())
    assert writes == ["request_put", "request_delete_range"][: 1 + is_new]
