"""A subject learns no keys that it may not read, and changes nothing that it may not write."""

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from typing import NamedTuple

import grpc
import pytest

from regatta.base import limits
from regatta.base.errors import ResourceExhausted
from regatta.pb import regatta_pb2 as pb
from regatta.pb.following_pb2 import FollowRequest, FollowResponse
from regatta.replication.offers import Offers
from regatta.tables.history.epochs import next_id
from regatta_client import DeleteRange, Table
from testing.daemon import Certificate, Daemon, unary
from testing.waiting import wait_until
from tests.integration.auth import files
from tests.integration.daemon.raw_http2 import H2
from tests.integration.replication.clusters import Site, content

GRANTS = files.GRANTS | {
    "mixed": [*files.GRANTS["writer"], *files.GRANTS["reader"]],
    "one-table": [{"rights": "read", "table": "orders"}],
    "all-tables": [{"rights": "read"}],
}
KEYS = "eu/1", "eu/2", "us/1", "us/2"


class Pair(NamedTuple):
    """A leader cluster and its follower cluster, of one node each, with the same ACL."""

    site: Site
    leader: Daemon
    follower: Daemon


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Pair]:
    with ExitStack() as stack:
        site = Site(tmp_path_factory.mktemp("nodes"), certificate, stack)
        subjects = {name: files.subject(grants, name) for name, grants in GRANTS.items()}
        acl = f"--api.access-filename={files.write(site.directory / 'access.yaml', subjects)}"
        leader = site.node("leader", acl)
        follower = site.node("follower", acl, "--replication.token=operator", leaders=(leader,))
        site.start(leader, follower)
        site.client(leader, token="operator").table("orders").put("first", "1")
        here = site.client(follower, token="operator")
        wait_until(lambda: content(here, "orders"), "the table at the follower")
        yield Pair(site, leader, follower)


@pytest.fixture(params=["leader", "follower"])
def node(request: pytest.FixtureRequest, pair: Pair) -> Daemon:
    """The node that receives the requests; the table has all KEYS."""
    called = getattr(pair, request.param)
    for key in KEYS:
        orders(pair, called, "operator").put(key, "1", ttl_s=1000)
    return called


def orders(pair: Pair, node: Daemon, token: str) -> Table:
    return pair.site.client(node, token=token).table("orders")


def test_range_touch_reports_count_only_if_range_is_readable(pair: Pair, node: Daemon) -> None:
    mixed, operator = (orders(pair, node, token) for token in ("mixed", "operator"))
    before = {one.key: one.deadline_ms for one in operator.scan(prefix="us/")}
    assert mixed.touch_range(prefix="eu/", ttl_s=5000) == 2
    assert mixed.touch_range(prefix="us/", ttl_s=5000) == 0
    assert mixed.touch_range(ttl_s=0.001) == 0
    renewed = [one.key for one in operator.scan(prefix="us/") if one.deadline_ms > before[one.key]]
    assert renewed == [b"us/1", b"us/2"]


def test_write_only_subject_can_renew_and_delete_single_keys(pair: Pair, node: Daemon) -> None:
    writer = orders(pair, node, "writer")
    created = next(orders(pair, node, "operator").scan(prefix="us/1")).create_revision
    assert writer.touch("us/1", 5000)
    assert writer.renew("us/1", 5000, created)
    assert writer.delete_many(["us/2", "us/3"]) == 1
    assert writer.delete("us/1")
    assert not writer.touch("us/1", 5000)


def test_range_delete_reports_count_only_if_range_is_readable(pair: Pair, node: Daemon) -> None:
    mixed, operator = (orders(pair, node, token) for token in ("mixed", "operator"))
    assert mixed.delete_range(prefix="us/") == 0
    assert operator.count(prefix="us/") == 0
    assert mixed.delete_range(prefix="eu/1") == 1
    assert mixed.delete_range(everything=True) == 0
    assert operator.count() == 0


def test_transaction_counts_only_readable_ranges(pair: Pair, node: Daemon) -> None:
    done = orders(pair, node, "mixed").txn(
        then=[DeleteRange(prefix="us/"), DeleteRange(prefix="eu/")]
    )
    assert [result.pair_count for result in done.results] == [0, 2]
    assert orders(pair, node, "operator").count(prefix="us/") == 0


@pytest.mark.parametrize(("route", "field"), [("touch", "touched"), ("deleterange", "deleted")])
@pytest.mark.quick_cases(1)
def test_rest_counts_only_readable_ranges(node: Daemon, route: str, field: str) -> None:
    for region, expected in ("us", 0), ("eu", 2):
        fields = {"table_text": "orders", "key_text": f"{region}/", "range_end_text": f"{region}0"}
        body = json.dumps(
            fields | ({"ttl_ms": 1} if route == "touch" else {"count": True})
        ).encode()
        headers, response = H2(node).ask(f"/v1/kv/{route}", body, None, more=files.bearer("mixed"))
        assert (headers[":status"], int(json.loads(response).get(field, 0))) == ("200", expected)


@pytest.mark.parametrize("words", [("touch", "--ttl=1h"), ("del", "--yes")])
@pytest.mark.quick_cases(1)
def test_commands_succeed_without_printing_a_wrong_count(pair: Pair, words: tuple[str]) -> None:
    done = subprocess.run(
        pair.leader.asking(*words, "orders", "--prefix=us/"),
        env=os.environ | {"REGATTA_CLIENT_TOKEN": "writer"},
        capture_output=True,
        text=True,
        check=True,
    )
    assert done.stdout == ""
    assert "the key count is not shown" in done.stderr


def test_sizes_need_permission_on_the_whole_table(node: Daemon) -> None:
    with node.channel() as channel:
        status = unary(channel, "regatta.v1.Cluster", "Status", pb.StatusResponse)
        for token in "reader", "writer", "one-table":
            metadata = [("authorization", f"Bearer {token}")]
            table = status(pb.StatusRequest(), metadata=metadata).tables["orders"]
            assert bool(table.dbSize or table.logSize) == (token == "one-table")


def follow(node: Daemon, token: str, origin: bytes = b"") -> FollowResponse:
    with node.channel() as channel:
        call = channel.unary_stream("/regatta.following.v1.Leader/Follow")
        request = FollowRequest(origin=origin).SerializeToString()
        responses = call(request, metadata=[("authorization", f"Bearer {token}")])
        return FollowResponse.FromString(next(responses))


def test_announcing_promotion_needs_read_on_all_tables(pair: Pair) -> None:
    leader, operator = pair.leader, pair.site.client(pair.leader, token="operator")
    successor = next_id(follow(leader, "one-table").path[0])
    for token, code in {
        "reader": grpc.StatusCode.PERMISSION_DENIED,
        "writer": grpc.StatusCode.PERMISSION_DENIED,
        "one-table": grpc.StatusCode.FAILED_PRECONDITION,
        "all-tables": grpc.StatusCode.FAILED_PRECONDITION,
    }.items():
        with pytest.raises(grpc.RpcError) as caught:
            follow(leader, token, successor)
        assert caught.value.code() == code
        assert ("promoted" in operator.replication().problem) == (token == "all-tables")
    leader.wait_for_line("(reported by all-tables (")
    assert "ignoring the claim of one-table (" in leader.stderr


def test_subject_with_some_tables_leaves_one_copy_slot_free() -> None:
    offers = Offers(None, None, 0)
    with ExitStack() as stack:
        for _ in range(limits.follower_copies_max - 1):
            stack.enter_context(offers.copy_slot("edge", may_take_all=False))
        with pytest.raises(ResourceExhausted):
            stack.enter_context(offers.copy_slot("edge", may_take_all=False))
        stack.enter_context(offers.copy_slot("region", may_take_all=False))
        with pytest.raises(ResourceExhausted):
            stack.enter_context(offers.copy_slot("operator", may_take_all=True))
