"""Starts plain gRPC watches. The Python client would resume a watch, and so hide its end."""

from collections.abc import Iterator
from typing import Any

import grpc

from regatta.pb.regatta_pb2 import WatchRequest, WatchResponse
from testing.daemon import Daemon
from testing.etcd import Metadata
from tests.integration.replication.clusters import Site


def stream(
    site: Site, node: Daemon, timeout_s: float | None = None, metadata: Metadata = (), **fields: Any
) -> Iterator[WatchResponse]:
    """Start a watch, which stalls while its responses are not read.

    The node serves a watch with a timeout in Python, and any other in native code.
    """
    credentials = node.certificate.client_credentials()
    options = [("grpc.http2.bdp_probe", 0), ("grpc.use_local_subchannel_pool", 1)]
    channel = grpc.secure_channel(f"localhost:{node.port}", credentials, options)
    site.stack.enter_context(channel)
    call = channel.unary_stream("/regatta.v1.Watch/Watch", None, WatchResponse.FromString)
    return call(WatchRequest(**fields).SerializeToString(), timeout=timeout_s, metadata=metadata)


def values_until(responses: Iterator[WatchResponse], last: bytes) -> list[bytes]:
    """Return the values of the changes up to *last*. No state may begin among them."""
    values: list[bytes] = []
    while last not in values:
        response = next(responses)
        assert not response.state_begin
        values += [change.put.value for change in response.changes]
    return values
