"""Replacements and quotas wait for all nodes, and older follower clusters follow them."""

import pytest

from regatta_client import FailedPrecondition, Unavailable, Unimplemented
from testing.waiting import wait_until
from tests.integration.replication.clusters import Site
from tests.integration.upgrade.nodes import (
    equal_records,
    has_copied_again,
    records,
    start_cluster,
    start_node,
    upgrade,
)
from tests.integration.upgrade.releases import NEW, Feature, for_releases
from tests.integration.upgrade.writes import TABLE, Workload

pytestmark = pytest.mark.long


@for_releases(lacking=Feature.REPLACEMENTS)
def test_mixed_cluster_rejects_new_calls_until_it_is_upgraded(site: Site, release: str) -> None:
    nodes = start_cluster(site, [NEW, NEW, release])
    Workload(nodes).wait_until_ready(nodes[0])
    for node, error in (nodes[0], FailedPrecondition), (nodes[2], Unimplemented):
        client = site.client(node)
        with pytest.raises(error, match=r"(?i)upgrade all nodes"):
            client.table(TABLE).replace({"key": "1"}, force=True)
        with pytest.raises(error, match=r"(?i)upgrade all nodes"):
            client.tables.set_quota(TABLE.decode(), max_keys=1)
    upgrade(nodes[2])
    table = site.client(nodes[0]).table(TABLE)

    def is_replaced() -> bool:
        try:
            return table.replace({"key": "1"}, force=True) is not None
        except (FailedPrecondition, Unavailable):
            return False

    wait_until(is_replaced, "a replacement")
    assert list(equal_records(nodes, TABLE)) == [b"key"]


@for_releases(having=Feature.FOLLOWERS)
def test_older_follower_follows_replacements(site: Site, release: str) -> None:
    leader = start_node(site, "leader", NEW)
    client = site.client(leader)
    table = client.table(TABLE)
    table.put_many({"kept": "1", "deleted": "1"})
    follower = start_node(site, "follower", release, *site.following(leader))

    def wait_for_follower() -> None:
        wait_until(lambda: records(follower, TABLE) == records(leader, TABLE), "the follower")

    wait_for_follower()
    client.tables.set_quota(TABLE.decode(), max_keys=100_000)
    assert not table.replace({"kept": "1", "created": "1"}).is_swapped
    wait_for_follower()
    assert not has_copied_again(follower)
    assert table.replace({f"{number}": "" for number in range(50_001)}, force=True).is_swapped
    wait_for_follower()


@for_releases(having=Feature.FOLLOWERS, lacking=Feature.REPLACEMENTS)
def test_older_leader_is_named(site: Site, release: str) -> None:
    leader = start_node(site, "leader", release)
    follower = start_node(site, "follower", NEW, *site.following(leader))
    with pytest.raises(FailedPrecondition, match="upgrade the leader cluster"):
        site.client(follower).table(TABLE).replace({"key": "1"})
