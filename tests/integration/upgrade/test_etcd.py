"""Checks that etcd's API waits for all members, and that older clusters get no versions to drop."""

import grpc
import pytest

from testing.daemon import Daemon
from testing.etcd import Client, add_etcd_port, etcd_client
from testing.waiting import wait_until
from tests.integration.etcd.calls import fill, get, once_available, refusal, state_of
from tests.integration.replication.clusters import Site
from tests.integration.upgrade.nodes import (
    equal_records,
    records,
    start_cluster,
    start_node,
    table_at,
    upgrade,
)
from tests.integration.upgrade.releases import NEW, Feature, for_releases

pytestmark = pytest.mark.long
TABLE = b"etcd"


def upgraded(site: Site, node: Daemon) -> Client:
    """Restart a node with the new version and an etcd port, and return a client for that port."""
    upgrade(add_etcd_port(node))
    return site.stack.enter_context(etcd_client(node))


def put(node: Daemon, key: bytes, name: bytes = TABLE) -> None:
    with table_at(node, name) as table:
        once_available(table.put, key, b"value")


@for_releases(lacking=Feature.ETCD_API)
def test_table_is_served_once_all_members_are_upgraded(site: Site, release: str) -> None:
    nodes = start_cluster(site, [release] * 3)
    for key in (b"once", b"twice", b"twice"):
        put(nodes[0], key)
    clients = [upgraded(site, node) for node in nodes[:2]]
    wait_until(
        lambda: refusal(clients[0].put, key=b"early")[0] == "FAILED_PRECONDITION", "the refusal"
    )
    assert "upgrade all nodes" in refusal(clients[0].range, key=b"once")[1]
    put(nodes[0], b"mixed")
    assert equal_records(nodes, TABLE).keys() == {b"once", b"twice", b"mixed"}

    clients.append(upgraded(site, nodes[2]))
    for client in clients:
        wait_until(lambda client=client: is_serving(client), "etcd's API")
    assert [get(clients[2], key).version for key in (b"once", b"twice")] == [1, 2]
    fill(clients[0])
    assert state_of(clients[0]) == state_of(clients[1]) == state_of(clients[2])


def is_serving(client: Client) -> bool:
    try:
        return bool(client.status().leader)
    except grpc.RpcError:
        return False


@for_releases(having=Feature.FOLLOWERS, lacking=Feature.ETCD_API)
def test_old_follower_follows_a_served_table_only_after_its_upgrade(
    site: Site, release: str
) -> None:
    leader = start_node(site, "leader", NEW)
    put(leader, b"before")
    follower = start_node(site, "follower", release, *site.following(leader))
    wait_until(lambda: records(follower, TABLE), "the copy")
    there = upgraded(site, leader)
    once_available(there.range, key=b"before")
    fill(there)
    put(leader, b"key", b"other")
    wait_until(lambda: records(follower, b"other"), "the other table")
    wait_until(lambda: "upgrade all its nodes" in follower.stderr, "the reason in the log")
    assert records(follower, TABLE).keys() == {b"before"}

    here = upgraded(site, follower)
    assert once_available(state_of, here) == state_of(there)


@for_releases(having=Feature.FOLLOWERS, lacking=Feature.ETCD_API)
def test_follower_of_old_leader_asks_for_its_upgrade(site: Site, release: str) -> None:
    leader = start_node(site, "leader", release)
    put(leader, b"key")
    here = upgraded(site, start_node(site, "follower", NEW, *site.following(leader)))
    wait_until(lambda: "upgrade it" in refusal(here.range, key=b"key")[1], "the refusal")
    upgrade(leader)
    wait_until(lambda: is_serving(here), "etcd's API")
    assert once_available(get, here, b"key").value == b"value"
