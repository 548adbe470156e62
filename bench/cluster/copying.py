"""Measures the snapshot transfer of a large table to a new node, under full write load.

python -m bench.cluster.copying --gigabytes=2
"""

import argparse
import json
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import ExitStack
from pathlib import Path

from bench.load.drive import Result
from testing.daemon import Daemon
from testing.nodes import make_nodes
from testing.processes import own_bytes

VALUE_BYTES = 1024
DONE_LINES = ("installed snapshot of group 10001", "replaced group 10001")


def drive(node: Daemon, pairs: int, *options: str) -> Result | None:
    """Run the load client against a node."""
    command = [
        *(sys.executable, "-m", "bench.load.drive", f"https://127.0.0.1:{node.port}"),
        *(f"--certificate={node.certificate.certificate_path}", "--family=kib-"),
        *(f"--value-bytes={VALUE_BYTES}", f"--pairs={pairs}", *options),
    ]
    done = subprocess.run(command, capture_output=True, text=True, timeout=900)
    if done.returncode:
        print(done.stderr[-500:])
        return None
    return Result(**json.loads(done.stdout))


def data_bytes(node: Daemon) -> int:
    """Return the size of a node's data files."""
    return sum(path.stat().st_size for path in node.directory.glob("state-machine*/data.mdb"))


def peak_bytes(node: Daemon, stop: threading.Event, found: list[int]) -> None:
    """Sample a node's private memory into *found* until *stop* is set."""
    while not stop.wait(0.2):
        found.append(own_bytes(node.process_id))


def main() -> None:
    """Run the benchmark and print the results."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--gigabytes", type=float, default=2.0)
    given = parser.parse_args()
    pairs = int(given.gigabytes * 2**30 / VALUE_BYTES)
    with tempfile.TemporaryDirectory(prefix="regatta-copy-") as place, ExitStack() as stack:
        flags = "--log-level=INFO", "--raft.log-kept-bytes=67108864"
        nodes = make_nodes(
            Path(place), 3, *flags, "--raft.log-max-bytes=67108864", short_elections=False
        )
        for node in nodes:
            stack.callback(node.kill_9)
        for node in nodes[:2]:
            node.launch()
        for node in nodes[:2]:
            node.wait_until_serving()
        begin_s = time.monotonic()
        drive(nodes[0], pairs, "--fill")
        print(f"{pairs:,} keys written in {time.monotonic() - begin_s:.0f} s", flush=True)
        before = drive(nodes[0], pairs, "--writes=1", "--shape=8x1", "--seconds=10")
        file_bytes = data_bytes(nodes[0]), data_bytes(nodes[1])
        stop, peaks = threading.Event(), [[own_bytes(node.process_id)] for node in nodes[:2]]
        begun = [peak[0] for peak in peaks]
        peaks.append([])
        results: list[Result | None] = []

        def write() -> None:
            while not stop.is_set():
                results.append(drive(nodes[0], pairs, "--writes=1", "--shape=8x1", "--seconds=5"))

        nodes[2].launch()
        threads = [threading.Thread(target=write)]
        for node, peak in zip(nodes, peaks, strict=True):
            threads.append(threading.Thread(target=peak_bytes, args=(node, stop, peak)))
        begin_s = time.monotonic()
        for thread in threads:
            thread.start()
        while not any(line in nodes[2].stderr for line in DONE_LINES):
            time.sleep(0.1)
        took_s = time.monotonic() - begin_s
        stop.set()
        for thread in threads:
            thread.join()
        during = [result for result in results if result is not None]
        if before is not None and during:
            count, spent_s = (
                sum(window.request_count for window in during),
                sum(window.took_s for window in during),
            )
            print(
                f"writes: p99 {before.p99_ms:.1f} ms before, "
                f"{max(window.p99_ms for window in during):.1f} ms during; "
                f"{before.request_count / before.took_s:,.0f} per second before, "
                f"{count / spent_s:,.0f} during"
            )
        grown = [
            (data_bytes(node) - size) >> 20 for node, size in zip(nodes, file_bytes, strict=False)
        ]
        print(f"transferred in {took_s:.1f} s; the other nodes' files grew by {grown} MiB")
        more = [(max(peak) - size) >> 20 for peak, size in zip(peaks, begun, strict=False)]
        print(
            f"the other nodes' memory grew by {more} MiB; the new node's peak was "
            f"{max(peaks[2]) >> 20} MiB"
        )
        print(f"transfers started: {nodes[2].stderr.count('copying group 10001 from')}")


if __name__ == "__main__":
    main()
