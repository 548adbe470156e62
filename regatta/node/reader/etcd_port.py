"""The etcd port in a reader process: it serves small ranges, and forwards all other calls."""

from pathlib import Path

from regatta.base import limits
from regatta.base.errors import RegattaError, ResourceExhausted
from regatta.base.http2 import Call, add_received
from regatta.etcd import connections
from regatta.etcd._handler import EtcdHandler
from regatta.etcd.request_limits import RequestLimits
from regatta.etcd.routes import ENDLESS, REQUEST_STREAMS, RESPONSE_STREAMS, paths_of
from regatta.etcd.stream_limit import StreamLimit
from regatta.server.net.client_identity import Peer
from regatta.server.workers.config import EtcdWorkerConfig, WorkerConfig
from regatta.server.workers.confirm import Question, ReadConfirmer
from regatta.server.workers.forward import (
    CallForwarder,
    ForwardedCall,
    ForwardedConnection,
    ForwardedGrpc,
    ForwardedHttp,
)
from regatta.server.workers.shared_memory import SharedMemory
from regatta.storage import BatchReader
from regatta.tables.kv._permissions import Access

ENDLESS_PATHS, STREAMED_PATHS = paths_of(ENDLESS), paths_of(REQUEST_STREAMS)
LINE_PATHS = paths_of(RESPONSE_STREAMS)
# A linearizable RangeRequest for the count of the key "\0".
COUNT_ONE_KEY = Question(
    b"/etcdserverpb.KV/Range", lambda read: b"\x0a\1\0\x48\1", limits.etcd_wait_s_max + 1
)


class EtcdReader:
    """The parts that serve the port."""

    def __init__(
        self,
        config: WorkerConfig,
        etcd: EtcdWorkerConfig,
        memory: SharedMemory,
        reader: BatchReader,
        access: Access | None,
    ) -> None:
        self.confirmer = ReadConfirmer(Path(etcd.node_socket), config.token, COUNT_ONE_KEY)
        self.forwarder = EtcdForwarder(Path(etcd.node_socket))
        self.streams_max = connections.streams_max(config.streams_max)
        leaders = memory.leaders()
        leaders.bound_age(config.max_read_age_s)
        self.handler = EtcdHandler(
            *(bytes.fromhex(etcd.table), config.node_id),
            *((reader, leaders, None, None, None, self.confirmer.add), access),
            is_read_only=True,
            has_local_reads=etcd.has_local_reads,
            range_counts=memory.etcd_counts(config.number),
        )
        self.handler.share(memory.etcd_table())
        connections.configure(self.handler, RequestLimits(write_bytes=etcd.request_bytes_max))


class EtcdForwarder(CallForwarder):
    """Forwards calls to the node, which also rejects unknown methods."""

    def __init__(self, socket_path: Path) -> None:
        super().__init__(socket_path, None)
        self.streams = StreamLimit()

    def connection(self, peer: Peer) -> ForwardedConnection:
        """Return the handler for the calls of one connection of *peer*."""
        return EtcdConnection(self, peer)

    def refuse(self, call: Call, error: RegattaError) -> None:
        """End a call with an error in etcd's form."""
        connections.refuse(call, error)


class EtcdConnection(ForwardedConnection):
    """Forwards the calls of a connection. Long-lived streams leave the limits to the others."""

    forwarder: EtcdForwarder

    def __init__(self, forwarder: EtcdForwarder, peer: Peer) -> None:
        super().__init__(forwarder, peer)
        self._streams: set[ForwardedCall] = set()

    def __call__(self, call: Call) -> None:
        """Forward *call*, or reject it."""
        path = call.path.partition(b"?")[0]
        if connections.is_websocket(call):
            self.forwarder.refuse(call, connections.no_websockets())
        elif path not in ENDLESS_PATHS or self.forwarder.is_stopped:
            super().__call__(call)
        else:
            self._begin_stream(call, path)

    def _begin_stream(self, call: Call, path: bytes) -> None:
        try:
            self.forwarder.streams.add()
        except ResourceExhausted as error:
            self.forwarder.refuse(call, error)
            return
        self.set_endless(call)
        if path in STREAMED_PATHS:
            call.allow_silence()
        plain = ForwardedLines if path in LINE_PATHS else ForwardedHttp
        forwarded = ForwardedGrpc(self, call) if call.is_grpc else plain(self, call)
        self._streams.add(forwarded)
        forwarded.step()

    def ended(self, forwarded: ForwardedCall) -> None:
        """Remove a call that has ended."""
        if forwarded in self._streams:
            self._streams.remove(forwarded)
            self.forwarder.streams.remove()
        super().ended(forwarded)

    def stop(self) -> None:
        """End all calls, since the process is stopping."""
        for forwarded in list(self._streams):
            forwarded.stop()
        super().stop()


class ForwardedLines(ForwardedHttp):
    """A stream of the gateway. Some clients need each line of the response in its own chunk."""

    def __init__(self, connection: ForwardedConnection, call: Call) -> None:
        super().__init__(connection, call)
        self._line = bytearray()  # incomplete; counted as memory for requests

    def take_request(self) -> bytes:
        """Take what has arrived of the body."""
        return self.call.take_body()

    def send_data(self, data: bytes) -> None:
        """Send the lines that are complete."""
        *lines, rest = data.split(b"\n")
        held = len(self._line)
        for line in lines:
            super().send_data(b"".join((self._line, line, b"\n")))
            self._line = bytearray()
        self._line += rest
        add_received(len(self._line) - held)

    def finish(self) -> None:
        """End the response to the client. That of an error has no line break."""
        super().send_data(bytes(self._line))
        super().finish()

    def end(self) -> None:
        """Remove the call, which is complete or cancelled."""
        add_received(-len(self._line))
        self._line = bytearray()
        super().end()
