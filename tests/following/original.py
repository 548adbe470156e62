"""Stand-ins for the Regatta written in Go, which behave as its version 0.5 was seen to.

`tests.following.both_ways` runs the program itself.
"""

import operator
import threading
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import cramjam
import grpc

from regatta.pb import regatta_pb2
from regatta.pb import replication_pb2 as pb
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.mvcc_pb2 import Compare
from regatta.pb.mvcc_pb2 import KeyValue
from testing.daemon import Daemon

Pairs = dict[bytes, bytes]
RELATIONS = operator.eq, operator.gt, operator.lt, operator.ne  # by Compare.CompareResult
DROPS_AFTER_BYTES = 3 << 20  # of a snapshot: the record that reaches it is lost


def selected(pairs: Pairs, key: bytes, range_end: bytes) -> list[bytes]:
    if not range_end:
        return [key] * (key in pairs)
    return [one for one in pairs if key <= one and (one < range_end or range_end == b"\0")]


def holds(pairs: Pairs, compare: Compare) -> bool:
    values = [pairs[key] for key in selected(pairs, compare.key, compare.range_end)]
    related = (RELATIONS[compare.result](value, compare.value) for value in values)
    return bool(values) and (not compare.HasField("value") or all(related))


def apply(pairs: Pairs, command: Command) -> None:
    if command.type == Command.PUT:
        pairs[command.kv.key] = command.kv.value
    elif command.type == Command.DELETE:
        for key in selected(pairs, command.kv.key, command.range_end):
            del pairs[key]
    elif command.type == Command.TXN:
        txn = command.txn
        for one in txn.success if all(holds(pairs, c) for c in txn.compare) else txn.failure:
            put, delete = one.request_put, one.request_delete_range
            pairs.update({put.key: put.value} if put.key else {})
            for key in selected(pairs, delete.key, delete.range_end):
                del pairs[key]
    else:
        assert command.type in (Command.SEQUENCE, Command.DUMMY), "it would panic"
        for one in command.sequence:
            apply(pairs, one)


def packed(commands: Iterable[Command]) -> bytes:
    encoded = (command.SerializeToString() for command in commands)
    records = b"".join(len(one).to_bytes(8, "little") + one for one in encoded)
    return bytes(cramjam.snappy.compress(records))


class OriginalLeader:
    """Serves one table, "table"."""

    def __init__(self, stack: ExitStack) -> None:
        self.pairs: Pairs = {}
        self.log = [Command(type=Command.DUMMY)] * 2  # by index, from 0 on
        self.compacted, self.snapshot_count = 0, 0
        self.lock = threading.RLock()
        server = grpc.server(ThreadPoolExecutor(4))
        unary, stream = grpc.unary_unary_rpc_method_handler, grpc.unary_stream_rpc_method_handler
        for service, method, kind, handler, request in (
            ("replication.v1.Metadata", "Get", unary, self._list, pb.MetadataRequest),
            ("replication.v1.Snapshot", "Stream", stream, self._snapshot, pb.SnapshotRequest),
            ("replication.v1.Log", "Replicate", stream, self._replicate, pb.ReplicateRequest),
            ("regatta.v1.KV", "Put", unary, self._put, regatta_pb2.PutRequest),
        ):
            found = kind(handler, request.FromString, lambda answer: answer.SerializeToString())
            server.add_registered_method_handlers(service, {method: found})
        self.address = f"http://127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
        server.start()
        stack.callback(server.stop, 0)

    def write(self, *commands: Command) -> int:
        with self.lock:
            for command in commands:
                apply(self.pairs, command)
            self.log += commands
            return len(self.log) - 1

    def _put(self, request, _):
        revision = self.write(Command(kv=KeyValue(key=request.key, value=request.value)))
        return regatta_pb2.PutResponse(header={"revision": revision})

    def _list(self, *_):
        return pb.MetadataResponse(tables=[{"name": "table"}])

    def _snapshot(self, *_) -> Iterator[pb.SnapshotChunk]:
        with self.lock:
            self.snapshot_count += 1
            puts = [Command(kv={"key": k, "value": v}) for k, v in sorted(self.pairs.items())]
            data = packed([*puts, Command(type=Command.DUMMY, leader_index=len(self.log) - 1)])
        return (pb.SnapshotChunk(data=data[at : at + 999]) for at in range(0, len(data), 999))

    def _replicate(self, request, context) -> Iterator[pb.ReplicateResponse]:
        if context.time_remaining() > 1e6:
            context.abort(grpc.StatusCode.FAILED_PRECONDITION, "deadline not set")
        with self.lock:
            log, compacted = self.log[:], self.compacted
        if not compacted < request.leader_index <= len(log):
            error = pb.LEADER_BEHIND if request.leader_index > compacted else pb.USE_SNAPSHOT
            yield pb.ReplicateResponse(error_response={"error": error})
            return
        for first in range(request.leader_index, len(log), 700):
            numbered = enumerate(log[first : first + 700], first)
            commands = [{"leader_index": index, "command": one} for index, one in numbered]
            yield pb.ReplicateResponse(
                commands_response={"commands": commands}, leader_index=len(log) - 1
            )
        yield pb.ReplicateResponse(leader_index=len(log) - 1)


class OriginalFollower:
    """Follows the table "table" of a node, each time that it is told to."""

    def __init__(self, node: Daemon, stack: ExitStack, token: str = "") -> None:
        self.pairs: Pairs = {}
        self.index, self.snapshot_count = 0, 0
        ca = grpc.ssl_channel_credentials(node.certificate.certificate_path.read_bytes())
        address, options = f"localhost:{node.port}", {"compression": grpc.Compression.Gzip}
        self._channel = stack.enter_context(grpc.secure_channel(address, ca, **options))
        self._metadata = [("authorization", f"Bearer {token}")] if token else []

    def call(self, path: str, request, answer) -> Iterator:
        call = self._channel.unary_stream(f"/replication.v1.{path}", None, answer.FromString)
        return call(request.SerializeToString(), timeout=60, metadata=self._metadata)

    def tables(self) -> list[str]:
        (found,) = self.call("Metadata/Get", pb.MetadataRequest(), pb.MetadataResponse)
        return [table.name for table in found.tables]

    def follow(self) -> Pairs:
        request = pb.ReplicateRequest(table=b"table", leader_index=self.index + 1)
        for response in self.call("Log/Replicate", request, pb.ReplicateResponse):
            assert response.ByteSize() <= 8 << 20
            if response.HasField("error_response"):
                if response.error_response.error == pb.LEADER_BEHIND:
                    raise LookupError("the leader is behind")
                self.load(self.snapshot())
                return self.follow()
            for entry in response.commands_response.commands:
                assert entry.leader_index == self.index + 1
                assert entry.ByteSize() < 6 << 20
                apply(self.pairs, entry.command)
                self.index += 1
        assert response == pb.ReplicateResponse(leader_index=self.index)
        return self.pairs

    def snapshot(self) -> Iterator[pb.SnapshotChunk]:
        return self.call("Snapshot/Stream", pb.SnapshotRequest(table=b"table"), pb.SnapshotChunk)

    def load(self, chunks: Iterable[pb.SnapshotChunk]) -> None:
        data = bytes(cramjam.snappy.decompress(b"".join(chunk.data for chunk in chunks)))
        self.pairs, at, taken = {}, 0, 0
        self.snapshot_count += 1
        while at < len(data):
            size = int.from_bytes(data[at : at + 8], "little")
            record = Command.FromString(data[at + 8 : (at := at + 8 + size)])
            self.index, taken = record.leader_index, taken + size
            if taken >= DROPS_AFTER_BYTES:
                taken = 0
            elif record.kv.key:  # whatever its type
                self.pairs[record.kv.key] = record.kv.value
