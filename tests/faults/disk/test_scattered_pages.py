"""Scattered free pages are space for large values too, since they are released when needed."""

import random
import shutil
import time

import pytest

from regatta.base.limits import MIB
from regatta_client import ResourceExhausted
from testing.nodes import make_nodes, running
from testing.waiting import wait_until
from tests.faults.disk.faults import connect, fill, free_bytes, leave_free, run
from tests.integration.daemon.scrape import scrape

pytestmark = pytest.mark.long
DISK_MIB = 160
LARGE_BYTES = 200_000


@pytest.fixture(params=["tmpfs", "ext4"])
def small_disk(request, tmp_path, mount):
    """Return a function that mounts a small file system on a path."""

    def mount_tmpfs(path):
        mount(path, "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "none")

    def mount_ext4(path):
        if shutil.which("mkfs.ext4") is None:
            pytest.skip("needs mkfs.ext4")
        run("mkfs.ext4", "-q", "-b", "4096", "-m", "0", tmp_path / "image", f"{DISK_MIB + 20}m")
        mount(path, "-o", "loop", str(tmp_path / "image"))

    return mount_tmpfs if request.param == "tmpfs" else mount_ext4


@pytest.fixture
def node(daemon, small_disk):
    """A node whose data is on a small disk."""
    daemon.log_disk = daemon.directory / "log-disk"
    small_disk(daemon.disk)
    daemon.start()
    return daemon


def large_value(number):
    return random.Random(number).randbytes(LARGE_BYTES)


def put_until_accepted(table, key, value):
    def is_accepted():
        try:
            table.put(key, value)
        except ResourceExhausted:
            return False
        return True

    wait_until(is_accepted)


def write_large(table, byte_count):
    """Write large values, and return them."""
    pairs = {b"large/%04d" % n: large_value(n) for n in range(byte_count // LARGE_BYTES)}
    for key, value in pairs.items():
        put_until_accepted(table, key, value)
    return pairs


def scatter(client, disk):
    """Fill *disk* except for 24 MiB with values of one page, and delete every second value."""
    table, chance, first = client.table("small"), random.Random(0), 0
    table.put("first", "1")
    table.set_retention(0)
    while free_bytes(disk) > 24 * MIB:
        numbers, first = range(first, first + 50), first + 50
        table.put_many({f"{n % 2}/{n:06}": chance.randbytes(3000) for n in numbers})
    table.delete_range(prefix="0/")


def available_bytes(node):
    return scrape(node)("regatta_disk_available_bytes", environment="data")


def contents(table):
    return {pair.key: pair.value for pair in table.scan()}


def test_large_values_use_the_space_of_scattered_pages(node):
    with connect(node) as client:
        scatter(client, node.disk)
        small = contents(client.table("small"))
        large = write_large(client.table("large"), 60 * MIB)
    node.kill_9()
    node.start()
    with connect(node) as client:
        assert contents(client.table("small")) == small
        assert contents(client.table("large")) == large
        client.table("large").delete_range(prefix="large/")
        put_until_accepted(client.table("large"), "again", random.Random(0).randbytes(2 * MIB))


@pytest.mark.parametrize("change", ["copy", "touch"])
def test_small_commands_that_write_large_values_do_not_stall(node, change):
    with connect(node) as client:
        table = client.table("large")
        large = write_large(table, 26 * MIB)
        table.set_retention(0)
        scatter(client, node.disk)
        wait_until(lambda: available_bytes(node) > 45 * MIB)
        if change == "copy":
            with table.stage(copy=True, prefix="new") as staging:
                staging.commit()
        else:
            table.touch_range(ttl_s=3600, add_ttl=True, everything=True)
        assert contents(table) == large
    assert not node.has_logged("writes are stalled")


def test_node_with_holes_starts_and_deletes_after_other_files_fill_the_disk(node):
    with connect(node) as client:
        scatter(client, node.disk)
        large = write_large(client.table("large"), 60 * MIB)
    node.kill_9()
    fill(node.disk)
    node.start()
    with connect(node) as client:
        assert contents(client.table("large")) == large
        client.table("small").delete_range(prefix="1/")
        put_until_accepted(client.table("large"), "again", large_value(0))


def test_other_files_do_not_get_the_free_pages(node):
    with connect(node) as client:
        scatter(client, node.disk)
        table = client.table("small")
        wait_until(lambda: available_bytes(node) > 45 * MIB)
        filler = fill(node.disk)
        filler_bytes = filler.stat().st_size
        for number in range(20):
            with pytest.raises(ResourceExhausted):
                table.put("large", large_value(number))
            table.delete_range(prefix=f"1/{number:04}")
            put_until_accepted(table, "other", "1")
            time.sleep(0.05)
            fill(node.disk)
    assert filler.stat().st_size < filler_bytes + MIB
    node.kill_9()
    node.start()
    assert not node.has_logged("writes are stalled")


def test_range_that_exceeds_the_free_space_is_renewed(node):
    with connect(node) as client:
        table = client.table("large")
        large = {b"%04d" % number: large_value(number) for number in range(500)}
        for key, value in large.items():
            table.put(key, value, ttl_s=3600)
        assert available_bytes(node) < len(large) * LARGE_BYTES
        assert table.touch_range(ttl_s=7200, everything=True) == len(large)
        assert contents(table) == large


def test_small_range_is_renewed_when_most_of_the_reserve_is_used(node):
    with connect(node) as client:
        table = client.table("sessions")
        table.put("key", "value", ttl_s=3600)
        leave_free(node.disk, 2 * MIB)
        assert table.touch_range(ttl_s=7200, everything=True) == 1


def test_replica_on_a_smaller_disk_applies_large_values(tmp_path, small_disk):
    nodes = make_nodes(tmp_path, 3, short_elections=False)
    small_disk(disk := tmp_path / "disk")
    nodes[2].flags += (f"--raft.state-machine-dir={disk / 'state-machine'}",)
    with running(nodes), connect(nodes[0]) as client, connect(nodes[2]) as replica:
        scatter(client, disk)
        large = write_large(client.table("large"), 50 * MIB)
        wait_until(lambda: replica.table("large").count() == len(large))
        assert contents(replica.table("large")) == large
