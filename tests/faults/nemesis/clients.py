"""Clients that write and read a few keys through random nodes, and record a history per key."""

import math
import random
import threading
import time
from collections import Counter
from collections.abc import Mapping, Sequence

import grpc

from regatta.pb.mvcc_pb2 import Compare, RequestOp
from regatta.pb.regatta_pb2 import DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest
from testing.daemon import KV, Daemon
from testing.program import ProgramError
from tests.faults.nemesis.linearizable import Kind, Operation
from tests.faults.nemesis.written import NOTHING_HAPPENED, Change, Written

TABLE = b"t"
CALL_S = 2.0  # about as long as the other nodes need to elect a leader
PAUSE_S = 0.005  # between a client's requests
REFUSED_PAUSE_S = 0.05


class Client:
    """Sends requests to random nodes. Its local reads from one node must be monotonic."""

    def __init__(
        self,
        number: int,
        nodes: Mapping[int, Daemon],
        keys: Sequence[bytes],
        call_s: float = CALL_S,
    ) -> None:
        """Use *nodes*, by id. The mapping may change during the run.

        Each request times out after *call_s*.
        """
        self.history: dict[bytes, list[Operation]] = {key: [] for key in keys}
        self.outcomes: Counter[str] = Counter()
        self.faults: list[str] = []
        self.written = Written()
        self._draw = random.Random(number)
        self._number, self._value_count = number, 0
        self._nodes, self._call_s = nodes, call_s
        self._last: dict[tuple[int, bytes], int] = {}  # revision, by process and key

    def run(self, stop: threading.Event) -> None:
        """Send requests until *stop* is set."""
        channels: dict[int, grpc.Channel] = {}
        while not stop.wait(PAUSE_S):
            place = self._draw.choice(list(self._nodes))
            if place not in channels:
                node = self._nodes.get(place)
                if node is None:
                    continue  # the node was just removed
                channels[place] = node.channel()
            stub = KV(channels[place])
            key = self._draw.choice(list(self.history))
            kind = self._draw.choices([*Kind, None], [4, 1, 4, 3, 2])[0]
            if kind is None:
                self._read_locally(place, stub, key)
            elif not self._call(kind, stub, key):
                stop.wait(REFUSED_PAUSE_S)
        for channel in channels.values():
            channel.close()

    def _call(self, kind: Kind, stub: KV, key: bytes) -> bool:
        """Send a linearizable request and record it; return whether it succeeded."""
        value, expected, revision = self._new_value(), None, 0
        begin_s = time.monotonic()
        try:
            match kind:
                case Kind.PUT:
                    put = PutRequest(table=TABLE, key=key, value=value)
                    revision = stub.put(put, timeout=self._call_s).header.revision
                case Kind.DELETE:
                    delete = DeleteRangeRequest(table=TABLE, key=key)
                    revision = stub.delete_range(delete, timeout=self._call_s).header.revision
                    value = None
                case Kind.READ:
                    value = read(stub, key, self._call_s, linearizable=True)
                case Kind.SWAP:
                    expected = read(stub, key, self._call_s, linearizable=False)
                    if expected is None:
                        return True
                    begin_s = time.monotonic()
                    seen, revision = swap(stub, key, expected, value, self._call_s)
                    if seen != expected:
                        kind, value, expected = Kind.READ, seen, None
        except grpc.RpcError as error:
            self._note(kind.value, error)
            if kind is not Kind.READ and NOTHING_HAPPENED not in error.details():
                value = None if kind is Kind.DELETE else value
                self.written.in_doubt.append((Change(key, value),))
                self.history[key].append(Operation(kind, begin_s, math.inf, value, expected))
            return False
        if kind is not Kind.READ:
            self.written.note(revision, Change(key, value))
        self.outcomes[f"{kind.value}: OK"] += 1
        self.history[key].append(Operation(kind, begin_s, time.monotonic(), value, expected))
        return True

    def _note(self, call: str, error: grpc.RpcError, must_know: bool = True) -> None:
        is_unknown = error.code() is grpc.StatusCode.NOT_FOUND
        if is_unknown and must_know and self.outcomes["put: OK"]:
            self.faults.append(f"{call}: a node reports that the table does not exist")
        self.outcomes[f"{call}: {error.code().name}"] += 1

    def _new_value(self) -> bytes:
        self._value_count += 1
        return b"%d of client %d" % (self._value_count, self._number)

    def _read_locally(self, place: int, stub: KV, key: bytes) -> None:
        """Read a node's local state. Its revision must not decrease while the process runs."""
        node = self._nodes.get(place)
        if node is None:
            return
        process = process_of(node)
        try:
            request = RangeRequest(table=TABLE, key=key)
            pairs = stub.range(request, timeout=self._call_s).kvs
        except grpc.RpcError as error:
            # A node that was partitioned before the table was created may not know the table.
            self._note("local read", error, any(process == one for one, _ in self._last))
            return
        self.outcomes["local read: OK"] += 1
        if pairs and process_of(node) == process:
            revision = pairs[0].mod_revision
            self.written.note(revision, Change(key, pairs[0].value))
            if revision < self._last.get((process, key), 0):
                self.faults.append(f"node {place} went back to revision {revision} of {key!r}")
            self._last[process, key] = revision


def process_of(node: Daemon) -> int:
    """Return the id of a node's process, 0 if there is none."""
    try:
        return node.process_id
    except ProgramError:
        return 0


def read(stub: KV, key: bytes, call_s: float, *, linearizable: bool) -> bytes | None:
    """Return the value of a key, None if there is none."""
    request = RangeRequest(table=TABLE, key=key, linearizable=linearizable)
    try:
        pairs = stub.range(request, timeout=call_s).kvs
    except grpc.RpcError as error:
        if error.code() is grpc.StatusCode.NOT_FOUND:
            return None
        raise
    return pairs[0].value if pairs else None


def swap(
    stub: KV, key: bytes, expected: bytes, value: bytes, call_s: float
) -> tuple[bytes | None, int]:
    """Put *value* if the key's value is *expected*; return the old value and the revision."""
    request = TxnRequest(
        table=TABLE,
        compare=[Compare(key=key, result=Compare.EQUAL, target=Compare.VALUE, value=expected)],
        success=[RequestOp(request_put=RequestOp.Put(key=key, value=value))],
        failure=[RequestOp(request_range=RequestOp.Range(key=key))],
    )
    answer = stub.txn(request, timeout=call_s)
    if answer.succeeded:
        return expected, answer.header.revision
    pairs = answer.responses[0].response_range.kvs
    return (pairs[0].value if pairs else None), 0
