"""Calls the methods that the Python client lacks."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import grpc
from google.protobuf import descriptor_pool
from google.protobuf.message_factory import GetMessageClass

from regatta.etcd.pb import election_pb2, lock_pb2, rpc_pb2  # noqa: F401 - registers the methods
from regatta_client.errors import error_of

TIMEOUT_S = 10


@asynccontextmanager
async def calling(
    address: str, method: str, timeout_s: float | None, metadata: Any = None, **fields: Any
) -> AsyncIterator:
    """Begin a call with one request, on a new connection. Raises RegattaError."""
    found = descriptor_pool.Default().FindMethodByName(method.replace("/", "."))
    request = GetMessageClass(found.input_type)(**fields).SerializeToString()
    options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
    async with grpc.aio.insecure_channel(address, options) as channel:
        begin = channel.unary_stream(
            f"/{method}", None, GetMessageClass(found.output_type).FromString
        )
        try:
            yield begin(request, timeout=timeout_s, metadata=metadata)
        except grpc.RpcError as error:
            raise error_of(error, address) from None


async def call(address: str, method: str, **fields: Any) -> Any:
    """Return the first response. Raises RegattaError."""
    async with calling(address, method, TIMEOUT_S, **fields) as responses:
        return await responses.read()
