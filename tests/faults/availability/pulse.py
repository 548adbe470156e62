"""Probes every node at a fixed rate, so that measured pauses are due to the cluster alone."""

import threading
import time
from collections import Counter
from collections.abc import Mapping
from functools import partial
from itertools import pairwise

import grpc

from regatta.pb.regatta_pb2 import PutRequest, RangeRequest
from testing.daemon import CHANNEL_OPTIONS, KV, Daemon

PERIOD_S = 0.05
EARLY_S = 0.1
CALL_S = 10.0  # longer than a node waits for a leader, so that the node reports the error
TABLE, KEY = b"t", b"pulse"
KINDS = "write", "linearizable read", "read"
# A channel's growing reconnect backoff would otherwise count as a pause of the cluster.
OPTIONS = (
    *CHANNEL_OPTIONS,
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 100),
)


class Pulse:
    """Writes and reads a key through all nodes, and records when requests succeeded."""

    def __init__(self, nodes: Mapping[int, Daemon], table: bytes, call_s: float = CALL_S) -> None:
        """Probe *nodes*, by id. The mapping may change during the run."""
        self.errors: dict[str, Counter[str]] = {kind: Counter() for kind in KINDS}
        self.stale_reads: list[str] = []
        self._acknowledged = [0]  # the revisions of the writes
        self._ends: dict[str, list[float]] = {kind: [] for kind in KINDS}
        self._nodes, self._table, self._call_s = nodes, table, call_s

    def run(self, stop: threading.Event) -> None:
        """Send requests until *stop* is set."""
        channels: dict[int, grpc.Channel] = {}
        count = 0
        read = RangeRequest(table=self._table, key=KEY)
        newest = RangeRequest(table=self._table, key=KEY, linearizable=True)
        while not stop.wait(PERIOD_S):
            for number, node in self._nodes.copy().items():
                if number not in channels:
                    channels[number] = channel_to(node)
                stub = KV(channels[number])
                count += 1
                put = PutRequest(table=self._table, key=KEY, value=b"beat %d" % count)
                calls = (stub.put, put), (stub.range, newest), (stub.range, read)
                for kind, (method, request) in zip(KINDS, calls, strict=True):
                    due = max(self._acknowledged)
                    call = method.future(request, timeout=self._call_s)
                    call.add_done_callback(partial(self._note, kind, due))
        for channel in channels.values():
            channel.close()

    def _note(self, kind: str, due: int, call: grpc.Future) -> None:
        """Record a call that began after the revision *due* was acknowledged."""
        if call.code() is not grpc.StatusCode.OK:
            if call.code() is not grpc.StatusCode.CANCELLED:  # by closing the channel
                self.errors[kind][call.code().name] += 1
            return
        self._ends[kind].append(time.monotonic())
        if kind == "write":
            self._acknowledged.append(call.result().header.revision)
        elif kind == "linearizable read":
            found = max((pair.mod_revision for pair in call.result().kvs), default=0)
            if found < due:
                self.stale_reads.append(f"revision {found} was read after {due} was acknowledged")

    @property
    def outcomes(self) -> Counter[str]:
        """The number of requests, by their kind and status code."""
        return Counter(
            {
                f"{kind}: {code}": count
                for kind in KINDS
                for code, count in [("OK", len(self._ends[kind])), *self.errors[kind].items()]
            }
        )

    def pauses_s(self, kind: str, begin_s: float, end_s: float) -> list[float]:
        """Return the lengths of the pauses in successful requests that began in the interval."""
        # The last successful response slightly precedes the fault.
        begin_s, end_s = begin_s - EARLY_S, end_s - EARLY_S
        return [after - before for before, after in self._pauses(kind) if begin_s <= before < end_s]

    def overlapping_pauses_s(self, kind: str, begin_s: float, end_s: float) -> list[float]:
        """Return the lengths of the pauses that overlap the interval."""
        found = self._pauses(kind)
        return [after - before for before, after in found if begin_s < after and before < end_s]

    def _pauses(self, kind: str) -> list[tuple[float, float]]:
        ends = pairwise(sorted(self._ends[kind]))
        return [(before, after) for before, after in ends if after - before > 2 * PERIOD_S]

    def longest_pause_s(self, kind: str, begin_s: float, end_s: float) -> float:
        """Return the length of the longest pause that began in the interval."""
        return max(self.pauses_s(kind, begin_s, end_s), default=0.0)


def channel_to(node: Daemon) -> grpc.Channel:
    """Return a channel that reconnects without increasing its backoff."""
    credentials = node.certificate.client_credentials()
    return grpc.secure_channel(f"localhost:{node.port}", credentials, OPTIONS)
