"""Compares the CPU time and peak memory of `regatta backup` and `restore`, for a directory and S3.

python -m bench.cluster.backup_s3 --megabytes 50 500

Needs SeaweedFS's `weed` on PATH. The values are random, so that they do not compress.
"""

import argparse
import os
import subprocess
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from regatta_client import Client
from testing.daemon import Certificate, Daemon
from testing.processes import peak_bytes
from testing.s3 import S3Server

VALUE_BYTES = 1 << 18


def measure(command: list[str], variables: dict[str, str]) -> str:
    """Run a command, and return its CPU time and its peak resident memory."""
    own = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    before, peak = os.times(), 0
    with subprocess.Popen(command, env=own | variables, stdout=subprocess.DEVNULL) as process:
        while process.poll() is None:  # getrusage() would include this process's own peak
            time.sleep(0.02)
            with suppress(ValueError):  # it has just exited
                peak = peak_bytes(process.pid)
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, command)
    cpu_s = sum(os.times()[2:4]) - sum(before[2:4])
    return f"{cpu_s:5.2f} s of CPU, {peak >> 20:3} MiB"


def main() -> None:
    """Run the benchmark and print the results."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--megabytes", type=int, nargs="+", default=[50, 500])
    sizes = sorted(parser.parse_args().megabytes)
    with tempfile.TemporaryDirectory(prefix="regatta-backup-") as place:
        alone, backup, objects = (Path(place, name) for name in ("alone", "backup", "s3"))
        for directory in (alone, backup, objects):
            directory.mkdir()
        certificate = Certificate.make(alone)
        with (
            Daemon(alone, certificate, "--log-level=WARN") as node,
            S3Server(objects) as server,
            Client(f"https://localhost:{node.port}", ca=certificate.certificate_path) as db,
        ):
            count = 0
            for size in sizes:
                while count * VALUE_BYTES < size << 20:
                    db.table("large").put(f"{count:08}", os.urandom(VALUE_BYTES))
                    count += 1
                for words in ["backup", "--table=large"], ["restore", "--as=copy"]:
                    for name, location in ("directory", backup), ("S3", "s3://backups/bench"):
                        found = measure(node.asking(*words, location), server.variables)
                        print(f"{size:5,} MiB  {words[0]:7}  {name:9}  {found}", flush=True)


if __name__ == "__main__":
    main()
