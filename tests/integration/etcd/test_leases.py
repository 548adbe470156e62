"""Leases expire with all their keys, and survive restarts, elections and snapshot transfers."""

import time
from collections.abc import Callable

import pytest

from testing.daemon import Daemon
from testing.etcd import Client, add_etcd_port, etcd_url
from testing.nodes import make_joining_node
from testing.waiting import wait_until
from tests.integration.daemon import filling, members
from tests.integration.etcd.calls import (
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
from tests.integration.etcd.nodes import TABLE, EtcdSite

pytestmark = pytest.mark.long


def test_expiry_deletes_all_keys_in_one_revision(etcd: Client, prefix: bytes) -> None:
    """There are more keys than Regatta's own API expires in one step."""
    keys = [b"%b%04d" % (prefix, number) for number in range(2500)]
    lease = grant(etcd, ttl_s=SHORT_TTL_S)
    with etcd.lease_keep_alive() as renewals:
        for start in range(0, len(keys), 100):
            etcd.txn(success=[op_put(key, b"1", lease) for key in keys[start : start + 100]])
            renewed_s = time.monotonic()
            assert renewals.renew(lease).TTL == SHORT_TTL_S
    before = etcd.range(**under(prefix))
    with watching(
        etcd, **under(prefix), prev_kv=True, start_revision=before.header.revision + 1
    ) as stream:
        response = stream.receive()
    assert time.monotonic() - renewed_s >= SHORT_TTL_S
    assert changes(response.events) == [(key, None) for key in keys]
    assert [event.prev_kv for event in response.events] == list(before.kvs)
    [revision] = {other.kv.mod_revision for other in response.events}
    assert etcd.range(**under(prefix), revision=revision).count == 0
    assert etcd.range(**under(prefix), revision=revision - 1).kvs == before.kvs


def test_expired_lease_is_unknown_and_spares_detached_keys(etcd: Client, prefix: bytes) -> None:
    kept, moved, ending = (prefix + name for name in (b"kept", b"moved", b"ending"))
    other, lease = grant(etcd), grant(etcd, kept, moved, ending, ttl_s=SHORT_TTL_S)
    etcd.txn(success=[op_put(kept), op_put(moved, lease=other)])
    wait_until(lambda: get(etcd, ending) is None, "the expiry")
    assert [pair.key for pair in etcd.range(**under(prefix)).kvs] == [kept, moved]
    assert etcd.lease_time_to_live(ID=lease).TTL == -1
    assert refusal(etcd.put, key=ending, lease=lease) == LEASE_NOT_FOUND
    with etcd.lease_keep_alive() as renewals:
        assert renewals.renew(lease).TTL == 0
    etcd.lease_grant(ID=lease, TTL=LONG_TTL_S)
    assert not etcd.lease_time_to_live(ID=lease, keys=True).keys


def test_lease_without_keys_expires_without_a_revision(etcd: Client) -> None:
    granted = etcd.lease_grant(TTL=2)
    wait_until(lambda: etcd.lease_time_to_live(ID=granted.ID).TTL == -1, "the expiry")
    assert etcd.status().header.revision == granted.header.revision


def test_renewed_lease_outlives_its_ttl_without_events(etcd: Client, prefix: bytes) -> None:
    renewed, idle = prefix + b"renewed", prefix + b"idle"
    lease = grant(etcd, renewed, ttl_s=SHORT_TTL_S)
    pair = get(etcd, renewed)
    grant(etcd, idle, ttl_s=SHORT_TTL_S + 1)
    with watching(etcd, **under(prefix)) as stream:
        with etcd.lease_keep_alive() as renewals:
            wait_until(lambda: renewals.renew(lease).TTL and not get(etcd, idle), "the expiry")
        assert get(etcd, renewed) == pair
        assert changes(next_events(stream, 2)) == [(idle, None), (renewed, None)]


@pytest.mark.parametrize("end", [Daemon.stop, Daemon.kill_9], ids=["stop", "kill"])
def test_versions_and_leases_survive_restart(
    site: EtcdSite, end: Callable[[Daemon], object]
) -> None:
    node = site.started("node")
    client = site.etcd(node)
    first = client.put(key=b"first").header.revision
    with watching(client, **EVERYTHING, prev_kv=True) as stream:
        lease = fill(client)
        events = next_events(stream, 12)
    client.compact(revision=first)
    expected, header = state_of(client), client.status().header
    ending = grant(client, ttl_s=SHORT_TTL_S)
    end(node)
    node.start()
    client = site.etcd(node)
    wait_until(lambda: client.lease_time_to_live(ID=ending).TTL == -1, "the expiry")
    assert state_of(client) == expected
    after = client.status().header
    assert (after.cluster_id, after.revision) == (header.cluster_id, header.revision)
    with watching(client, **EVERYTHING, prev_kv=True, start_revision=first + 1) as stream:
        assert next_events(stream, 12) == events
        client.lease_revoke(ID=lease)
        assert changes(next_events(stream)) == [(b"a", None), (b"b", None)]


def test_lease_can_be_renewed_after_an_outage_longer_than_its_ttl(site: EtcdSite) -> None:
    node = site.started("node")
    lease = grant(site.etcd(node), b"key", ttl_s=10)
    node.kill_9()
    time.sleep(11)
    node.start()
    client = site.etcd(node)
    with client.lease_keep_alive() as renewals:
        assert renewals.renew(lease).TTL == 10
    assert get(client, b"key").lease == lease


def test_node_stops_with_open_streams(site: EtcdSite) -> None:
    node = site.started("node")
    client = site.etcd(node)
    with watching(client, key=b"key") as stream, client.lease_keep_alive() as renewals:
        renewals.renew(grant(client))
        assert node.stop() == 0
        # Go's client resumes its streams only after this code.
        assert refusal(stream.receive)[0] == refusal(renewals.receive)[0] == "UNAVAILABLE"
    assert "Traceback" not in node.stderr


def test_leases_and_watches_survive_leader_change(site: EtcdSite) -> None:
    site.start(*(nodes := site.cluster()))
    clients = [site.etcd(node) for node in nodes]
    once_available(clients[0].range, key=b"key")
    lease = fill(clients[0])
    expected = state_of(clients[0])
    assert [state_of(client) for client in clients] == [expected] * 3
    urls = [[etcd_url(node)] for node in nodes]
    wait_until(
        lambda: [member.clientURLs for member in clients[0].member_list().members] == urls, "URLs"
    )
    before = clients[0].status()
    leader, _ = nodes.pop(before.leader - 1), clients.pop(before.leader - 1)
    with watching(clients[0], **EVERYTHING) as stream:
        grant(clients[1], b"short", ttl_s=SHORT_TTL_S)
        leader.kill_9()
        assert changes(next_events(stream, 2)) == [(b"short", b"leased"), (b"short", None)]
        for client in clients:
            assert once_available(state_of, client) == expected
            with client.lease_keep_alive() as renewals:
                assert renewals.renew(lease).TTL == LONG_TTL_S
            header = client.status().header
            assert header.cluster_id == before.header.cluster_id
            assert header.raft_term > before.header.raft_term
        clients[1].lease_revoke(ID=lease)
        assert changes(next_events(stream)) == [(b"a", None), (b"b", None)]
    leader.start()
    assert once_available(state_of, site.etcd(leader)) == state_of(clients[0])


def test_lease_does_not_expire_during_a_slow_shutdown(site: EtcdSite) -> None:
    """A watcher that does not read delays the shutdown for longer than the TTL."""
    client = site.etcd(node := site.started("node"))
    with site.etcd(node).watch() as stalled:
        stalled.create(key=b"large")
        stalled.receive()
        for _ in range(20):
            client.put(key=b"large", value=bytes(1_000_000))
        lease = grant(client, b"held", ttl_s=6)
        assert node.stop() == 0
    node.start()
    assert once_available(site.etcd(node).lease_time_to_live, ID=lease, keys=True).keys == [b"held"]


@pytest.mark.parametrize("survivor", ["leader", "follower"])
def test_calls_that_require_a_leader_fail_without_quorum(site: EtcdSite, survivor: str) -> None:
    site.start(*(nodes := site.cluster()))
    client = site.etcd(nodes[0])
    once_available(client.range, key=b"key")
    leader = nodes[wait_until(lambda: client.status().leader, "a leader") - 1]
    nodes.sort(key=lambda node: node is leader, reverse=survivor == "leader")
    patient, strict = site.etcd(nodes[0]), site.etcd(nodes[0], REQUIRE_LEADER)
    once_available(patient.put, key=b"key", value=b"1")
    with (
        watching(patient, key=b"key") as lasting,
        watching(strict, key=b"key") as ending,
        strict.lease_keep_alive() as renewals,
    ):
        renewals.renew(grant(strict))
        time.sleep(1)  # an idle group goes to sleep, and then sends no heartbeats
        for node in nodes[1:]:
            node.kill_9()
        assert refusal(ending.receive) == refusal(renewals.receive) == NO_LEADER
        assert refusal(strict.put, key=b"key") == NO_LEADER
        assert refusal(strict.range, key=b"key") == NO_LEADER
        assert refusal(strict.range, key=b"key", serializable=True) == NO_LEADER
        assert get(patient, b"key", serializable=True).value == b"1"
        code, text = refusal(patient.range, key=b"key")
        assert list(patient.status().errors) == [NO_LEADER[1]]
        nodes[1].start()
        once_available(strict.put, key=b"key", value=b"2")
        assert changes(next_events(lasting)) == [(b"key", b"2")]
    assert (code, text.partition(":")[0]) == ("UNAVAILABLE", "etcdserver"), text


def test_new_member_gets_versions_and_leases_by_snapshot(site: EtcdSite) -> None:
    site.start(*(nodes := site.cluster(*filling.FLAGS)))
    client = site.etcd(nodes[0])
    once_available(client.range, key=b"key")
    lease = fill(client)
    for number in range(100):
        client.put(key=b"large %d" % (number % 10), value=bytes(20_000))
    new = add_etcd_port(make_joining_node(nodes, 4, *filling.FLAGS))
    site.stack.callback(new.kill_9)
    new.launch()
    members.change(nodes[0], "add", 4, f"127.0.0.1:{new.raft_port}")
    new.wait_for_line("installed snapshot")
    joined = site.etcd(new)
    assert once_available(state_of, joined) == state_of(client)
    assert joined.status().header.revision == client.status().header.revision
    assert joined.status().header.cluster_id == client.status().header.cluster_id
    with watching(joined, **EVERYTHING, prev_kv=True) as stream:
        joined.lease_revoke(ID=lease)
        assert [event.prev_kv.version for event in next_events(stream)] == [1, 2]
    assert state_of(joined) == state_of(client)
    assert site.client(new).hash(TABLE) == site.client(nodes[0]).hash(TABLE)
