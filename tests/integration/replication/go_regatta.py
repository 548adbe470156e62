"""Fakes of Go Regatta that reproduce the observed behaviour of its version 0.5.

`tests.integration.replication.go_interop` runs the real program.
"""

import operator
import random
import threading
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import accumulate

import cramjam
import grpc

from regatta.pb import regatta_pb2, replication_pb2 as pb
from regatta.pb.mvcc_pb2 import Command, Compare, KeyValue
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S

Pairs = dict[bytes, bytes]
RELATIONS = operator.eq, operator.gt, operator.lt, operator.ne  # by Compare.CompareResult
DROPS_AFTER_BYTES = 3 << 20  # the snapshot record that reaches this size is lost

# Keys and range ends around our storage limits. Go Regatta accepts all of them in transactions.
ODD_KEYS = [
    *(b"", b"\0", b"\0\0", b"a", b"k", b"l", b"\xff"),
    *(letter * size for letter in (b"k", b"\xff") for size in (1024, 1025, 1500)),
    *(b"k" * 1023 + b"l", b"k" + b"\xff" * 1023, b"k" + b"\xff" * 1024),
]


def odd_transaction(draw: random.Random, written: list[bytes] = ODD_KEYS) -> Command:
    """Return a transaction with unusual bounds, operators and targets; it puts *written* keys."""

    def bounds() -> dict[str, bytes]:
        return {"key": draw.choice(ODD_KEYS), "range_end": draw.choice([b""] * 6 + ODD_KEYS)}

    def comparison() -> Compare:
        value = draw.choice([None, b"", b"0", b"1"])
        target = draw.choice([Compare.VALUE] * 8 + [1, Compare.CREATE_REVISION])
        return Compare(**bounds(), result=draw.randrange(5), target=target, value=value)

    def operations(value: bytes) -> list[dict[str, object]]:
        others = {"request_delete_range": bounds()}, {"request_range": bounds()}, {}
        return [draw.choice(others), {"request_put": {"key": draw.choice(written), "value": value}}]

    compare = [comparison() for _ in range(draw.choice([0, 1, 1, 1, 2]))]
    txn = {"compare": compare, "success": operations(b"1"), "failure": operations(b"0")}
    return Command(type=Command.TXN, txn=txn)


def selected(pairs: Pairs, key: bytes, range_end: bytes) -> list[bytes]:
    if not range_end:
        return [key] * (key in pairs)
    return [pair for pair in pairs if key <= pair and (pair < range_end or range_end == b"\0")]


def holds(pairs: Pairs, compare: Compare) -> bool:
    values = [pairs[key] for key in selected(pairs, compare.key, compare.range_end)]
    is_known = compare.target == Compare.VALUE and 0 <= compare.result < len(RELATIONS)
    if not (is_known and compare.HasField("value")):
        return bool(values)
    return bool(values) and all(RELATIONS[compare.result](value, compare.value) for value in values)


def apply(pairs: Pairs, command: Command) -> None:
    if command.type == Command.PUT:
        pairs[command.kv.key] = command.kv.value
    elif command.type == Command.DELETE:
        if command.range_end or not command.HasField("range_end"):  # otherwise the range is empty
            for key in selected(pairs, command.kv.key, command.range_end):
                del pairs[key]
    elif command.type == Command.TXN:
        txn = command.txn
        for one in txn.success if all(holds(pairs, c) for c in txn.compare) else txn.failure:
            put, delete = one.request_put, one.request_delete_range
            if one.HasField("request_put"):  # any key is accepted, even an empty one
                pairs[put.key] = put.value
            elif one.HasField("request_delete_range"):
                for key in selected(pairs, delete.key, delete.range_end):
                    del pairs[key]
    else:
        assert command.type in (Command.SEQUENCE, Command.DUMMY), "Go Regatta would panic"
        for one in command.sequence:
            apply(pairs, one)


def packed(commands: Iterable[Command]) -> bytes:
    encoded = (command.SerializeToString() for command in commands)
    records = b"".join(len(one).to_bytes(8, "little") + one for one in encoded)
    return bytes(cramjam.snappy.compress(records))


class GoRegattaLeader:
    """A fake Go Regatta leader cluster that serves one table, "table"."""

    def __init__(self, stack: ExitStack) -> None:
        self.pairs: Pairs = {}
        self.log = [Command(type=Command.DUMMY)] * 2  # by log index, starting at 0
        self.compacted, self.snapshot_count = 0, 0
        self.response_bytes_max = 4 << 20  # --replication.max-send-message-size-bytes
        self.has_log_cache = False  # --replication.log-cache-size: never sends an oversized entry
        self.log_error = ""  # makes Replicate fail
        self.lock = threading.RLock()
        server = grpc.server(ThreadPoolExecutor(4))
        unary, stream = grpc.unary_unary_rpc_method_handler, grpc.unary_stream_rpc_method_handler
        for service, method, kind, handler, request in (
            ("replication.v1.Metadata", "Get", unary, self._list, pb.MetadataRequest),
            ("replication.v1.Snapshot", "Stream", stream, self._snapshot, pb.SnapshotRequest),
            ("replication.v1.Log", "Replicate", stream, self._replicate, pb.ReplicateRequest),
            ("regatta.v1.KV", "Put", unary, self._put, regatta_pb2.PutRequest),
            ("regatta.v1.KV", "Txn", unary, self._compare, regatta_pb2.TxnRequest),
        ):
            found = kind(handler, request.FromString, lambda response: response.SerializeToString())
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

    @property
    def applied_index(self) -> int:
        """The index of the last write; the log's initial entry does not count."""
        return len(self.log) - 1 if len(self.log) > 2 else 0

    def _compare(self, request, _):
        assert not [*request.success, *request.failure]
        with self.lock:
            succeeded = all(holds(self.pairs, comparison) for comparison in request.compare)
        return regatta_pb2.TxnResponse(succeeded=succeeded)

    def _list(self, *_):
        return pb.MetadataResponse(tables=[{"name": "table"}])

    def _snapshot(self, *_) -> Iterator[pb.SnapshotChunk]:
        with self.lock:
            self.snapshot_count += 1
            pairs = sorted(self.pairs.items())
            puts = [Command(kv={"key": k, "value": v}) for k, v in pairs if k]  # omits empty keys
            data = packed([*puts, Command(type=Command.DUMMY, leader_index=self.applied_index)])
        return (pb.SnapshotChunk(data=data[at : at + 999]) for at in range(0, len(data), 999))

    def _replicate(self, request, context) -> Iterator[pb.ReplicateResponse]:
        if context.time_remaining() > 1e6:
            context.abort(grpc.StatusCode.FAILED_PRECONDITION, "deadline not set")
        if self.log_error:
            context.abort(grpc.StatusCode.FAILED_PRECONDITION, self.log_error)
        with self.lock:
            log, compacted, applied = self.log[:], self.compacted, self.applied_index
        first = request.leader_index
        if not compacted < first <= applied + 1:
            error = pb.LEADER_BEHIND if first > compacted else pb.USE_SNAPSHOT
            yield pb.ReplicateResponse(error_response={"error": error})
            return
        while entries := self._fitting(log[first : min(first + 700, applied + 1)]):
            commands = [
                {"leader_index": i, "command": entry} for i, entry in enumerate(entries, first)
            ]
            yield pb.ReplicateResponse(
                commands_response={"commands": commands}, leader_index=applied
            )
            first += len(entries)
        yield pb.ReplicateResponse(leader_index=self.applied_index)

    def _fitting(self, entries: list[Command]) -> list[Command]:
        """Return as many leading entries as fit into one response."""
        sizes = accumulate(entry.ByteSize() for entry in entries)
        count = sum(size < self.response_bytes_max for size in sizes)
        return entries[: count if self.has_log_cache else max(count, 1)]


class GoRegattaFollower:
    """A fake Go Regatta follower that fetches the table "table" from a node on each follow()."""

    def __init__(self, node: Daemon, stack: ExitStack, token: str = "") -> None:
        self.pairs: Pairs = {}
        self.index, self.snapshot_count = 0, 0
        ca = grpc.ssl_channel_credentials(node.certificate.certificate_path.read_bytes())
        address, options = f"localhost:{node.port}", {"compression": grpc.Compression.Gzip}
        self._channel = stack.enter_context(grpc.secure_channel(address, ca, **options))
        self._metadata = [("authorization", f"Bearer {token}")] if token else []

    def call(self, path: str, request, response) -> Iterator:
        call = self._channel.unary_stream(f"/replication.v1.{path}", None, response.FromString)
        return call(request.SerializeToString(), timeout=TIMEOUT_S, metadata=self._metadata)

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
