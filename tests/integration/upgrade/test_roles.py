"""Checks that roles and local tables survive an upgrade, and that stuck clusters recover."""

import pytest

from regatta_client import FailedPrecondition
from testing.waiting import wait_until
from tests.integration.replication.clusters import (
    problem_of,
    replicated_names,
    wait_for_problem,
    wait_for_state,
    wait_until_equal,
    wait_until_followed,
)
from tests.integration.replication.interruptions import SlowLinks
from tests.integration.upgrade.nodes import start_cluster, upgrade
from tests.integration.upgrade.releases import NEW, Feature, for_releases, install

pytestmark = [pytest.mark.long, for_releases(having=Feature.SWITCHOVERS)]


@pytest.mark.parametrize("upgrades_both", [False, True])
def test_stuck_switch_back_completes_after_the_upgrade(site, release, upgrades_both):
    links = SlowLinks(site)
    install(release, hub := links.hub, eu := links.eu)
    site.start(hub, eu)
    there, here = site.client(hub), site.client(eu)
    there.table("table").put("first", "1")
    here.switchover()
    there.table("table").put("second", "1")
    links.kill_during_switchover(former=eu, successor=hub)
    hub.start()
    wait_for_problem(there, "it has not heard from the cluster")
    for node in (eu, hub) if upgrades_both else (hub,):
        upgrade(node)
    wait_until_followed(here, "table")
    here.table("table").put("third", "1")
    for client in here, there:
        assert client.switchover().table_count == 1
    assert len(wait_until_equal(there, here, "table")) == 3


@pytest.mark.parametrize("switchovers", [0, 1, 2])
def test_local_tables_stay_local(site, release, switchovers):
    flags = "--replication.local-tables=listed,unused", "--tables.names=named"
    hub = site.member("hub")
    install(release, hub, eu := site.member("eu", *flags, leaders=(hub,)))
    site.start(hub, eu)
    there, here = site.client(hub), site.client(eu)
    there.table("table").put("key", "1")
    wait_until_followed(here, "table")
    for client in (here, there)[:switchovers]:
        client.switchover()
    here.table("listed").put("key", "1")
    eu.flags = eu.flags[: -len(flags)]
    upgrade(eu)
    assert here.replication().local_tables == ("listed", "named")
    here.switchover()
    here.table("unused").put("key", "1")
    assert replicated_names(here, there) == ["table", "unused"]


def test_promoted_cluster_stops_sending_its_local_table(site, release):
    hub = site.member("hub")
    eu = site.member("eu", "--replication.local-tables=own", leaders=(hub,))
    install(release, hub, eu)
    site.start(hub, eu)
    site.client(hub).table("table").put("key", "1")
    wait_until_followed(here := site.client(eu), "table")
    here.table("own").put("key", "1")
    here.promote(force=True)
    upgrade(eu)
    site.start(edge := site.member("edge", leaders=(eu,)))
    assert replicated_names(here, site.client(edge)) == ["table"]


def test_mixed_cluster_switches_over_at_every_stage(site, release):
    site.start(hub := site.member("hub"))
    (there := site.client(hub)).table("table").put("key", "0")
    flags = *site.following(hub), "--tables.names=own"
    nodes = start_cluster(site, [NEW, release, release], *flags)
    addresses = [f"https://localhost:{node.port}" for node in nodes]
    clients = list(map(site.client, nodes))
    wait_until_followed(clients[0], "table")
    hub.kill_9()
    wait_until(lambda: problem_of(clients[0]), "the loss of the leader")
    with pytest.raises(FailedPrecondition, match="table own is local"):
        clients[0].promote()
    hub.start()
    for upgraded in nodes:
        upgrade(upgraded)
        for client in clients[0], clients[2]:
            wait_until_followed(client, "table")
            assert client.switchover(*addresses).table_count == 1
            there.table("table").increment("key")
            assert there.switchover().table_count == 1
            client.table("own").increment("key")
    assert wait_until_equal(there, clients[1], "table")[0].value == b"6"
    assert [table.name for table in there.tables.list()] == ["table"]


def test_old_leader_with_older_nodes_is_not_promoted_below_its_successor(site, release):
    nodes = start_cluster(site, [NEW, NEW, release])
    site.start(eu := site.member("eu", leaders=nodes))
    (there := site.client(nodes[0])).table("table").put("shared", "1")
    wait_until_equal(there, here := site.client(eu), "table")
    eu.kill_9()
    there.table("table").put("own", "1")
    for node in nodes:
        node.kill_9()
    eu.start()
    here.promote(force=True)
    lost = here.table("table").put("lost", "1").revision
    site.start(*nodes)
    wait_for_state(there, "table", "until another cluster was promoted")
    eu.kill_9()
    for node in nodes[:2]:  # or it would have heard from its leader too recently
        node.restart()
    with pytest.raises(FailedPrecondition, match="would continue below"):
        there.promote()
    upgrade(nodes[2])
    there.promote()
    assert there.table("table").put("new", "1").revision > lost
