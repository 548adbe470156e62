"""A staged table is rejected before it can use up the disk's reserve, or displace an undo."""

import os
import random
from functools import partial

import pytest

from regatta.base.limits import MIB
from regatta_client import ResourceExhausted
from testing.nodes import make_nodes, running
from testing.waiting import wait_until
from tests.faults.disk.faults import connect, free_bytes, leave_free

pytestmark = pytest.mark.long
KEY_COUNT = 20_000


def load(table):
    """Write 40 MB that cannot be compressed."""
    chance = random.Random(1)
    for first in range(0, 2 * KEY_COUNT, 500):
        table.put_many({f"{first + n:05}": chance.randbytes(1000) for n in range(500)})


def test_rollback_of_compressed_table_is_rejected_until_its_copy_fits(daemon, mount):
    mount(daemon.disk, "-t", "tmpfs", "-o", "size=256m", "none")
    daemon.start()
    chance = random.Random(1)
    with connect(daemon) as client:
        table = client.table("table")
        for first in range(0, KEY_COUNT, 500):
            table.put_many({f"{first + n:05}": chance.randbytes(35) * 100 for n in range(500)})
            if first == 5000:  # a later conversion would leave more free pages
                daemon.wait_for_line("table table is compressed")
        revision = table.put("last", "1").revision
        table.delete_range(start="0", end="03000")
        # The file's free pages are space, too.
        filler = client.table("filler")
        for first in range(0, 6000, 500):
            filler.put_many({f"{first + n:05}": chance.randbytes(3500) for n in range(500)})
        ballast = leave_free(daemon.disk, 36 * MIB)
        with pytest.raises(ResourceExhausted, match="no space for a second copy"):
            table.rollback(revision, force=True)
        assert not daemon.has_logged("writes are stalled")
        table.put("last", "1")
        ballast.unlink()
        wait_until(lambda: free_bytes(daemon.disk) > 60 * MIB)
        table.rollback(revision, force=True)
        assert table.count() == KEY_COUNT + 1


@pytest.mark.parametrize("deleted", ["keys", "table"])
@pytest.mark.parametrize("attempt", ["undo", "replacement"])
def test_staged_table_that_does_not_fit_keeps_the_undo(daemon, mount, deleted, attempt):
    mount(daemon.disk, "-t", "tmpfs", "-o", "size=800m", "none")  # reserve and margin: 40 MiB each
    daemon.start()
    with connect(daemon) as client:
        load(table := client.table("table"))
        revision = table.put("last", "1").revision
        table.protect()
        if deleted == "keys":
            table.delete_range(everything=True)
            undo = partial(table.rollback, revision)
        else:
            client.tables.delete("table")
            undo = partial(client.undelete_table, "table")

        def replace():
            with client.table("other").stage() as staging:
                for number in range(100):
                    staging.put_many({f"{number}": os.urandom(MIB)})
                staging.commit()

        ballast = leave_free(daemon.disk, 100 * MIB)
        with pytest.raises(ResourceExhausted, match="no space for a second copy"):
            undo() if attempt == "undo" else replace()
        assert not daemon.has_logged("can no longer be rolled back")
        ballast.unlink()
        undo()
        assert table.count() == 2 * KEY_COUNT + 1


def test_copy_is_rejected_if_another_node_has_no_space(tmp_path, mount):
    nodes = make_nodes(tmp_path, 2, short_elections=False)
    large, small = nodes
    disk = tmp_path / "disk"
    mount(disk, "-t", "tmpfs", "-o", "size=400m", "none")
    small.flags += (f"--raft.state-machine-dir={disk / 'state-machine'}",)
    with running(nodes), connect(large) as client:
        load(table := client.table("table"))
        ballast = leave_free(disk, 45 * MIB)

        def change_copy():
            with table.stage(copy=True, prefix="new") as staging:
                staging.put_many({"new": "1"})
                return staging.commit()

        with pytest.raises(ResourceExhausted, match="the disk of node 2 has no space"):
            change_copy()
        table.put("last", "1")
        ballast.unlink()
        wait_until(lambda: free_bytes(disk) > 200 * MIB)
        change_copy()
        assert table.count() == 2 * KEY_COUNT + 2
