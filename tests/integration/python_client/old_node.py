"""A gRPC server that treats requests as a node of version 0.6 does, and records its writes."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import grpc

from regatta_client import pb
from regatta_client.pb.maintenance_pb2 import RestoreMessage, RestoreResponse
from testing.daemon import Certificate


class OldNode(grpc.GenericRpcHandler):
    """Ignores the fields of version 0.7, rejects conditions on revisions, and lacks new methods."""

    def __init__(self) -> None:
        self.address = ""
        self.writes: list[Any] = []
        self.paths: list[str] = []
        # As behind a proxy that sends probes to a new node, and all other calls to this one.
        self.passes_probes = False
        self.has_watches = False  # as in version 0.7, which has no history

    def service(self, details: Any) -> Any:
        self.paths.append(details.method)
        unary, stream = grpc.unary_unary_rpc_method_handler, grpc.unary_stream_rpc_method_handler
        return {
            "/regatta.v1.Watch/Watch": stream(self._watch) if self.has_watches else None,
            "/grpc.health.v1.Health/Check": unary(self._check),
            "/regatta.v1.KV/Put": unary(self._put),
            "/regatta.v1.KV/Txn": unary(self._txn),
            "/regatta.v1.KV/Range": unary(self._range),
            "/regatta.v1.KV/IterateRange": stream(lambda *call: iter([self._range(*call)])),
            "/maintenance.v1.Maintenance/Restore": grpc.stream_unary_rpc_method_handler(
                self._restore
            ),
        }.get(details.method)

    def _check(self, request: bytes, context: Any) -> bytes:
        if not self.passes_probes:
            context.abort(grpc.StatusCode.NOT_FOUND, "unknown service")
        return b"\x08\x01"

    def _put(self, request: bytes, context: Any) -> bytes:
        self.writes.append(pb.PutRequest.FromString(request))
        return b""

    def _txn(self, request: bytes, context: Any) -> bytes:
        txn = pb.TxnRequest.FromString(request)
        for compare in txn.compare:
            if compare.target:
                text = f"compare.target {compare.target} is not known"
                context.abort(grpc.StatusCode.INVALID_ARGUMENT, text)
        self.writes.append(txn)
        return pb.TxnResponse(succeeded=True).SerializeToString()

    def _range(self, request: bytes, context: Any) -> bytes:
        max_age = dict(context.invocation_metadata()).get("regatta-max-age", "")
        if self.has_watches and ";" in max_age:
            text = f"regatta-max-age must be seconds, such as 5 or 0.5, got {max_age!r}"
            context.abort(grpc.StatusCode.INVALID_ARGUMENT, text)
        response = pb.RangeResponse(count=1)
        is_fresh = pb.RangeRequest.FromString(request).linearizable
        response.kvs.add(key=b"a", value=b"fresh" if is_fresh else b"stale")
        return response.SerializeToString()

    def _watch(self, request: bytes, context: Any) -> Iterator[bytes]:
        yield pb.WatchResponse(revision=1, changes=[{"deleted": b"a"}]).SerializeToString()

    def _restore(self, requests: Iterator[bytes], context: Any) -> bytes:
        messages = map(RestoreMessage.FromString, requests)
        self.writes += [message for message in messages if message.HasField("chunk")]
        return RestoreResponse().SerializeToString()


@contextmanager
def old_node(certificate: Certificate) -> Iterator[OldNode]:
    """Serve as an old node in this block."""
    node = OldNode()
    pair = certificate.key_path.read_bytes(), certificate.certificate_path.read_bytes()
    with ThreadPoolExecutor(2) as threads:
        server = grpc.server(threads, [node])
        port = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([pair]))
        node.address = f"https://127.0.0.1:{port}"
        server.start()
        try:
            yield node
        finally:
            server.stop(None).wait()
