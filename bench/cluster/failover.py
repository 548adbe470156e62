"""Measures how long a cluster under load is unavailable when the leader is killed or stopped.

python -m bench.cluster.failover --rounds=20 [--gracefully] [--flag=...]
"""

import argparse
import statistics
import tempfile
import threading
import time
from itertools import pairwise
from pathlib import Path

import grpc

from regatta.pb.regatta_pb2 import PutRequest, RangeRequest
from testing.daemon import KV, Daemon
from testing.nodes import cluster

TABLE = b"t"


class Writer:
    """Keeps *width* Puts or linearizable reads in flight to a node, and records their end times."""

    def __init__(self, node: Daemon, width: int, *, reads: bool) -> None:
        self.ends: list[float] = []
        self.written = 0
        self._node, self._width, self._reads = node, width, reads
        self._free = threading.Semaphore(width)

    def run(self, stop: threading.Event) -> None:
        """Send requests until *stop* is set."""
        with self._node.channel() as channel:
            stub = KV(channel)
            number = 0
            while not stop.is_set():
                self._free.acquire()
                number += 1
                key = b"%d of %d" % (number % 1000, id(self))
                if self._reads:
                    request = RangeRequest(table=TABLE, key=key, linearizable=True)
                    call = stub.range.future(request, timeout=10)
                else:
                    call = stub.put.future(PutRequest(table=TABLE, key=key, value=key), timeout=10)
                call.add_done_callback(self._note)
            for _ in range(self._width):
                self._free.acquire(timeout=11)

    def _note(self, call: grpc.Future) -> None:
        if call.exception() is None:
            self.ends.append(time.monotonic())
        else:
            time.sleep(0.001)
        self._free.release()


def leader_of(node: Daemon, table: bytes = TABLE) -> int:
    """Return the ID of the node that leads a table."""
    with node.channel() as channel:
        put = KV(channel).put(PutRequest(table=table, key=b"k", value=b"v"), timeout=20)
        return int(put.header.raft_leader_id)


def round_s(nodes: list[Daemon], *, gracefully: bool) -> tuple[float, float]:
    """Kill or stop the leader; return the longest gap between writes and between reads."""
    lost = nodes[leader_of(nodes[0]) - 1]
    others = [node for node in nodes if node is not lost]
    crew = [Writer(node, 8, reads=reads) for node in others for reads in (False, True)]
    stop = threading.Event()
    threads = [threading.Thread(target=client.run, args=(stop,)) for client in crew]
    for thread in threads:
        thread.start()
    time.sleep(0.7)
    begin_s = time.monotonic()
    if gracefully:
        lost.stop()
    else:
        lost.kill_9()
    time.sleep(3.5)
    stop.set()
    for thread in threads:
        thread.join()
    lost.start()
    time.sleep(0.5)
    gaps = []
    for reads in (False, True):
        ends = sorted(end for client in crew if client._reads is reads for end in client.ends)
        around = [end for end in ends if end > begin_s - 0.2]
        gaps.append(max((b - a for a, b in pairwise(around)), default=9.9))
    return gaps[0], gaps[1]


def main() -> None:
    """Run the benchmark and print the median and the longest gap."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--gracefully", action="store_true", help="use SIGTERM instead of SIGKILL")
    options, flags = parser.parse_known_args()
    with (
        tempfile.TemporaryDirectory() as folder,
        cluster(Path(folder), 3, "--log-level=WARN", *flags, short_elections=False) as nodes,
    ):
        found = [round_s(nodes, gracefully=options.gracefully) for _ in range(options.rounds)]
    for what, gaps in zip(("writes", "reads"), zip(*found, strict=True), strict=True):
        median = statistics.median(gaps)
        print(f"{what} paused: median {median:.2f} s, max {max(gaps):.2f} s, {len(gaps)} rounds")


if __name__ == "__main__":
    main()
