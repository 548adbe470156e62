"""After all keys of a table are deleted and compacted, their records are removed in batches."""

import subprocess
import sys

import pytest

from testing.daemon import KV, Daemon
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.tables import ZERO, Table, op_put

pytestmark = pytest.mark.long

TABLE_COUNT = 3
PAIR_COUNT = 45_000  # per table; needs several batches
TXN_PAIRS = 5_000

# Runs in a subprocess, because a process may open an LMDB environment only once.
COUNT_PAIRS = """
import sys, lmdb
with lmdb.open(sys.argv[1], readonly=True, max_dbs=2) as environment:
    with environment.begin() as transaction:
        print(transaction.stat(environment.open_db(b"data", transaction))["entries"])
"""


def stored_pair_count(daemon: Daemon) -> int:
    """Return the number of records that a daemon has on disk, including deleted tables."""
    (data,) = (path for path in daemon.environments() if "state-machine" in str(path))
    command = [sys.executable, "-c", COUNT_PAIRS, str(data)]
    return int(subprocess.run(command, check=True, capture_output=True, timeout=TIMEOUT_S).stdout)


def test_deleting_all_keys_leaves_no_records_on_disk(daemon: Daemon) -> None:
    with daemon.channel() as channel:
        tables = [Table(KV(channel), b"table_%d" % number) for number in range(TABLE_COUNT)]
        for table in tables:
            for start in range(0, PAIR_COUNT, TXN_PAIRS):
                keys = (b"%08d" % number for number in range(start, start + TXN_PAIRS))
                table.txn(success=[op_put(key) for key in keys])
        for table in tables:
            assert table.delete(ZERO, ZERO, count=True).deleted == PAIR_COUNT
            table.put(b"new", b"value")
            assert table.pairs() == {b"new": b"value"}
    assert stored_pair_count(daemon) > TABLE_COUNT * PAIR_COUNT  # the history keeps them
    for table in tables:
        compact = daemon.asking("compact", table.name.decode(), "--yes")
        subprocess.run(compact, check=True, capture_output=True, timeout=TIMEOUT_S)
    wait_until(lambda: stored_pair_count(daemon) <= TABLE_COUNT, "the records to be removed")
    assert stored_pair_count(daemon) == TABLE_COUNT
