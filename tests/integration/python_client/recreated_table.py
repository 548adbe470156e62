"""Clients that remember revisions of a table which their node has lost."""

import shutil
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from regatta_client import Client, Table
from testing.daemon import Certificate, Daemon

TABLE = b"table"
READS: dict[str, Callable[[Table], object]] = {
    "get": lambda table: table["key"],
    "scan": lambda table: next(iter(table.scan())).value,
    "keys": lambda table: table[next(iter(table))],
    "count": lambda table: b"new" * table.count(prefix="key"),
    "after a write": lambda table: table.put("other", "") and table["key"],
}


def client(node: Daemon, timeout_s: float) -> Client:
    return Client(
        f"localhost:{node.port}",
        ca=node.certificate.certificate_path,
        timeout_s=timeout_s,
        linearizable=False,
        read_your_writes=True,
    )


@contextmanager
def recreated_tables(
    directory: Path, certificate: Certificate, timeout_s: float
) -> Iterator[dict[str, Table]]:
    """Yield a recreated table for each of READS, through a client that wrote to the old table."""
    with Daemon(directory, certificate) as node, ExitStack() as clients:
        found = {
            name: clients.enter_context(client(node, timeout_s)).table(TABLE) for name in READS
        }
        for _ in range(5):
            for table in found.values():
                table.put("key", "old")
        node.stop()
        for path in filter(Path.is_dir, node.directory.iterdir()):
            shutil.rmtree(path)
        node.start()
        with client(node, timeout_s) as another:
            another.table(TABLE).put("key", "new")
        yield found
