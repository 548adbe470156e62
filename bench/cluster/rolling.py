"""Measures the effect of a rolling restart on clients.

python -m bench.cluster.rolling [--connections=8] [--streams=32] [--flag=...]

Half of the requests are Puts and half are linearizable reads. Like the official clients, each
client knows all nodes and uses them round-robin.
"""

import argparse
import tempfile
import threading
import time
from collections import Counter
from itertools import pairwise
from pathlib import Path

import grpc

from regatta.pb.regatta_pb2 import PutRequest, RangeRequest
from testing.daemon import CHANNEL_OPTIONS, KV, Daemon
from testing.nodes import cluster

TABLE = b"t"
CALL_S = 30.0
SETTLE_S = 2.0  # before the first restart and after the last


class Client:
    """Keeps *streams* requests in flight over one channel to all nodes."""

    def __init__(self, nodes: list[Daemon], streams: int, *, reads: bool) -> None:
        self.took: list[tuple[float, float]] = []  # end time and latency of each request
        self.errors: Counter[str] = Counter()
        self._reads, self._streams = reads, streams
        self._free = threading.Semaphore(streams)
        self._channel = grpc.secure_channel(
            "ipv4:" + ",".join(f"127.0.0.1:{node.port}" for node in nodes),
            nodes[0].certificate.client_credentials(),
            (
                *CHANNEL_OPTIONS,
                ("grpc.ssl_target_name_override", "localhost"),
                ("grpc.lb_policy_name", "round_robin"),
            ),
        )

    def run(self, stop: threading.Event) -> None:
        """Send requests until *stop* is set, then wait for those in flight."""
        stub, number = KV(self._channel), 0
        while not stop.is_set():
            self._free.acquire()
            number += 1
            key = b"%d" % (number % 1000)
            begin_s = time.monotonic()
            if self._reads:
                request = RangeRequest(table=TABLE, key=key, linearizable=True)
                call = stub.range.future(request, timeout=CALL_S, wait_for_ready=True)
            else:
                write = PutRequest(table=TABLE, key=key, value=key)
                call = stub.put.future(write, timeout=CALL_S, wait_for_ready=True)
            call.add_done_callback(lambda call, begin_s=begin_s: self._note(call, begin_s))
        for _ in range(self._streams):
            self._free.acquire(timeout=CALL_S)
        self._channel.close()

    def _note(self, call: grpc.Future, begin_s: float) -> None:
        now_s = time.monotonic()
        error = call.exception()
        if error is None:
            self.took.append((now_s, now_s - begin_s))
        else:
            self.errors[f"{error.code().name}: {error.details()}"] += 1
        self._free.release()


def figures(clients: list[Client]) -> str:
    """Return a summary of the clients' requests."""
    took = sorted(took_s for client in clients for took_s in client.took)
    errors = sum((client.errors for client in clients), Counter())
    times = sorted(s for _, s in took)
    pause_s = max(after - before for (before, _), (after, _) in pairwise(took))
    p99_ms = times[len(times) * 99 // 100] * 1000
    return (
        f"{len(took)} succeeded, {errors.total()} failed, p99 {p99_ms:.0f} ms,"
        f" longest pause {pause_s * 1000:.0f} ms"
        + "".join(f"\n  {count} {error}" for error, count in errors.most_common(5))
    )


def main() -> None:
    """Restart all nodes under load, and print what clients saw."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--connections", type=int, default=8)
    parser.add_argument("--streams", type=int, default=32)
    parser.add_argument("--flag", action="append", default=["--log-level=WARN"])
    options = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as folder,
        cluster(Path(folder), 3, *options.flag, short_elections=False) as nodes,
    ):
        with nodes[0].channel() as channel:
            KV(channel).put(PutRequest(table=TABLE, key=b"k"), timeout=CALL_S)
        half = options.connections // 2
        clients = [
            Client(nodes, options.streams, reads=number < half)
            for number in range(options.connections)
        ]
        stop = threading.Event()
        threads = [threading.Thread(target=client.run, args=(stop,)) for client in clients]
        for thread in threads:
            thread.start()
        time.sleep(SETTLE_S)
        begin_s = time.monotonic()
        for node in nodes:
            node.restart()
        restarted_s = time.monotonic() - begin_s
        time.sleep(SETTLE_S)
        stop.set()
        for thread in threads:
            thread.join()
    print(f"three nodes restarted within {restarted_s:.0f} s")
    print(f"writes: {figures(clients[half:])}")
    print(f"linearizable reads: {figures(clients[:half])}")


if __name__ == "__main__":
    main()
