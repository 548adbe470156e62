"""What a client has written, also if the node loses it: a restore takes a table back."""

import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from regatta_client import Client
from regatta_client import Table
from regatta_client.revisions import Revisions
from testing.daemon import Certificate
from testing.daemon import Daemon

TABLE = b"table"
TIMEOUT_S = 8.0

READS: dict[str, Callable[[Table], object]] = {
    "get": lambda table: table["key"],
    "scan": lambda table: next(iter(table.scan())).value,
    "keys": lambda table: table[next(iter(table))],
    "count": lambda table: b"new" * table.count(prefix="key"),
    "after a write": lambda table: table.put("other", "") and table["key"],
}


def client(node: Daemon) -> Client:
    return Client(
        f"localhost:{node.port}",
        ca=node.certificate.certificate_path,
        timeout_s=TIMEOUT_S,
        linearizable=False,
        read_your_writes=True,
    )


@pytest.fixture(scope="module")
def tables(
    tmp_path_factory: pytest.TempPathFactory, certificate: Certificate, way: None
) -> Iterator[dict[str, Table]]:
    """A table that was made anew, as clients know it that have written to the one before."""
    with Daemon(tmp_path_factory.mktemp("node"), certificate) as node, ExitStack() as clients:
        found = {name: clients.enter_context(client(node)).table(TABLE) for name in READS}
        for _ in range(5):
            for table in found.values():
                table.put("key", "old")
        node.stop()
        for directory in filter(Path.is_dir, node.directory.iterdir()):
            shutil.rmtree(directory)
        node.start()
        with client(node) as another:
            another.table(TABLE).put("key", "new")
        yield found


@pytest.mark.long
@pytest.mark.parametrize("name", READS)
def test_a_table_that_was_made_anew_is_read(tables: dict[str, Table], name: str) -> None:
    began_s = time.monotonic()
    assert READS[name](tables[name]) == b"new"
    assert time.monotonic() - began_s < TIMEOUT_S + 2  # a scan has a time limit of its own
    began_s = time.monotonic()
    assert tables[name]["key"] == b"new"
    assert time.monotonic() - began_s < TIMEOUT_S / 2  # that is settled


def test_the_newest_revision_counts_in_whichever_order_they_come() -> None:
    revisions = Revisions()
    revisions.note(TABLE, 5, known=0)
    revisions.note(TABLE, 4, known=0)
    revisions.note(TABLE, 0, known=5)  # has only read
    assert revisions.newest(TABLE) == 5


def test_a_write_with_an_earlier_revision_shows_that_the_table_went_back() -> None:
    revisions = Revisions()
    revisions.note(TABLE, 20, known=0)
    revisions.note(TABLE, 4, known=20)
    assert revisions.newest(TABLE) == 4
    revisions.note(TABLE, 6, known=20)  # began before that was known
    revisions.note(TABLE, 5, known=20)
    assert revisions.newest(TABLE) == 6
    revisions.forget(TABLE, 4)
    assert revisions.newest(TABLE) == 6
    revisions.forget(TABLE, 6)
    assert revisions.newest(TABLE) == 0
