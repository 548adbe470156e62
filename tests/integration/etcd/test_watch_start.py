"""A watch can start at the revision of a read, however little the node still knows of it."""

import os

import pytest

from regatta.etcd.pb.rpc_pb2 import DeleteRangeRequest, RequestOp
from testing.daemon import Daemon
from testing.etcd import Client
from testing.waiting import wait_until
from tests.integration.etcd.calls import (
    EVERYTHING,
    changes,
    grant,
    next_events,
    once_available,
    op_put,
    watching,
)
from tests.integration.etcd.nodes import EtcdSite, command

pytestmark = pytest.mark.long

SHORT_LOG = "--raft.log-kept-bytes=1MiB", "--raft.log-max-bytes=16MiB"
NO_HISTORY = "--history.retention=1s"


def write(client: Client) -> int:
    """End with a revision that overwrites `a`, deletes `b` and creates `c`; return that."""
    lease = grant(client, b"a", b"b")
    delete = RequestOp(request_delete_range=DeleteRangeRequest(key=b"b"))
    operations = [op_put(b"a", b"2", lease), delete, op_put(b"c", b"1")]
    return client.txn(success=operations).header.revision


def is_compacted(client: Client, revision: int, **fields) -> bool:
    with watching(client, **EVERYTHING, start_revision=revision, **fields) as stream:
        return stream.receive().canceled


def drop_log(site: EtcdSite, node: Daemon, client: Client, revision: int) -> None:
    """Write to another table until the log no longer has a revision."""
    other = site.client(node).table("other")
    for _ in range(3):
        grant(client)

    def is_dropped() -> bool:
        other.put("key", os.urandom(2_000_000))
        return is_compacted(client, revision - 1)

    wait_until(is_dropped, "the compaction of the log")
    for _ in range(20):
        other.put("key", os.urandom(2_000_000))


def drop_history(client: Client, revision: int) -> None:
    wait_until(lambda: is_compacted(client, revision - 1, prev_kv=True), "the end of the history")


def first_events(client: Client, **fields) -> list:
    """Read, watch from that revision, and return the events before the next change."""
    revision = once_available(client.range, key=b"a").header.revision
    with watching(client, **EVERYTHING, start_revision=revision, **fields) as stream:
        client.put(key=b"next")
        events = next_events(stream)
        while events[-1].kv.key != b"next":
            events += next_events(stream)
    assert {event.kv.mod_revision for event in events[:-1]} <= {revision}
    return events[:-1]


@pytest.mark.parametrize("prev_kv", [False, True])
def test_history_has_the_events_that_the_log_has_dropped(site: EtcdSite, prev_kv: bool) -> None:
    node = site.started("node", *SHORT_LOG)
    revision = write(client := site.etcd(node))
    with watching(client, **EVERYTHING, start_revision=revision, prev_kv=prev_kv) as stream:
        logged = next_events(stream, 3)
    drop_log(site, node, client, revision)
    with watching(client, key=b"b", start_revision=revision, prev_kv=prev_kv) as stream:
        assert next_events(stream) == logged[1:2]
    assert first_events(client, prev_kv=prev_kv) == logged


def test_log_has_the_events_that_the_history_has_dropped(site: EtcdSite) -> None:
    revision = write(client := site.etcd(site.started("node", NO_HISTORY)))
    drop_history(client, revision)
    events = first_events(client, prev_kv=True)
    assert changes(events) == [(b"a", b"2"), (b"b", None), (b"c", b"1")]


def test_new_follower_sends_the_puts(site: EtcdSite) -> None:
    leader = site.started("leader")
    write(origin := site.etcd(leader))
    stored = list(origin.range(**EVERYTHING).kvs)
    client = site.etcd(site.started("follower", leaders=(leader,)))
    assert [event.kv for event in first_events(client, prev_kv=True)] == stored


@pytest.mark.parametrize("cause", ["follower", "restore", "log"])
def test_write_between_the_read_and_the_watch_is_sent(site: EtcdSite, cause: str) -> None:
    node = site.started("node", *SHORT_LOG)
    revision = write(client := site.etcd(node))
    if cause == "follower":
        client = site.etcd(site.started("follower", leaders=(node,)))
    elif cause == "restore":
        command(node, "backup", site.directory / "backup")
        command(node, "restore", site.directory / "backup")
    else:
        drop_log(site, node, client, revision)
    revision = once_available(client.range, key=b"a").header.revision
    client.put(key=b"z", value=b"1")
    with watching(client, key=b"z", start_revision=revision) as stream:
        assert changes(next_events(stream)) == [(b"z", b"1")]


def test_swap_has_no_events(site: EtcdSite) -> None:
    node = site.started("node")
    before = write(client := site.etcd(node))
    (files := site.directory / "files").mkdir()
    for number in range(6):
        (files / str(number)).write_bytes(os.urandom(1_000_000))
    command(node, "sync", "etcd", files, "--prefix=files/")
    assert is_compacted(client, before + 1)
    assert first_events(client) == []


def test_watch_from_an_earlier_revision_names_one_that_can_be_read(site: EtcdSite) -> None:
    node = site.started("node", *SHORT_LOG)
    revision = write(client := site.etcd(node))
    drop_log(site, node, client, revision)
    with watching(client, **EVERYTHING, start_revision=revision - 1) as stream:
        assert stream.receive().compact_revision == revision


def test_follower_accepts_the_revision_of_a_restore(site: EtcdSite) -> None:
    leader = site.started("leader")
    write(origin := site.etcd(leader))
    client = site.etcd(site.started("follower", leaders=(leader,)))
    command(leader, "backup", site.directory / "backup")
    origin.put(key=b"later")
    once_available(client.range, key=b"a")
    command(leader, "restore", site.directory / "backup")
    assert first_events(client) == []


def test_raised_revision_is_accepted_after_a_write(site: EtcdSite) -> None:
    node = site.started("node")
    write(client := site.etcd(node))
    for above in 1000, 2000, 3000:
        site.client(node).tables.raise_revision("etcd", above)
        revision = client.range(key=b"a").header.revision
        client.put(key=(key := b"%d" % above), value=b"1")
        with watching(client, key=key, start_revision=revision) as stream:
            assert changes(next_events(stream)) == [(key, b"1")]


@pytest.mark.parametrize("has_log", [True, False])
def test_first_revision_that_is_too_large_is_not_skipped(site: EtcdSite, has_log: bool) -> None:
    node = site.started("node", *([] if has_log else SHORT_LOG))
    client = site.etcd(node)
    for number in range(40):
        client.put(key=b"%d" % number, value=bytes(1_000_000))
    revision = client.delete_range(**EVERYTHING).header.revision
    if not has_log:
        drop_log(site, node, client, revision)
    with watching(client, **EVERYTHING, start_revision=revision, prev_kv=True) as stream:
        assert stream.receive().compact_revision == revision + 1
    assert len(first_events(client)) == 40
