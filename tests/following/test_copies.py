"""A table appears whole at a follower, whatever is written or killed while it is copied."""

import itertools
import random
import threading
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from regatta.pb.regatta_pb2 import AddMemberRequest
from regatta_client import Client
from regatta_client import OutOfRange
from regatta_client import Unavailable
from testing.daemon import Daemon
from testing.nodes import call_members
from testing.nodes import make_joining_node
from testing.nodes import make_nodes
from testing.nodes import running
from testing.nodes import wait_until
from tests.cluster.scrape import fetch
from tests.following.clusters import Site
from tests.following.clusters import wait_until_equal

pytestmark = pytest.mark.long
PAIRS = 600
SHORT_LOG = "--raft.log-kept-bytes=1", "--raft.snapshot-entries=20", "--raft.compaction-overhead=10"


def fill(client: Client, value_bytes: int) -> None:
    client.table("table").update({f"{number:04}": bytes(value_bytes) for number in range(PAIRS)})


@contextmanager
def writing(client: Client) -> Iterator[None]:
    """Have all parts of the table changed in this block."""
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


def pieces_sent(core: Daemon) -> float:
    """Return how many pieces of tables a node has sent."""
    line = 'grpc_server_msg_sent_total{grpc_method="Copy"'
    found = [one for one in fetch(core, "/metrics").text.splitlines() if one.startswith(line)]
    return float(found[0].split()[-1])


def test_a_copy_goes_on_after_a_kill_and_is_not_read_before_its_end(site: Site) -> None:
    core = site.node("core")
    slowly = "--replication.max-snapshot-recv-bytes-per-second=4MiB"
    follower = site.node("follower", slowly, leaders=(core,))
    core.start()
    there, here = site.client(core), site.client(follower)
    fill(there, 64 << 10)
    with writing(there):
        follower.start()
        wait_until(lambda: pieces_sent(core) > 0, "the first piece")
        with pytest.raises(Unavailable, match="being copied from the leader's cluster"):
            here.table("table").get("0000")
        assert "yet to be copied from the leader: 1" in fetch(follower, "/readyz").text
        wait_until(lambda: data_bytes(follower) > 20 << 20, "half of the table")
        follower.kill_9()
        before = pieces_sent(core)
        follower.flags = site.following(core)
        follower.start()
        wait_until(lambda: fetch(follower, "/readyz").status == 200, "the end of the copy")
    wait_until_equal(there, here, "table")
    assert pieces_sent(core) - before < 32, "it has begun anew: the whole table has some 38"


def data_bytes(node: Daemon) -> int:
    (path,) = node.directory.glob("state-machine*/**/data.mdb")
    return path.stat().st_size


def test_a_follower_that_was_away_for_too_long_copies_anew(site: Site) -> None:
    core = site.node("core", *SHORT_LOG)
    follower = site.node("follower", leaders=(core,))
    site.start(core, follower)
    there, here = site.client(core), site.client(follower)
    revision = there.table("table").put("deleted meanwhile", "1").revision
    wait_until_equal(there, here, "table")
    follower.kill_9()
    there.table("table").delete("deleted meanwhile")

    def is_compacted() -> bool:
        for number in range(30):
            there.table("table").put(f"key {number}", "1")
        try:
            with there.table("table").watch(since=revision):
                return False
        except OutOfRange:
            return True

    wait_until(is_compacted, "a short log")
    follower.start()
    assert len(wait_until_equal(there, here, "table")) == 30
    follower.wait_for_line("table table is copied anew")
    with pytest.raises(OutOfRange), here.table("table").watch(since=revision):
        pass


def test_a_cluster_follows_whichever_of_its_nodes_leads(site: Site) -> None:
    (site.directory / "region").mkdir()
    core = site.node("core")
    flags = site.following(core)
    nodes = make_nodes(site.directory / "region", 3, *flags, "--raft.compare-interval=1s")
    core.start()
    there = site.client(core)
    fill(there, 100)
    new = make_joining_node(nodes, 4, *flags)

    def client_of(node: Daemon) -> Client:
        return Client(f"localhost:{node.port}", ca=node.certificate.certificate_path, timeout_s=30)

    with running(nodes):
        with client_of(nodes[0]) as here, writing(there):
            wait_until(lambda: fetch(nodes[0], "/readyz").status == 200, "the first copy")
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
    assert not [node for node in nodes if "is not the same" in node.stderr]
