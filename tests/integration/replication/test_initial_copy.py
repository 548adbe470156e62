"""A table appears atomically on a follower cluster, despite writes and crashes during the copy."""

import itertools
import random
import re
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from regatta.pb.regatta_pb2 import AddMemberRequest
from regatta_client import Client, OutOfRange, Unavailable
from testing.daemon import Daemon
from testing.nodes import call_members, make_joining_node, make_nodes, running
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.scrape import fetch
from tests.integration.replication.clusters import SHORT_LOG, Site, compact_beyond, wait_until_equal
from tests.integration.replication.directories import data_bytes

pytestmark = pytest.mark.long
PAIRS = 600


def fill(client: Client, value_bytes: int) -> None:
    """Write incompressible values, so that the data file shows the progress of a copy."""
    value = random.Random(1).randbytes
    client.table("table").update({f"{number:04}": value(value_bytes) for number in range(PAIRS)})


@contextmanager
def writing(client: Client) -> Iterator[None]:
    """Change keys throughout the table in the background."""
    stop, draw, table = threading.Event(), random.Random(1), client.table("table")

    def write() -> None:
        for count in itertools.count():
            key = f"{draw.randrange(PAIRS):04}"
            table.put(key, str(count), ttl_s=3600) if count % 5 else table.delete(key)
            if stop.wait(0.02):
                return

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield
    finally:
        stop.set()
        writer.join()


def chunks_sent(core: Daemon) -> float:
    """Return how many chunks of initial copies a node has sent."""
    line = 'grpc_server_msg_sent_total{grpc_method="Copy"'
    found = [
        splitline
        for splitline in fetch(core, "/metrics").text.splitlines()
        if splitline.startswith(line)
    ]
    return float(found[0].split()[-1])


def test_initial_copy_resumes_after_kill_and_is_unreadable_until_complete(site: Site) -> None:
    core = site.node("core")
    slowly = "--replication.max-snapshot-recv-bytes-per-second=4MiB"
    follower = site.node("follower", slowly, leaders=(core,))
    core.start()
    there, here = site.client(core), site.client(follower)
    fill(there, 64 << 10)
    with writing(there):
        follower.start()
        wait_until(lambda: chunks_sent(core) > 0, "the first chunk")
        with pytest.raises(Unavailable, match="being copied from the leader cluster"):
            here.table("table").get("0000")
        assert "still to be copied from the leader: 1" in fetch(follower, "/readyz").text
        wait_until(lambda: data_bytes(follower) > 20 << 20, "half of the table")
        follower.kill_9()
        before = chunks_sent(core)
        follower.flags = site.following(core)
        follower.start()
        wait_until(lambda: fetch(follower, "/readyz").status == 200, "the end of the copy")
    wait_until_equal(there, here, "table")
    assert chunks_sent(core) - before < 32, "the copy restarted: the table has about 38 chunks"


def test_follower_copies_only_differences_after_long_absence(site: Site) -> None:
    core = site.node("core", *SHORT_LOG)
    follower = site.node("follower", leaders=(core,))
    core.start()
    there, here = site.client(core), site.client(follower)
    table = there.table("table")
    table.update({f"{number:04}": str(number) * 2000 for number in range(PAIRS)})
    table.put("renewed", "1", ttl_s=1000)
    revision = table.put("deleted meanwhile", "1").revision
    follower.start()
    wait_until_equal(there, here, "table")
    follower.wait_for_line("which sent")
    follower.kill_9()
    table.delete("deleted meanwhile")
    table.put("0300", "changed")
    table.touch("renewed", 2000)
    compact_beyond(table, revision)
    follower.start()
    assert len(wait_until_equal(there, here, "table")) == PAIRS + 31
    follower.wait_for_line("copying table table again")
    wait_until(lambda: follower.stderr.count("which sent") == 2, "a log line for each copy")
    whole, again = map(int, re.findall(r"which sent (\d+) bytes", follower.stderr))
    assert again < 20_000 < 3_000_000 < whole
    with pytest.raises(OutOfRange), here.table("table").watch(since=revision):
        pass


def test_changes_take_priority_over_rate_limited_copy(site: Site) -> None:
    core = site.node("core", "--replication.max-send-bytes-per-second=1MiB")
    follower = site.node("follower", leaders=(core,))
    site.start(core, follower)
    there, here = site.client(core), site.client(follower)
    there.table("small").put("key", "1")
    wait_until_equal(there, here, "small")
    follower.kill_9()
    fill(there, 8 << 10)
    begun_s = time.monotonic()
    follower.start()
    wait_until(lambda: chunks_sent(core) > 1, "the copy")
    here.table("small").put("key", "2")
    wait_until_equal(there, here, "table")
    assert time.monotonic() - begun_s > 3.5
    assert "has no effect" not in core.stderr


def test_follower_cluster_keeps_replicating_after_raft_leader_change(site: Site) -> None:
    (site.directory / "region").mkdir()
    core = site.node("core")
    flags = site.following(core)
    nodes = make_nodes(site.directory / "region", 3, *flags, "--raft.compare-interval=1s")
    core.start()
    there = site.client(core)
    fill(there, 100)
    new = make_joining_node(nodes, 4, *flags)

    def client_of(node: Daemon) -> Client:
        return Client(
            f"localhost:{node.port}", ca=node.certificate.certificate_path, timeout_s=TIMEOUT_S
        )

    with running(nodes):
        with client_of(nodes[0]) as here, writing(there):
            wait_until(lambda: fetch(nodes[0], "/readyz").status == 200, "the initial copy")
            leader = nodes[int(here.status().tables["table"].leader) - 1]
            leader.kill_9()
            other = next(node for node in nodes if node is not leader)
            with client_of(other) as client:
                client.table("table").put("through the region", "1")
                assert client.table("table")["through the region"] == b"1"
            leader.start()
            address = f"127.0.0.1:{new.raft_port}"
            call_members(other, "Add", AddMemberRequest(id=4, address=address))
        with running([new]):
            for node in (*nodes, new):
                with client_of(node) as client:
                    wait_until_equal(there, client, "table")
            with client_of(new) as client:
                client.table("table").put("through the new node", "1")
            assert there.table("table").exists("through the new node")
    assert not [node for node in nodes if "differ as of log entry" in node.stderr]


def test_table_that_is_deleted_before_its_first_copy_does_not_block_backups(site, tmp_path):
    site.start(core := site.node("core", "--replication.max-send-bytes-per-second=1KiB"))
    (there := site.client(core)).table("table").put("key", "0")
    site.start(region := site.node("region", leaders=(core,)))
    # The first chunk of the large table delays all later copies by a quarter of an hour.
    wait_until_equal(there, site.client(region), "table")
    region.stop()
    there.table("scratch").put_many({"a": bytes(2**20), "b": bytes(2**20)})
    site.start(region)
    here = site.client(region)

    def has_scratch():
        return "scratch" in [table.name for table in here.tables.list()]

    wait_until(has_scratch, "the start of the copy")
    there.table("table").put("key", "1")
    there.tables.delete("scratch")
    wait_until(lambda: not has_scratch(), "the deletion")
    assert "copied table scratch" not in region.stderr
    wait_until_equal(there, here, "table")
    assert [table.name for table in here.backup(tmp_path / "backup")] == ["table"]
