"""A follower cluster receives only the tables that it selects."""

import grpc
import pytest

from regatta.pb.following_pb2 import FollowRequest, FollowResponse
from regatta_client import FailedPrecondition, NotFound
from testing.waiting import wait_until
from tests.integration.replication.clusters import wait_for_state, wait_until_followed

pytestmark = pytest.mark.long


def test_follower_stores_only_selected_tables_and_forwards_other_writes(site):
    hub = site.member("hub")
    edge = site.member("edge", "--replication.tables=prices,eu-*", leaders=(hub,))
    site.start(hub, edge, last := site.member("last", leaders=(edge,)))
    there, here, below = map(site.client, (hub, edge, last))
    for name in "orders", "prices", "prices-old", "eu-stock", "us-stock":
        there.table(name).put("key", "1")
    for client in here, below:
        wait_until_followed(client, "prices", "eu-stock")
        client.table("orders").put("key", "2")
        client.table("eu-new").put("key", "1")
        assert [table.name for table in client.tables.list()] == ["eu-new", "eu-stock", "prices"]
        with pytest.raises(NotFound):
            client.table("orders").get("key")
    assert there.table("orders")["key"] == b"2"
    wait_until(
        lambda: (
            [follower.is_partial for follower in there.replication().followers] == [True, False]
        ),
        "reports",
    )

    edge.flags = tuple(flag.replace("=prices,", "=orders,") for flag in edge.flags)
    edge.restart()
    wait_until_followed(below, "orders")
    wait_for_state(here, "prices", "--replication.tables does not select it")
    hub.kill_9()
    with pytest.raises(FailedPrecondition, match="selects its tables"):
        here.promote()


def test_leader_sends_nothing_about_other_tables(site):
    site.start(hub := site.member("hub"))
    there = site.client(hub)
    with hub.channel() as channel:
        follow = channel.unary_stream(
            "/regatta.following.v1.Leader/Follow",
            request_serializer=FollowRequest.SerializeToString,
            response_deserializer=FollowResponse.FromString,
        )
        there.table("other").put("key", "1")
        responses, names = follow(FollowRequest(cluster=b"c" * 16, tables=[b"p*s"])), []
        names += [table.name for table in next(responses).tables]
        for name in "other", "price", "prices":
            there.table(name).put("key", "2")
        while not names:
            names += [other.name for other in next(responses).tables]
        assert names == [b"prices"]
        with pytest.raises(grpc.RpcError, match="tables: at most 256"):
            next(follow(FollowRequest(tables=[b"a"] * 257)))
