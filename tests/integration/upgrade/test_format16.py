"""Logical quotas and undo points wait for all nodes, and then hold on each."""

import pytest

from regatta_client import FailedPrecondition
from testing.waiting import wait_until
from tests.integration.replication.clusters import Site, wait_until_followed
from tests.integration.upgrade.nodes import equal_records, start_cluster, start_node, upgrade
from tests.integration.upgrade.releases import NEW, Feature, for_releases
from tests.integration.upgrade.writes import Workload

pytestmark = pytest.mark.long


@for_releases(having=Feature.REPLACEMENTS)
def test_quota_switches_once_all_nodes_are_upgraded(site: Site, release: str) -> None:
    nodes = start_cluster(site, [NEW, NEW, release])
    Workload(nodes).wait_until_ready(nodes[0])
    db = site.client(nodes[0])
    db.tables.create("limited")
    db.tables.raise_revision("limited", 2**30)
    db.tables.set_quota("limited", max_bytes=100)
    db.table("limited").put("key", "")

    def sizes() -> set[int]:
        return {site.client(node).tables.quotas()[0].used_bytes for node in nodes}

    assert equal_records(nodes, b"limited")
    assert sizes() == {27}
    with pytest.raises(FailedPrecondition, match="not all nodes are upgraded"):
        db.table("limited").protect()
    upgrade(nodes[2], "kill")
    wait_until(lambda: sizes() == {19}, "the switch")


def test_point_from_a_follower_cluster_holds_on_all_nodes_of_its_leader(site: Site) -> None:
    nodes = start_cluster(site, [NEW] * 3, "--history.retention=1s")
    Workload(nodes).wait_until_ready(nodes[0])
    revision = site.client(nodes[0]).table("kept").put("key", "old").revision
    db = site.client(start_node(site, "follower", NEW, *site.following(nodes[0])))
    wait_until_followed(db, "kept")
    db.table("kept").protect()
    db.table("kept").delete_range(everything=True)
    later = db.table("witness").put("key", "1").revision
    upgrade(nodes[2], "kill")
    for one in map(site.client, nodes):
        status = one.table("witness").history_status
        wait_until(lambda status=status: status().oldest_revision >= later, "the trimmer")
        assert one.table("kept").get("key", at=revision).value == b"old"
