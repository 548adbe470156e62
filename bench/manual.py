"""Runs the benchmarks of docs/performance.md one after another, and keeps their output.

    python -m bench.manual [--go-regatta=PROGRAM] [NAME]...

The output of each goes to build/performance/NAME.txt. It needs an idle machine with two cores, the
programs of `make test-programs`, and 25 GiB of disk space.
"""

import argparse
import subprocess
import sys
from pathlib import Path

from bench.load.table import machine
from testing.etcd import NO_ETCD, find_etcd

RESULTS = Path("build/performance")
LOADS = (
    *("read 8x32", "read 64x1", "read 1x1", "read, linearizable 8x32", "read, 1 KiB 8x32"),
    *("100 pairs 8x32", "writes 8x32", "write 8x32", "write 64x1", "write 1x1"),
)


def benchmarks(etcd: str, go_regatta: Path | None) -> dict[str, list[str]]:
    """Return the module in `bench` and the arguments of each benchmark, by its name."""
    with_etcd = f"--etcd={etcd}"
    with_go = [f"--go-regatta={go_regatta}"] if go_regatta else []
    only = [f"--only={load}" for load in LOADS]
    return {
        "node": ["load.table", "--runs=3", "--seconds=1.5", with_etcd, *with_go, *only],
        "cluster": ["cluster.table", "--runs=5", "--seconds=1.5", with_etcd],
        "etcd": ["etcd", with_etcd],
        "rest": ["load.rest", "--rounds=3", with_etcd],
        "client": ["client", "--rounds=21"],
        "watch": ["watch", "--scale=0.5", with_etcd],
        "uncached": ["isolation", *with_go, "cold", "packages"],
        "busy": ["isolation", "busy"],
        "space": ["sizes", "--scale=0.5", "space", "read"],
        "history": ["history", "--starts=2", with_etcd, "overwrite", "versions", "rollback"],
        "decoding": ["kafka.decoded", "--records=200000", "--reads=0"],
        "loading": ["loading", "--rows=1000000"],
        "failover": ["cluster.failover", "--rounds=20"],
        "following": ["following", "--only=lag"],
        "backup": ["cluster.backup_s3", "--megabytes=500"],
        "capacity": ["isolation", "--scale=0.3", "capacity"],
        "connections": ["load.idle", "--seconds=10"],
        "tables": ["cluster.idle", "--tables=10000"],
        "mirror": ["mirror"],
    }


def main() -> int:
    """Run the benchmarks, and return 1 if any has failed."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("names", nargs="*", metavar="NAME", help="default: all")
    parser.add_argument("--go-regatta", type=Path, metavar="PROGRAM", help="also measure it")
    given = parser.parse_args()
    known = benchmarks(find_etcd() or sys.exit(NO_ETCD), given.go_regatta)
    if unknown := set(given.names) - known.keys():
        parser.error(f"unknown benchmark {min(unknown)}; choose from {', '.join(known)}")
    if given.go_regatta is None:
        print("!!! SKIPPED Go Regatta: name its program with --go-regatta", file=sys.stderr)
    RESULTS.mkdir(parents=True, exist_ok=True)
    print(machine(), flush=True)
    exit_code = 0
    for name in given.names or known:
        module, *arguments = known[name]
        path = RESULTS / f"{name}.txt"
        with path.open("w") as output:
            command = [sys.executable, "-m", f"bench.{module}", *arguments]
            done = subprocess.run(command, stdout=output, stderr=subprocess.STDOUT, check=False)
        print(f"{path}{': FAILED' if done.returncode else ''}", flush=True)
        exit_code |= done.returncode != 0
    return exit_code


if __name__ == "__main__":
    sys.exit(main())
