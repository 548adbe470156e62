"""A follower cluster stops a table at an unknown command, and replicates a raised revision."""

from concurrent.futures import ThreadPoolExecutor
from itertools import islice
from threading import Event

import grpc
import pytest

from regatta.pb import following_pb2 as pb
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.replication_pb2 import MetadataRequest, MetadataResponse
from regatta.replication.go_regatta import OWN_FOLLOWER
from regatta_client import FailedPrecondition, NotFound, OutOfRange, Put
from testing.daemon import unary
from testing.waiting import wait_until
from tests.integration.replication.clusters import Site, content, wait_for_state, wait_until_equal

pytestmark = pytest.mark.long
CLUSTER, INCARNATION = bytes(range(12)) + bytes(4), b"i" * 16


def start_newer_leader(site: Site, unknown: Command) -> int:
    """Serve an empty table at revision 1, whose next entries are a put, *unknown* and a put."""
    commands = [Command(kv=KeyValue(key=b"before")), unknown, Command(kv=KeyValue(key=b"after"))]

    def follow(request, context):
        table = pb.FollowResponse.Table(name=b"table", revision=4)
        yield pb.FollowResponse(path=[CLUSTER], tables=[table], as_of_ms=0)
        for position in request.positions:
            for revision, command in list(enumerate(commands, 2))[position.revision - 1 :]:
                command.leader_index = revision
                entries = Command(sequence=[command]).SerializeToString()
                batch = {"previous": revision - 1, "revision": revision, "entries": entries}
                yield pb.FollowResponse(batches=[{"table": b"table", **batch}])
        ended = Event()
        if context.add_callback(ended.set):
            ended.wait()

    def copy(*_):
        yield pb.CopyResponse(position={"incarnation": INCARNATION, "revision": 1}, is_last=True)

    handlers = {
        name: grpc.unary_stream_rpc_method_handler(
            handler, request.FromString, lambda response: response.SerializeToString()
        )
        for name, handler, request in (
            ("Follow", follow, pb.FollowRequest),
            ("Copy", copy, pb.CopyRequest),
        )
    }
    server = grpc.server(ThreadPoolExecutor(4))
    server.add_generic_rpc_handlers(
        [grpc.method_handlers_generic_handler("regatta.following.v1.Leader", handlers)]
    )
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    site.stack.callback(server.stop, 0)
    return port


def test_follower_stops_a_table_at_an_unknown_command(site: Site) -> None:
    unknown = Command(type=Command.SEQUENCE, sequence=[Command(type=999)])
    port = start_newer_leader(site, unknown)
    node = site.node("follower", f"--replication.leader-address=http://127.0.0.1:{port}")
    site.start(node)
    here = site.client(node)
    wait_for_state(here, "table", "a command of type 999")
    node.wait_for_line("upgrade this cluster")
    wait_until(lambda: content(here, "table"), "the entry before the unknown one")
    assert list(here.table("table").keys()) == [b"before"]


def test_follower_cannot_fall_back_to_go_regatta_protocol(site: Site) -> None:
    site.start(core := site.node("core"))
    site.client(core).table("table").put("key", "1")
    with core.channel() as channel:
        get = unary(channel, "replication.v1.Metadata", "Get", MetadataResponse)
        assert [table.name for table in get(MetadataRequest()).tables] == ["table"]
        with pytest.raises(grpc.RpcError, match="too old to serve follower clusters"):
            get(MetadataRequest(), metadata=[(OWN_FOLLOWER, "1")])


def test_raised_revision_reaches_writes_watches_followers_and_a_new_table(site: Site) -> None:
    core = site.node("core")
    site.start(core, region := site.node("region", leaders=(core,)))
    there, here = site.client(core), site.client(region)
    table = there.table("table")
    old = table.put("old", "1").revision
    wait_until_equal(there, here, "table")
    with table.watch() as waiting, table.mirror() as mirror:
        assert there.tables.raise_revision("table", 5000) == 5000
        with pytest.raises(OutOfRange):
            next(waiting)
        with table.watch() as changes:
            assert table.put("a", "1").revision == 5001
            assert table.txn(then=[Put("b", "1")]).revision == 5002
            assert table.put("a", "2", previous=True).revision == 5003
            assert [change.revision for change in islice(changes, 3)] == [5001, 5002, 5003]
        wait_until(lambda: mirror.get("a") == b"2", "the mirror")
    assert there.tables.raise_revision("table", 10) == 5004
    with table.watch(since=5001) as changes:
        assert [change.key for change in islice(changes, 2)] == [b"b", b"a"]
    last = here.table("table").put("c", "1").revision
    revisions = [pair.mod_revision for pair in wait_until_equal(there, here, "table")]
    assert revisions == [5003, 5002, last, old]
    with pytest.raises(FailedPrecondition, match="follows a leader cluster"):
        here.tables.raise_revision("table", 9000)
    with pytest.raises(NotFound):
        there.tables.raise_revision("missing", 9000)

    core.kill_9()
    core.start()
    there = site.client(core)
    assert (last := there.table("table").put("d", "1").revision) > 5005
    there.tables.delete("table")
    assert there.table("table").put("a", "1").revision > last
