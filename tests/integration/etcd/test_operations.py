"""Regatta's commands for operators keep the versions and leases of a table."""

import subprocess
import sys
from collections.abc import Iterator

import pytest

from regatta.etcd.pb.rpc_pb2 import DeleteRangeRequest, PutRequest, WatchResponse
from testing.daemon import Certificate, Daemon
from testing.etcd import Client, WatchStream, etcd_client
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.etcd.calls import (
    EVERYTHING,
    LONG_TTL_S,
    SHORT_TTL_S,
    changes,
    fill,
    get,
    grant,
    next_events,
    once_available,
    refusal,
    state_of,
    watching,
)
from tests.integration.etcd.nodes import TABLE, EtcdSite, command, etcd_site

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def shared_node(
    tmp_path_factory: pytest.TempPathFactory, certificate: Certificate
) -> Iterator[Daemon]:
    with etcd_site(tmp_path_factory.mktemp("operations"), certificate) as site:
        yield site.started("node")


@pytest.fixture
def node(shared_node: Daemon) -> Daemon:
    """A node without keys and leases."""
    with etcd_client(shared_node) as client:
        for lease in once_available(client.lease_leases).leases:
            client.lease_revoke(ID=lease.ID)
        client.delete_range(**EVERYTHING)
    return shared_node


def check_lease_ends_with_its_keys(client: Client, lease: int) -> None:
    with client.lease_keep_alive() as renewals:
        assert renewals.renew(lease).TTL == LONG_TTL_S
    with watching(client, **EVERYTHING) as stream:
        client.lease_revoke(ID=lease)
        assert changes(next_events(stream)) == [(b"a", None), (b"b", None)]
    assert get(client, b"a") is get(client, b"b") is None


def check_watch_is_compacted(client: Client, stream: WatchStream) -> None:
    """The watch must end as compacted, with a revision at which a new one works."""
    response: WatchResponse = stream.receive()
    assert response.canceled, response
    assert response.compact_revision, response
    with watching(client, key=b"next", start_revision=response.compact_revision) as again:
        client.put(key=b"next", value=b"1")
        assert changes(next_events(again)) == [(b"next", b"1")]


def test_restore_brings_back_versions_revisions_and_leases(site: EtcdSite, node: Daemon) -> None:
    client = site.etcd(node)
    lease = fill(client)
    saved = state_of(client)
    command(node, "backup", f"--dir={site.directory}")
    client.lease_revoke(ID=lease)
    grant(client, b"later")
    last = client.put(key=b"plain").header.revision
    with watching(client, **EVERYTHING) as stream:
        command(node, "restore", f"--dir={site.directory}")
        assert once_available(state_of, client) == saved
        assert client.status().header.revision > last
        check_watch_is_compacted(client, stream)
    check_lease_ends_with_its_keys(client, lease)


@pytest.mark.parametrize("key_count", [1, 1500])
def test_backup_restores_after_leases_were_deleted_with_all_keys(
    site: EtcdSite, node: Daemon, key_count: int
) -> None:
    client, operator, table = site.etcd(node), site.client(node), site.table(node)
    grant(client, b"leased")
    table.put_many({f"{number}": "1" for number in range(key_count)})
    operator.backup(site.directory)
    table.delete_range(everything=True)
    grant(client, b"later")
    saved = state_of(client)
    operator.backup(site.directory, incremental=True)
    operator.restore(site.directory)
    assert once_available(state_of, client) == saved


def test_incremental_backup_restores_into_another_cluster(site: EtcdSite, node: Daemon) -> None:
    client, operator = site.etcd(node), site.client(node)
    ended = grant(client, b"ended", b"a")
    operator.backup(site.directory)
    client.lease_revoke(ID=ended)
    lease = fill(client)
    site.table(node).put("plain", "own API")
    operator.backup(site.directory, incremental=True)
    other = site.started("other")
    site.client(other).restore(site.directory)
    restored = once_available(state_of, there := site.etcd(other))
    assert restored == state_of(client)
    assert there.status().header.revision >= max(pair.mod_revision for pair in restored.pairs)
    assert command(other, "hash", TABLE) == command(node, "hash", TABLE)
    check_lease_ends_with_its_keys(there, lease)


def test_restored_lease_expires(site: EtcdSite, node: Daemon) -> None:
    client, operator = site.etcd(node), site.client(node)
    lease = grant(client, b"key", ttl_s=SHORT_TTL_S)
    operator.backup(site.directory)
    operator.restore(site.directory)
    wait_until(lambda: once_available(get, client, b"key") is None, "the expiry")
    assert client.lease_time_to_live(ID=lease).TTL == -1


def test_rollback_reaches_watchers_as_ordinary_events(site: EtcdSite, node: Daemon) -> None:
    client = site.etcd(node)
    client.put(key=b"changed", value=b"1")
    revision = client.put(key=b"deleted", value=b"1").header.revision
    client.put(key=b"changed", value=b"2")
    client.delete_range(key=b"deleted")
    lease = grant(client, b"new")
    with watching(client, **EVERYTHING, prev_kv=True) as stream:
        command(node, "rollback", TABLE, f"--to={revision}", "--yes")
        events = sorted(next_events(stream), key=lambda event: event.kv.key)
    assert changes(events) == [(b"changed", b"1"), (b"deleted", b"1"), (b"new", None)]
    assert [(other.prev_kv.version, other.kv.version) for other in events] == [
        (2, 3),
        (0, 1),
        (1, 0),
    ]
    assert state_of(client) == ([event.kv for event in events[:2]], {lease: (LONG_TTL_S, [])})


def test_rollback_attaches_keys_to_their_lease_again(site: EtcdSite, node: Daemon) -> None:
    client = site.etcd(node)
    lease = fill(client)
    revision = client.status().header.revision
    client.delete_range(key=b"a")
    client.put(key=b"b", value=b"without a lease")
    site.table(node).rollback(revision)
    assert get(client, b"a").lease == get(client, b"b").lease == lease
    check_lease_ends_with_its_keys(client, lease)


def test_rollback_does_not_bring_back_keys_of_ended_lease(site: EtcdSite, node: Daemon) -> None:
    client = site.etcd(node)
    lease = fill(client)
    revision = client.status().header.revision
    client.lease_revoke(ID=lease)
    expected = state_of(client)
    client.put(key=b"new")
    site.table(node).rollback(revision)
    assert state_of(client) == expected


def test_large_rollback_keeps_leases(site: EtcdSite, node: Daemon) -> None:
    client, table = site.etcd(node), site.table(node)
    lease = fill(client)
    for part in range(3):
        table.put_many({f"many/{part}/{number}": "1" for number in range(4000)})
    revision = client.status().header.revision
    table.delete_range(prefix="many/")
    client.delete_range(key=b"a")
    later, unchanged = grant(client), get(client, b"b")
    assert table.rollback(revision).is_staged
    assert once_available(get, client, b"b") == unchanged
    assert client.lease_time_to_live(ID=later).grantedTTL == LONG_TTL_S
    check_lease_ends_with_its_keys(client, lease)


def test_undelete_brings_back_versions_and_leases(site: EtcdSite, node: Daemon) -> None:
    client = site.etcd(node)
    fill(client)
    last = client.status().header.revision
    before = state_of(client)
    command(node, "tables", "delete", TABLE, "--yes")
    refusals = [refusal(call, key=b"a") for call in (client.range, client.put)]
    command(node, "tables", "undelete", TABLE)
    for code, text in refusals:
        assert code == "UNAVAILABLE"
        assert "regatta tables undelete" in text
    assert once_available(state_of, client) == before
    assert client.status().header.revision >= last


def test_table_that_is_created_again_has_no_leases(site: EtcdSite, node: Daemon) -> None:
    client, operator = site.etcd(node), site.client(node)
    fill(client)
    last = client.status().header.revision
    operator.tables.delete(TABLE)
    operator.tables.create(TABLE)
    assert once_available(state_of, client) == ([], {})
    assert client.put(key=b"a").header.revision > last
    assert get(client, b"a").version == 1


def test_delete_of_all_keys_keeps_leases(site: EtcdSite, node: Daemon) -> None:
    client = site.etcd(node)
    lease = fill(client)
    before = state_of(client)
    with watching(client, **EVERYTHING, prev_kv=True) as stream:
        assert client.delete_range(**EVERYTHING).deleted == len(before.pairs)
        assert [event.prev_kv for event in next_events(stream)] == before.pairs
    leases = {one: (found.granted_s, []) for one, found in before.leases.items()}
    assert state_of(client) == ([], leases)
    client.put(key=b"a")
    client.lease_revoke(ID=lease)
    assert get(client, b"a").version == 1


def test_own_delete_of_all_keys_revokes_all_leases(site: EtcdSite, node: Daemon) -> None:
    client = site.etcd(node)
    lease = fill(client)
    before = state_of(client)
    with watching(client, **EVERYTHING, prev_kv=True) as stream:
        deleted = site.table(node).delete_range(everything=True)
        assert [event.prev_kv for event in next_events(stream)] == before.pairs
    assert state_of(client) == ([], {})
    client.lease_grant(ID=lease, TTL=LONG_TTL_S)
    assert state_of(client) == ([], {lease: (LONG_TTL_S, [])})
    assert deleted == len(before.pairs) + len(before.leases)


def test_check_finds_no_damage(site: EtcdSite) -> None:
    node = site.started("node")
    client, operator = site.etcd(node), site.client(node)
    lease = fill(client)
    operator.backup(site.directory)
    operator.restore(site.directory)
    once_available(client.put, key=b"plain", lease=lease)
    site.table(node).put("a", "own API", ttl_s=LONG_TTL_S)
    client.compact(revision=client.status().header.revision)
    assert node.stop() == 0
    directories = [flag for flag in node.command() if "-dir=" in flag]
    done = subprocess.run(
        [sys.executable, "-m", "regatta", "check", *directories],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("depth", [98, 99, 100])
def test_deeply_nested_unknown_groups_are_ignored(node: Daemon, depth: int) -> None:
    encoded = b"\x0a\x01k" + b"\x7b" * depth + b"\x7c" * depth
    with etcd_client(node) as client:
        client.put(PutRequest.FromString(encoded))
        assert client.delete_range(DeleteRangeRequest.FromString(encoded)).deleted == 1
