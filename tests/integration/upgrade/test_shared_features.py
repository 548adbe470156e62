"""Checks that a feature which a release shares with this version works where the two meet."""

import pytest

from regatta_client import Client, Compacted, ResourceExhausted, Unavailable
from testing.daemon import Daemon
from testing.etcd import add_etcd_port, etcd_client
from testing.nodes import set_members
from testing.waiting import wait_until
from tests.integration.etcd import calls as etcd
from tests.integration.replication.clusters import Site, wait_until_followed
from tests.integration.upgrade.following import caught_up, changes_since, put
from tests.integration.upgrade.nodes import (
    equal_records,
    has_copied_again,
    stages,
    start_cluster,
    start_node,
)
from tests.integration.upgrade.releases import NEW, Feature, for_releases, install
from tests.integration.upgrade.writes import TABLE, Workload

pytestmark = pytest.mark.long


def values(nodes: list[Daemon]) -> dict[bytes, bytes]:
    """Assert that all replicas are equal, and return their values."""
    return {key: record.value for key, record in equal_records(nodes, TABLE).items()}


# Clusters whose nodes run different versions.


@for_releases(having=Feature.HISTORY)
def test_history_and_rollbacks_at_every_node(site: Site, release: str) -> None:
    nodes = start_cluster(site, [release] * 3)
    workload = Workload(nodes)
    first = put(site, nodes[0], "key")
    revisions = [first]
    for _ in stages(nodes, TABLE):
        for node in nodes:
            workload.wait_until_ready(node)
            table = site.client(node).table(TABLE)
            revisions.append(table.put("key", "2").revision)
            revisions.append(table.rollback(first, key="key").written_revision)
        assert values(nodes)[b"key"] == b"1"
        for node in nodes:
            table = site.client(node).table(TABLE)
            assert [change.revision for change in table.history("key")] == revisions[::-1]
            assert table.get("key", at=revisions[-2]).value == b"2"


@for_releases(having=Feature.REPLACEMENTS)
def test_replacements_and_quotas_at_every_node(site: Site, release: str) -> None:
    nodes = start_cluster(site, [release] * 3)
    workload = Workload(nodes)
    for stage, _ in enumerate(stages(nodes, TABLE)):
        for node in nodes:
            workload.wait_until_ready(node)
            client, key = site.client(node), b"%d at %d" % (stage, node.port)
            client.table(TABLE).replace({key: "1"}, force=True)
            client.tables.set_quota(TABLE.decode(), max_keys=1)
            for other in nodes:
                with pytest.raises(ResourceExhausted, match="quota of 1 key"):
                    site.client(other).table(TABLE).put("excess", "1")
            assert values(nodes) == {key: b"1"}
            client.tables.set_quota(TABLE.decode(), max_keys=0)


@for_releases(having=Feature.ETCD_API)
def test_etcd_api_at_every_node(site: Site, release: str) -> None:
    nodes = [add_etcd_port(site.node(f"node-{number}")) for number in (1, 2, 3)]
    set_members(nodes, lambda _, called: nodes[called - 1].raft_port)
    install(release, *nodes)
    site.start(*nodes)
    with etcd_client(nodes[0]) as client:
        etcd.once_available(client.range, key=b"a")
        etcd.fill(client)
        lease = etcd.grant(client, b"leased")
        before = etcd.state_of(client)
    version = 0
    for _ in stages(nodes, b"etcd"):
        clients = [site.stack.enter_context(etcd_client(node)) for node in nodes]
        for client in clients:
            # The lease is from the previous node, or the previous stage.
            assert etcd.once_available(etcd.get, client, b"leased").lease == lease
            with client.lease_keep_alive() as stream:
                assert stream.renew(lease).TTL == etcd.LONG_TTL_S
            client.lease_revoke(ID=lease)
            assert etcd.get(client, b"leased") is None
            lease = etcd.grant(client, b"leased")
            client.put(key=b"versioned")
            version += 1
            assert etcd.get(client, b"versioned").version == version
        first, second, third = map(etcd.state_of, clients)
        assert first == second == third
        kept = [pair for pair in first.pairs if pair.key not in (b"leased", b"versioned")]
        assert kept == [pair for pair in before.pairs if pair.key != b"leased"]


# A leader cluster and a follower cluster of different versions.


@pytest.fixture(params=["old leader", "new leader"])
def versions(request: pytest.FixtureRequest, release: str) -> tuple[str, str]:
    """Return the versions of a leader and of its follower, in both orders."""
    return (release, NEW) if request.param == "old leader" else (NEW, release)


def start_pair(site: Site, versions: tuple[str, str]) -> tuple[Daemon, Daemon]:
    """Start a leader and its follower, which serve etcd's API and can switch over."""
    leader = site.member("leader")
    follower = site.member("follower", leaders=(leader,))
    for node, version in zip((leader, follower), versions, strict=True):
        install(version, add_etcd_port(node))
        node.start()
    put(site, leader, "key")
    caught_up(leader, [follower])
    return leader, follower


@for_releases(having=Feature.SWITCHOVERS | Feature.ETCD_API)
def test_switchovers_between_versions(site: Site, versions: tuple[str, str]) -> None:
    leader, follower = start_pair(site, versions)
    start, written = put(site, leader, "start"), []
    for turn, successor in enumerate([follower, leader] * 2):
        wait_until_followed(site.client(successor), "table", "etcd")
        former = "leader" if successor is follower else "follower"
        assert site.client(successor).switchover().former_leader == former
        for node in leader, follower:
            key = f"{turn} at {node.directory.name}"
            written.append((key.encode(), put(site, node, key)))
        caught_up(successor, [leader, follower])
    assert written == sorted(written, key=lambda one: one[1])
    for node in leader, follower:
        assert changes_since(site, node, start, len(written)) == written
        assert not has_copied_again(node)


@for_releases(having=Feature.ETCD_API)
def test_follower_serves_etcd_api(site: Site, versions: tuple[str, str]) -> None:
    there, here = (site.stack.enter_context(etcd_client(one)) for one in start_pair(site, versions))
    etcd.once_available(here.range, key=b"a")
    lease = etcd.fill(here)
    assert etcd.state_of(here) == etcd.state_of(there)
    assert etcd.state_of(there).leases[lease].keys == [b"a", b"b"]
    with etcd.watching(here, **etcd.EVERYTHING) as stream:
        there.lease_revoke(ID=lease)
        assert etcd.changes(etcd.next_events(stream, 2)) == [(b"a", None), (b"b", None)]


@for_releases(having=Feature.HISTORY | Feature.REPLACEMENTS | Feature.ETCD_API)
def test_follower_forwards_rollbacks_and_replacements(
    site: Site, versions: tuple[str, str]
) -> None:
    leader, follower = start_pair(site, versions)
    there, here = (site.client(node).table(TABLE) for node in (leader, follower))
    dropped, kept = (here.put("key", value).revision for value in "23")
    here.replace({"other": "1"}, force=True)
    assert caught_up(leader, [follower]).keys() == {b"other"}
    there.compact(kept)
    here.rollback(kept)
    assert caught_up(leader, [follower]).keys() == {b"key"}
    assert here.get("key").value == here.get("key", at=kept).value == b"3"
    with pytest.raises(Compacted):
        here.get("key", at=dropped)
    assert not has_copied_again(follower)


@for_releases(having=Feature.END_TO_END_READS | Feature.ETCD_API)
def test_follower_serves_end_to_end_reads(site: Site, versions: tuple[str, str]) -> None:
    for node in start_pair(site, versions):
        table = site.client(node).table(TABLE)
        assert table.get("key", max_age_s=60, end_to_end=True).value == b"1"


@for_releases(having=Feature.DELAYS)
def test_follower_delays_changes(site: Site, versions: tuple[str, str]) -> None:
    leader = start_node(site, "leader", versions[0])
    for name in TABLE, b"undelayed":
        put(site, leader, "key", name)
    flags = "--replication.delay=1h", "--replication.undelayed-tables=undelayed"
    follower = start_node(site, "follower", versions[1], *site.following(leader), *flags)
    caught_up(leader, [follower], b"undelayed")
    here = site.client(follower)
    wait_until(lambda: delays_of(here) == {"table": 3600, "undelayed": 0}, "the delay")
    assert here.replication().problem == ""
    with pytest.raises(Unavailable):
        site.client(follower, timeout_s=2).table(TABLE).get("key")
    assert follower.stop() == 0
    follower.flags = follower.flags[: -len(flags)]
    follower.start()
    assert caught_up(leader, [follower]).keys() == {b"key"}


def delays_of(follower: Client) -> dict[str, float]:
    return {table.name: table.delay_s for table in follower.replication().tables}
