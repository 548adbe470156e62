"""Errors of earlier releases get the same reasons and outcomes, from their texts."""

import pytest

from testing.waiting import wait_until
from tests.integration.daemon.rejections import (
    ALL,
    FIRST,
    SINCE_0_6,
    SINCE_0_7,
    check_rejections,
    failure_of,
    fill,
)
from tests.integration.replication.clusters import Site, problem_of, wait_until_followed
from tests.integration.upgrade.nodes import start_node
from tests.integration.upgrade.releases import (
    FORMAT_4,
    FORMAT_6,
    NEW,
    V0_6,
    V0_8,
    Feature,
    for_releases,
)

pytestmark = pytest.mark.long

KNOWN = {
    FORMAT_4: FIRST,
    V0_6: FIRST | SINCE_0_6,
    FORMAT_6: FIRST | SINCE_0_6 | SINCE_0_7,
    V0_8: ALL,
}


@pytest.mark.parametrize("version", KNOWN)
def test_rejections_by_old_node(site: Site, version: str) -> None:
    db = site.client(start_node(site, "node", version))
    fill(db)
    check_rejections(db, KNOWN[version])


@for_releases(having=Feature.FOLLOWERS)
def test_rejections_through_old_follower(site: Site, release: str) -> None:
    hub = start_node(site, "hub", NEW)
    fill(site.client(hub))
    region = start_node(site, "region", release, *site.following(hub))
    old = site.client(region)
    db = site.client(start_node(site, "edge", NEW, *site.following(region)))
    wait_until_followed(db, "t")
    check_rejections(db, KNOWN[release])
    assert failure_of(old.tables.create, "new") == ("NOT_LEADER_CLUSTER", "NOT_APPLIED")
    assert failure_of(old.promote) == ("LEADER_CLUSTER_RESPONDS", "NOT_APPLIED")
    old.hold()
    assert failure_of(db.table("t").put, "k", "") == ("TABLE_NOT_FOLLOWED", "NOT_APPLIED")
    old.release()
    hub.kill_9()
    wait_until(lambda: problem_of(old), "the loss of the leader")
    assert failure_of(old.table("t").put, "k", "") == ("LEADER_CLUSTER_UNREACHABLE", "NOT_APPLIED")


@for_releases(having=Feature.SWITCHOVERS)
def test_switchover_rejected_by_old_leader(site: Site, release: str) -> None:
    hub = start_node(
        site, "hub", release, f"--replication.ca-filename={site.certificate.certificate_path}"
    )
    old = site.client(hub)
    for name in "t", "other":
        old.table(name).put("k", "")
    site.start(region := site.member("region", "--replication.tables=t", leaders=(hub,)))
    wait_until_followed(db := site.client(region), "t")
    assert failure_of(old.switchover) == ("NOT_A_FOLLOWER", "NOT_APPLIED")
    assert failure_of(db.switchover)[0] == "SUCCESSOR_NOT_READY"
