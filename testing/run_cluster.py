"""Runs a local three-node cluster until Ctrl-C: `make run-cluster`."""

import signal
import sys
import tempfile
import threading
from collections.abc import Sequence
from pathlib import Path

from testing.daemon import Daemon
from testing.nodes import cluster

flags = ("--log-level=WARN", "--api.reflection-api")
USAGE = """\
Three nodes are running, each with a replica of every table. Their data is in {folder}

{list}

Write to one node, and read from another:

  curl --cacert {certificate} https://localhost:{first}/v1/tables/t/keys/k -X PUT -d v
  curl --cacert {certificate} https://localhost:{second}/v1/tables/t/keys/k

Ctrl-C stops all nodes and deletes their data."""


def describe(nodes: Sequence[Daemon], folder: str) -> str:
    """Return the addresses of the nodes and example requests."""
    lines = [
        f"node {number}  https://localhost:{node.port}  "
        f"metrics http://localhost:{node.rest_port}/metrics"
        for number, node in enumerate(nodes, 1)
    ]
    return USAGE.format(
        folder=folder,
        list="\n".join(lines),
        certificate=nodes[0].certificate.certificate_path,
        first=nodes[0].port,
        second=nodes[1].port,
    )


def main() -> int:
    """Run the cluster, and print how to reach each node."""
    stopped = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: stopped.set())
    with (
        tempfile.TemporaryDirectory(prefix="regatta-cluster-") as folder,
        cluster(Path(folder), 3, *flags, *sys.argv[1:], short_elections=False) as nodes,
    ):
        print(describe(nodes, folder), flush=True)
        stopped.wait()
        for node in nodes:
            node.stop()
    return 0


if __name__ == "__main__":
    sys.exit(main())
