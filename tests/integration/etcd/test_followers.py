"""A follower cluster serves watches and serializable reads itself, and forwards the rest."""

from collections.abc import Iterator

import pytest

from regatta.etcd.pb.rpc_pb2 import Compare, RangeRequest, RequestOp
from testing.daemon import Certificate, Daemon
from testing.etcd import Client, etcd_client, etcd_url
from testing.waiting import wait_until
from tests.integration.etcd.calls import (
    COMPACTED,
    EVERYTHING,
    LEASE_NOT_FOUND,
    LONG_TTL_S,
    NO_LEADER,
    REQUIRE_LEADER,
    SHORT_TTL_S,
    changes,
    fill,
    get,
    grant,
    next_events,
    once_available,
    op_put,
    refusal,
    state_of,
    under,
    watching,
)
from tests.integration.etcd.nodes import TABLE, EtcdSite, command, etcd_site
from tests.integration.replication.clusters import SHORT_LOG, compact_beyond, problem_of

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def chain(
    tmp_path_factory: pytest.TempPathFactory, certificate: Certificate
) -> Iterator[list[Daemon]]:
    """A leader cluster, its follower, and a follower of that follower."""
    with etcd_site(tmp_path_factory.mktemp("chain"), certificate) as site:
        core = site.node("core")
        region = site.node("region", leaders=(core,))
        nodes = [core, region, site.node("edge", leaders=(region,))]
        site.start(*nodes)
        for node in nodes:
            once_available(site.etcd(node).range, key=b"key")
        yield nodes


@pytest.fixture
def leader(chain: list[Daemon]) -> Iterator[Client]:
    with etcd_client(chain[0]) as client:
        yield client


@pytest.fixture(params=[1, 2], ids=["first level", "second level"])
def follower(request: pytest.FixtureRequest, chain: list[Daemon]) -> Iterator[Client]:
    with etcd_client(chain[request.param]) as client:
        yield client


def test_writes_are_forwarded(leader: Client, follower: Client, prefix: bytes) -> None:
    key = prefix + b"key"
    first = follower.put(key=key, value=b"1").header.revision
    second = follower.put(key=key, value=b"2", prev_kv=True)
    assert (second.prev_kv.value, second.prev_kv.mod_revision) == (b"1", first)
    unchanged = Compare(key=key, target=Compare.MOD, mod_revision=second.header.revision)
    read = RequestOp(request_range=RangeRequest(key=key))
    txn = {"compare": [unchanged], "success": [op_put(key, b"3")], "failure": [read]}
    assert follower.txn(**txn).succeeded
    [stored] = follower.txn(**txn).responses[0].response_range.kvs
    assert (stored.value, stored.version, stored.create_revision) == (b"3", 3, first)
    assert get(leader, key) == stored
    assert list(follower.delete_range(key=key, prev_kv=True).prev_kvs) == [stored]
    assert get(leader, key) is None


def test_forwarded_response_has_header_of_follower(
    leader: Client, follower: Client, prefix: bytes
) -> None:
    written = follower.put(key=prefix).header
    assert written == follower.range(key=prefix).header
    assert written.revision == leader.range(key=prefix).header.revision
    assert written.cluster_id != leader.status().header.cluster_id


def test_forwarded_errors_keep_code_and_text(follower: Client, prefix: bytes) -> None:
    assert refusal(follower.put, key=prefix, lease=404) == LEASE_NOT_FOUND
    assert refusal(follower.lease_revoke, ID=404) == LEASE_NOT_FOUND
    exists = "FAILED_PRECONDITION", "etcdserver: lease already exists"
    assert refusal(follower.lease_grant, ID=grant(follower), TTL=LONG_TTL_S) == exists


def test_linearizable_read_sees_write_acknowledged_by_leader(
    leader: Client, follower: Client, prefix: bytes
) -> None:
    read = RequestOp(request_range=RangeRequest(key=prefix))
    for _ in range(20):
        revision = leader.put(key=prefix).header.revision
        assert get(follower, prefix).mod_revision == revision
        revision = leader.put(key=prefix).header.revision
        assert follower.txn(success=[read]).header.revision == revision


def test_leases_are_forwarded(leader: Client, follower: Client, prefix: bytes) -> None:
    lease = grant(follower, prefix)
    assert state_of(leader).leases[lease] == (LONG_TTL_S, [prefix])
    assert state_of(follower) == state_of(leader)
    follower.lease_revoke(ID=lease)
    assert get(leader, prefix) is None
    assert follower.lease_time_to_live(ID=lease).TTL == -1


def test_renewals_are_forwarded(leader: Client, follower: Client) -> None:
    lease = grant(leader)
    wait_until(lambda: leader.lease_time_to_live(ID=lease).TTL < LONG_TTL_S - 2, "the TTL to fall")
    with follower.lease_keep_alive() as renewals:
        assert renewals.renew(404).TTL == 0

        def is_restored() -> bool:
            assert renewals.renew(lease).TTL == LONG_TTL_S
            left_s = [one.lease_time_to_live(ID=lease).TTL for one in (leader, follower)]
            return min(left_s) >= LONG_TTL_S - 2

        wait_until(is_restored, "the whole TTL in both clusters")


def test_watchers_get_the_same_events(leader: Client, follower: Client, prefix: bytes) -> None:
    fields = under(prefix) | {"prev_kv": True}
    a, b, c = (prefix + name for name in (b"a", b"b", b"c"))
    with watching(leader, **fields) as there, watching(follower, **fields) as here:
        lease = grant(leader, a, b)
        leader.put(key=a, value=b"2", ignore_lease=True)
        leader.put(key=c)
        leader.lease_revoke(ID=lease)
        leader.delete_range(**under(prefix))
        events = next_events(there, 7)
        assert next_events(here, 7) == events
    with watching(follower, **fields, start_revision=events[0].kv.mod_revision) as again:
        assert next_events(again, 7) == events


def test_lease_expiry_reaches_watchers(leader: Client, follower: Client, prefix: bytes) -> None:
    keys = [prefix + name for name in (b"a", b"b", b"c")]
    with watching(follower, **under(prefix), prev_kv=True) as stream:
        lease = grant(leader, *keys, ttl_s=SHORT_TTL_S)
        puts, deletes = next_events(stream), next_events(stream)
    assert changes(deletes) == [(key, None) for key in keys]
    assert [delete.prev_kv for delete in deletes] == [put.kv for put in puts]
    assert len({delete.kv.mod_revision for delete in deletes}) == 1
    assert follower.lease_time_to_live(ID=lease).TTL == -1


def test_progress_has_revision_of_leader(leader: Client, follower: Client, prefix: bytes) -> None:
    with watching(follower, key=prefix + b"quiet") as stream:
        revision = leader.put(key=prefix).header.revision
        grant(leader)
        assert follower.range(key=prefix).header.revision == revision
        stream.request_progress()
        assert stream.receive().header.revision == revision


def test_compaction_applies_to_both_clusters(
    leader: Client, follower: Client, prefix: bytes
) -> None:
    first, second, _ = (follower.put(key=prefix).header.revision for _ in range(3))
    assert get(follower, prefix, revision=first).version == 1
    follower.compact(revision=second)
    for client in leader, follower:
        assert refusal(client.range, key=prefix, revision=first) == COMPACTED
        assert get(client, prefix, revision=second).version == 2


def test_member_list_names_the_follower_cluster(chain: list[Daemon]) -> None:
    with etcd_client(chain[1]) as client:
        [member] = client.member_list().members
    assert list(member.clientURLs) == [etcd_url(chain[1])]


def test_versions_and_leases_are_equal_after_copy_and_streaming(site: EtcdSite) -> None:
    core = site.started("core", *SHORT_LOG)
    there = site.etcd(core)
    lease = fill(there)
    compacted = there.put(key=b"plain").header.revision
    there.compact(revision=compacted)
    region = site.started("region", leaders=(core,))
    here = site.etcd(region)
    assert once_available(state_of, here) == state_of(there)
    assert here.range(key=b"a").header.revision == compacted
    assert refusal(here.range, key=b"a", revision=compacted - 1) == COMPACTED

    there.put(key=b"plain", lease=lease)
    there.put(key=b"a")
    grant(there, b"new")
    assert state_of(here) == state_of(there)
    there.lease_revoke(ID=lease)
    assert state_of(here) == state_of(there)
    assert site.client(region).hash(TABLE) == site.client(core).hash(TABLE)


def test_follower_that_missed_changes_gets_versions_and_leases(site: EtcdSite) -> None:
    core = site.started("core", *SHORT_LOG)
    region = site.started("region", leaders=(core,))
    there = site.etcd(core)
    ended = grant(there, b"ended")
    revision = once_available(site.etcd(region).range, key=b"a").header.revision
    region.kill_9()
    site.table(core).set_retention(0)
    there.lease_revoke(ID=ended)
    fill(there)
    compact_beyond(site.table(core), revision)
    region.start()
    assert once_available(state_of, site.etcd(region)) == state_of(there)


def test_table_with_keys_can_be_served_by_the_follower_alone(site: EtcdSite) -> None:
    core = site.node("core")
    core.flags = core.flags[:-1]  # without the etcd port
    core.start()
    site.table(core).put("old", "1")
    here = site.etcd(site.started("region", leaders=(core,)))
    assert once_available(get, here, b"old").version == 1
    lease = grant(here, b"old")
    assert (get(here, b"old").version, get(here, b"old").lease) == (2, lease)
    assert site.table(core)["old"] == b"leased"


def test_only_local_calls_work_while_leader_is_down(site: EtcdSite) -> None:
    core = site.started("core")
    region = site.started("region", leaders=(core,))
    here, strict = site.etcd(region), site.etcd(region, REQUIRE_LEADER)
    revision = once_available(here.put, key=b"key", value=b"1").header.revision
    with watching(here, key=b"key") as open_before, watching(strict, key=b"key") as ending:
        core.kill_9()
        assert get(here, b"key", serializable=True).value == b"1"
        code, text = refusal(here.range, key=b"key")
        assert code == "UNAVAILABLE", text
        assert refusal(here.put, key=b"other")[0] == "UNAVAILABLE"
        assert refusal(ending.receive) == NO_LEADER
        assert refusal(strict.range, key=b"key") == NO_LEADER
        with watching(here, key=b"key", start_revision=revision) as opened_since:
            assert changes(next_events(opened_since)) == [(b"key", b"1")]
            core.start()
            site.etcd(core).put(key=b"key", value=b"2")
            for stream in open_before, opened_since:
                assert changes(next_events(stream)) == [(b"key", b"2")]
    assert once_available(get, strict, b"key").version == 2


def test_local_reads_need_no_leader_even_after_restart(site: EtcdSite) -> None:
    core = site.started("core")
    region = site.started("region", "--etcd.local-reads", leaders=(core,))
    there, here = site.etcd(core), site.etcd(region)
    fill(there)
    once_available(here.put, key=b"own", value=b"1")
    expected = state_of(there)
    wait_until(lambda: state_of(here) == expected, "the follower to catch up")
    core.kill_9()
    assert state_of(here) == expected
    region.kill_9()
    region.start()
    here = site.etcd(region, REQUIRE_LEADER)
    assert once_available(state_of, here) == expected
    assert refusal(here.put, key=b"own")[0] == "UNAVAILABLE"


def test_promotion_keeps_versions_leases_and_watches(site: EtcdSite) -> None:
    core = site.started("core")
    region = site.started("region", leaders=(core,))
    edge = site.started("edge", leaders=(region,))
    there, here, below = map(site.etcd, (core, region, edge))
    lease = fill(there)
    expected = state_of(there)
    assert once_available(state_of, below) == expected
    last = here.range(key=b"a").header
    fields = EVERYTHING | {"prev_kv": True}
    with watching(here, **fields) as own, watching(below, **fields) as followed:
        core.kill_9()
        operator = site.client(region)
        wait_until(lambda: problem_of(operator), "the loss of the leader")
        operator.promote()
        assert once_available(state_of, here) == once_available(state_of, below) == expected
        with below.lease_keep_alive() as renewals:
            assert renewals.renew(lease).TTL == LONG_TTL_S
        revoked = below.lease_revoke(ID=lease).header.revision
        grant(here, b"short", ttl_s=SHORT_TTL_S)
        events = next_events(own, 4)
        assert next_events(followed, 4) == events
    assert changes(events) == [(b"a", None), (b"b", None), (b"short", b"leased"), (b"short", None)]
    assert events[0].kv.mod_revision == revoked > last.revision
    assert here.status().header.cluster_id == last.cluster_id
    with watching(here, **fields, start_revision=last.revision + 1) as resumed:
        assert next_events(resumed, 4) == events


def test_watch_that_has_seen_a_lost_write_is_cancelled(site: EtcdSite) -> None:
    core = site.started("core")
    region = site.started("region", leaders=(core,))
    edge = site.started("edge", leaders=(core, region))
    there, here, below = map(site.etcd, (core, region, edge))
    there.put(key=b"shared", value=b"1")
    assert once_available(state_of, here) == once_available(state_of, below)
    region.kill_9()
    with watching(below, **EVERYTHING) as running:
        lost = there.put(key=b"lost", value=b"1").header.revision
        assert changes(next_events(running, 1)) == [(b"lost", b"1")]
        core.kill_9()
        region.start()
        site.client(region).promote()
        operator = site.client(edge)
        wait_until(lambda: operator.replication().tables[0].has_diverged, "the divergence")
        operator.rewind(TABLE)
        assert running.receive().compact_revision
    with watching(site.etcd(region), **EVERYTHING, start_revision=lost + 1) as resumed:
        assert resumed.receive().compact_revision


def test_watch_that_waits_for_a_lost_write_is_cancelled_by_the_promotion(site: EtcdSite) -> None:
    core = site.started("core")
    region = site.started("region", leaders=(core,))
    there = site.etcd(core)
    there.put(key=b"shared", value=b"1")
    assert once_available(state_of, site.etcd(region)) == state_of(there)
    region.kill_9()
    lost = [there.put(key=b"lost", value=b"1") for _ in range(3)][-1].header.revision
    core.kill_9()
    region.start()
    with watching(here := site.etcd(region), **EVERYTHING, start_revision=lost + 1) as resumed:
        site.client(region).promote()
        here.put(key=b"new", value=b"1")
        assert resumed.receive().compact_revision


def test_watch_after_a_restore_that_the_promoted_cluster_lacks_is_cancelled(site: EtcdSite) -> None:
    core = site.started("core")
    region = site.started("region", leaders=(core,))
    there = site.etcd(core)
    there.put(key=b"shared", value=b"1")
    assert once_available(state_of, site.etcd(region)) == state_of(there)
    region.kill_9()
    site.client(core).backup(site.directory)
    site.client(core).restore(site.directory)
    lost = there.put(key=b"lost", value=b"1").header.revision
    core.kill_9()
    region.start()
    site.client(region).promote()
    here = site.etcd(region)
    with watching(here, **EVERYTHING, start_revision=2**63 - 3) as of_proxy:
        with watching(here, **EVERYTHING, start_revision=lost + 1) as resumed:
            assert resumed.receive().compact_revision
        of_proxy.cancel(0)
        assert not of_proxy.receive().compact_revision


def test_follower_gets_leases_of_restored_table(site: EtcdSite) -> None:
    core = site.started("core")
    there, here = site.etcd(core), site.etcd(site.started("region", leaders=(core,)))
    lease = fill(there)
    site.client(core).backup(site.directory)
    there.lease_revoke(ID=lease)
    assert once_available(state_of, here) == state_of(there)
    site.client(core).restore(site.directory)
    restored = once_available(state_of, there)
    assert lease in restored.leases
    assert once_available(state_of, here) == restored


def test_write_that_the_leader_rejects_raises_the_alarm(site: EtcdSite) -> None:
    core = site.started("core")
    client = site.etcd(site.started("region", leaders=(core,)))
    once_available(client.put, key=b"a", value=bytes(9000))
    command(core, "tables", "set-quota", "etcd", "--max-bytes=10000")
    client.range(key=b"a")
    assert "space exceeded" in refusal(client.put, key=b"b", value=bytes(2000))[1]
    assert client.alarm().alarms
    client.delete_range(key=b"a")
    assert not client.alarm().alarms
