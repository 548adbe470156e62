"""A Go Regatta follower cluster receives the same keys and values."""

import random
from itertools import islice

import grpc
import pytest

from regatta.pb import replication_pb2 as pb
from testing.waiting import wait_until
from tests.integration.auth import files
from tests.integration.replication.clusters import Site, wait_until_equal, write_anything
from tests.integration.replication.go_regatta import GoRegattaFollower

pytestmark = pytest.mark.long


def code_of(call) -> grpc.StatusCode:
    with pytest.raises(grpc.RpcError) as caught:
        call()
    return caught.value.code()


def test_every_write_arrives_as_puts_and_deletes_even_via_follower_cluster(site: Site) -> None:
    core = site.node("core")
    site.start(core, region := site.node("region", leaders=(core,)))
    there, here, draw = site.client(core), site.client(region), random.Random(1)
    table = there.table("table")
    table.put("ends", "soon", ttl_s=1)
    followers = [GoRegattaFollower(node, site.stack) for node in (core, region)]
    for count in 1, 5, 600:
        for _ in range(count):
            write_anything(table, draw)
        wait_until(lambda count=count: count < 600 or "ends" not in table, "the key to expire")
        expected = {pair.key: pair.value for pair in wait_until_equal(there, here, "table")}
        assert all(
            follower.follow().items() - expected.items() <= {(b"ends", b"soon")}
            for follower in followers
        )
    assert [other.pairs for other in followers] == [expected] * 2
    assert [follower.snapshot_count for follower in followers] == [0, 1]


def test_snapshot_loses_no_key_and_concurrent_changes_follow(site: Site) -> None:
    site.start(core := site.node("core"))
    table, follower = site.client(core).table("table"), GoRegattaFollower(core, site.stack)
    draw = random.Random(1)
    table.update({f"{number:05}": draw.randbytes(4000) for number in range(6000)})
    chunks = follower.snapshot()
    first = list(islice(chunks, 2))
    table.delete_range(start="00000", end="00010")
    table.update({"00020": "new", "05999": "new", "last": "new"})
    follower.load([*first, *chunks])
    assert b"00000" in follower.pairs
    assert follower.follow() == dict(table.items())


def test_replaced_table_is_copied_again(site: Site) -> None:
    site.start(core := site.node("core"))
    there, follower = site.client(core), GoRegattaFollower(core, site.stack)
    there.table("table").put("first", "1")
    (backup := site.directory / "backup").mkdir()
    there.backup(backup)
    follower.follow()
    there.tables.delete("table")
    assert code_of(follower.follow) == grpc.StatusCode.NOT_FOUND
    follower.index += 1  # it may have received the entry that closed the table
    there.table("table").put("second", "2")
    assert follower.follow() == {b"second": b"2"}
    there.restore(backup)
    assert follower.follow() == {b"first": b"1"}
    follower.index += 1
    with pytest.raises(LookupError, match="behind"):
        follower.follow()
    unset = pb.ReplicateRequest(table=b"table")
    call = follower.call("Log/Replicate", unset, pb.ReplicateResponse)
    assert code_of(lambda: next(call)) == grpc.StatusCode.INVALID_ARGUMENT


def test_table_list_has_only_readable_tables_and_is_never_empty(site: Site) -> None:
    subjects = {
        "region": files.subject([{"rights": "read", "table": "open"}], "region"),
        "operator": files.subject(files.GRANTS["operator"], "operator"),
    }
    permissions = files.write(site.directory / "rights.yaml", subjects)
    site.start(core := site.node("core", f"--api.access-filename={permissions}"))
    there = site.client(core, token="operator")
    follower = GoRegattaFollower(core, site.stack, "region")
    there.table("table").put("key", "1")
    assert code_of(follower.tables) == grpc.StatusCode.UNAVAILABLE
    there.table("open").put("key", "1")
    assert follower.tables() == ["open"]
    assert code_of(follower.follow) == grpc.StatusCode.PERMISSION_DENIED
    assert code_of(lambda: next(follower.snapshot())) == grpc.StatusCode.PERMISSION_DENIED
