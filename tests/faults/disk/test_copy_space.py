"""A change that copies a table is rejected before the copy can use up the disk's reserve."""

import random

import pytest

from regatta.base.limits import MIB
from regatta_client import Client, ResourceExhausted
from testing.waiting import TIMEOUT_S, wait_until
from tests.faults.disk.faults import free_bytes

pytestmark = pytest.mark.long
KEY_COUNT = 20_000


def test_rollback_of_compressed_table_is_rejected_until_its_copy_fits(daemon, mount):
    mount(daemon.disk, "-t", "tmpfs", "-o", "size=256m", "none")
    daemon.start()
    chance, ca = random.Random(1), daemon.certificate.certificate_path
    with Client(f"localhost:{daemon.port}", ca=ca, timeout_s=TIMEOUT_S) as client:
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
        ballast = daemon.disk / "ballast"
        ballast.write_bytes(bytes(free_bytes(daemon.disk) - 36 * MIB))
        with pytest.raises(ResourceExhausted, match="no space for a second copy"):
            table.rollback(revision, force=True)
        assert not daemon.has_logged("writes are stalled")
        table.put("last", "1")
        ballast.unlink()
        wait_until(lambda: free_bytes(daemon.disk) > 60 * MIB)
        table.rollback(revision, force=True)
        assert table.count() == KEY_COUNT + 1
