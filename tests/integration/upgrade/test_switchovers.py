"""Checks switchovers, rewinds, delays and table selection with clusters of an earlier release."""

import subprocess

import pytest

from regatta_client import FailedPrecondition
from testing.waiting import wait_until
from tests.integration.replication.clusters import (
    Site,
    problem_of,
    wait_for_state,
    wait_until_followed,
)
from tests.integration.upgrade.following import Pair, caught_up, changes_since, promote, put
from tests.integration.upgrade.nodes import start_node, upgrade
from tests.integration.upgrade.releases import NEW, Feature, for_releases, has

pytestmark = pytest.mark.long


@for_releases(having=Feature.FOLLOWERS)
def test_upgraded_clusters_switch_over_above_an_old_follower(site: Site, release: str) -> None:
    pair = Pair(site, release)
    hub, region = pair.leader, pair.follower
    edge = start_node(site, "edge", release, *site.following(hub))
    caught_up(hub, [edge])
    region.flags += site.membership(region)
    upgrade(region)
    wait_until_followed(site.client(region), "table")
    if not has(release, Feature.SWITCHOVERS):
        with pytest.raises(FailedPrecondition, match=r"nothing was changed: .* upgrade it"):
            site.client(region).switchover()
    written = [(b"mixed", put(site, hub, "mixed"))]

    hub.flags += site.membership(hub)
    upgrade(hub)
    for turn, successor in enumerate([region, hub] * 2):
        wait_until_followed(site.client(successor), "table")
        assert site.client(successor).switchover().table_count == 1
        written.append((b"%d" % turn, put(site, edge, str(turn))))
        caught_up(successor, [hub, region, edge])
    assert written == sorted(written, key=lambda one: one[1])
    for node in hub, region, edge:
        assert changes_since(site, node, pair.revision, len(written)) == written
    assert [node.stderr.count("copied table") for node in (hub, region, edge)] == [0, 1, 1]


@for_releases(having=Feature.FOLLOWERS)
def test_leader_that_stepped_down_in_an_old_release_is_rewound(site: Site, release: str) -> None:
    pair = Pair(site, release)
    former, promoted = pair.leader, pair.follower
    site.client(promoted).hold()
    put(site, former, "only here")
    former.kill_9()
    promote(site, promoted)
    put(site, promoted, "new")
    former.flags += site.following(promoted)
    former.start()
    wait_for_state(site.client(former), "table", "which has it up to revision")
    for node in promoted, former:
        upgrade(node)
    wait_until(lambda: not problem_of(site.client(former)), "the connection to the new leader")
    saved = site.directory / "lost.jsonl"
    subprocess.run(former.asking("replication", "rewind", "--yes", f"--save={saved}"), check=True)
    assert '"only here"' in saved.read_text()
    assert b"only here" not in caught_up(promoted, [former])


@for_releases(having=Feature.FOLLOWERS, lacking=Feature.DELAYS)
def test_old_leader_serves_a_selection_but_no_delay(site: Site, release: str) -> None:
    hub = start_node(site, "hub", release)
    for name in b"other", b"table":
        put(site, hub, "key", name)
    edge = start_node(site, "edge", NEW, *site.following(hub), "--replication.tables=t*")
    late = start_node(site, "late", NEW, *site.following(hub), "--replication.delay=1h")
    caught_up(hub, [edge])
    assert [table.name for table in site.client(edge).tables.list()] == ["table"]
    wait_until(lambda: "cannot apply" in problem_of(site.client(late)), "the rejection")
    assert site.client(late).tables.list() == []
