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
from tests.faults.nemesis.written import NOTHING_HAPPENED, Change, Written

PERIOD_S = 0.05
EARLY_S = 0.1
CALL_S = 10.0  # longer than a node waits for a leader, so that the node reports the error
KEY = b"pulse"
KINDS = "write", "linearizable read", "read"
# A channel's growing reconnect backoff would otherwise count as a pause of the cluster.
OPTIONS = (
    *CHANNEL_OPTIONS,
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 100),
)


class Pulse:
    """Writes and reads a key through all nodes, and records when requests succeeded."""

    def __init__(self, nodes: Mapping[int, Daemon], table: bytes) -> None:
        """Probe *nodes*, by id. The mapping may change during the run."""
        self.errors: dict[str, Counter[str]] = {kind: Counter() for kind in KINDS}
        self.written = Written()
        self._ends: dict[str, list[float]] = {kind: [] for kind in KINDS}
        self._nodes, self._table = nodes, table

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
                    call = method.future(request, timeout=CALL_S)
                    self._watch(kind, call)
                    if request is put:
                        call.add_done_callback(partial(self._note_write, Change(KEY, put.value)))
        for channel in channels.values():
            channel.close()

    def _watch(self, kind: str, call: grpc.Future) -> None:
        def note(_: grpc.Future) -> None:
            if call.code() is grpc.StatusCode.OK:
                self._ends[kind].append(time.monotonic())
            elif call.code() is not grpc.StatusCode.CANCELLED:  # by closing the channel
                self.errors[kind][call.code().name] += 1

        call.add_done_callback(note)

    def _note_write(self, change: Change, call: grpc.Future) -> None:
        if call.code() is grpc.StatusCode.OK:
            self.written.note(call.result().header.revision, change)
        elif NOTHING_HAPPENED not in (call.details() or ""):
            self.written.in_doubt.append((change,))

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
