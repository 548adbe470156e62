"""Backs up a large table under write load, and restores it into an empty cluster.

python -m bench.cluster.backup --gigabytes=1

The restore is interrupted once. At the end, all nodes must have the same data as the source node.
"""

import argparse
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from bench.cluster.copying import VALUE_BYTES, drive
from bench.load.drive import Result
from testing.daemon import Certificate, Daemon
from testing.nodes import cluster, hash_of
from testing.waiting import wait_until

HASH_S = 120.0


def run(word: str, node: Daemon, directory: Path, *flags: str) -> float:
    """Run `regatta backup` or `regatta restore`; return how long it took in seconds."""
    begin_s = time.monotonic()
    print(f"$ regatta {' '.join([word, *flags])}", flush=True)
    subprocess.run(node.asking(word, f"--dir={directory}", *flags), check=True)
    return time.monotonic() - begin_s


def p99_ms(results: list[Result | None]) -> float:
    """Return the highest p99 latency of the runs."""
    return max(result.p99_ms for result in results if result is not None)


def write_beside(node: Daemon, pairs: int, directory: Path) -> None:
    """Take a backup while clients write, and print the effect on their latency."""
    slices = [drive(node, pairs, "--writes=1", "--shape=8x1", "--seconds=5") for _ in range(4)]
    stop = threading.Event()

    def write() -> list[Result | None]:
        found = []
        while not stop.is_set():
            found.append(drive(node, pairs, "--writes=1", "--shape=8x1", "--seconds=5"))
        return found

    with ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        took_s = run("backup", node, directory)
        stop.set()
        during = writing.result()
    size = sum(path.stat().st_size for path in directory.iterdir())
    print(f"{size >> 20:,} MiB backed up in {took_s:.1f} s")
    print(
        f"p99 of Puts in the worst 5 s: {p99_ms(slices):.1f} ms before, {p99_ms(during):.1f} during"
    )


def restore_twice(nodes: list[Daemon], directory: Path) -> None:
    """Start a restore, kill it after 5 s, and run it again."""
    cut = subprocess.Popen(nodes[0].asking("restore", f"--dir={directory}"))
    time.sleep(5)
    cut.kill()
    cut.wait()
    print("the restore was killed after 5 s")
    print(f"the second restore took {run('restore', nodes[1], directory):.1f} s")


def main() -> None:
    """Run the benchmark and print the results."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--gigabytes", type=float, default=1.0)
    pairs = int(parser.parse_args().gigabytes * 2**30 / VALUE_BYTES)
    with tempfile.TemporaryDirectory(prefix="regatta-backup-") as place:
        alone, backup, others = (Path(place, name) for name in ("alone", "backup", "cluster"))
        for directory in (alone, backup, others):
            directory.mkdir()
        with (
            Daemon(alone, Certificate.make(alone), "--log-level=WARN") as node,
            cluster(others, 3, "--log-level=WARN", short_elections=False) as nodes,
        ):
            drive(node, pairs, "--fill")
            write_beside(node, pairs, backup)
            run("backup", node, backup, "--incremental")
            restore_twice(nodes, backup)
            expected = hash_of(node, HASH_S)
            wait_until(
                lambda: {hash_of(other, HASH_S) for other in nodes} == {expected}, "equal hashes"
            )
            print(f"hash of the source node and of all three restored nodes: {expected:016x}")


if __name__ == "__main__":
    main()
