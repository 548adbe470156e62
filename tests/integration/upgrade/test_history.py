"""Checks that history begins at an upgrade, and that nodes without history work next to it."""

import grpc
import pytest

from regatta.pb import regatta_pb2 as pb
from regatta_client import FailedPrecondition, OutOfRange, Table, Unavailable
from testing.daemon import Daemon
from testing.waiting import wait_until
from tests.integration.replication.clusters import Site
from tests.integration.upgrade.nodes import (
    call,
    equal_records,
    has_copied_again,
    records,
    start_cluster,
    start_node,
    table_at,
    upgrade,
)
from tests.integration.upgrade.releases import FORMAT_4, NEW, Feature, for_releases, select
from tests.integration.upgrade.writes import TABLE, Workload

pytestmark = pytest.mark.long
STAGED_KEY_COUNT = 10_001  # too many for one transaction


def put(node: Daemon, key: bytes, value: bytes) -> int:
    with table_at(node, TABLE) as table:
        return table.put(key, value).header.revision


def value_at(table: Table, key: str, revision: int) -> bytes | None:
    pair = table.get(key, at=revision)
    return pair and pair.value


@pytest.mark.parametrize("version", [FORMAT_4, *select(lacking=Feature.HISTORY)])
def test_history_begins_at_the_upgrade(site: Site, version: str, shutdown: str) -> None:
    node = start_node(site, "node", version)
    first = put(node, b"key", b"1")
    put(node, b"key", b"2")
    # The new version would record the history of entries that it applies again after a kill.
    assert node.restart() == 0
    last = put(node, b"other", b"1")
    upgrade(node, shutdown)
    table = site.client(node).table(TABLE)
    oldest = table.history_status().oldest_revision
    assert first < oldest <= last
    with pytest.raises(OutOfRange, match=f"the oldest available revision is {oldest}"):
        table.get("key", at=first)
    changed = table.put("key", "3").revision
    table.delete("other")
    assert node.restart() == 0
    table = site.client(node).table(TABLE)
    assert [value_at(table, "key", one) for one in (oldest, last, changed)] == [b"2", b"2", b"3"]
    assert [change.revision for change in table.history("key")] == [changed]
    table.rollback(last)
    values = {key: record.value for key, record in records(node, TABLE).items()}
    assert values == {b"key": b"2", b"other": b"1"}


def new_calls(revision: int) -> dict[str, object]:
    """Return a valid request for each method that needs history on all nodes."""
    name = TABLE.decode()
    return {
        "History/Changes": pb.ChangesRequest(table=TABLE),
        "History/Diff": pb.DiffRequest(table=TABLE, from_revision=revision),
        "History/Rollback": pb.RollbackRequest(table=TABLE, to_revision=revision),
        "Tables/SetRetention": pb.SetRetentionRequest(name=name, retention_ms=60_000),
        "Tables/Compact": pb.CompactRequest(name=name),
        "Tables/Undelete": pb.UndeleteTableRequest(name="deleted"),
    }


def error_of(node: Daemon, method: str, request: object) -> grpc.RpcError:
    with pytest.raises(grpc.RpcError) as caught:
        call(node, method, request, pb.ResponseHeader)
    return caught.value


@for_releases(lacking=Feature.HISTORY)
def test_mixed_cluster_rejects_new_calls_until_it_is_upgraded(site: Site, release: str) -> None:
    nodes = start_cluster(site, [NEW, NEW, release])
    Workload(nodes).wait_until_ready(nodes[0])
    first = put(nodes[0], b"key", b"1")
    put(nodes[2], b"key", b"2")
    for method, request in new_calls(first).items():
        error = error_of(nodes[0], method, request)
        assert error.code() == grpc.StatusCode.FAILED_PRECONDITION, method
        assert "upgrade all nodes" in error.details()
        assert error_of(nodes[2], method, request).code() == grpc.StatusCode.UNIMPLEMENTED
    assert equal_records(nodes, TABLE)[b"key"].value == b"2"

    upgrade(nodes[2])
    table = site.client(nodes[0]).table(TABLE)

    def is_rolled_back() -> bool:
        try:
            return table.rollback(first, key="key") is not None
        except (FailedPrecondition, Unavailable):
            return False

    # The node that was upgraded last applies it without having that revision.
    wait_until(is_rolled_back, "a rollback")
    assert equal_records(nodes, TABLE)[b"key"].value == b"1"
    with pytest.raises(OutOfRange, match="has been compacted"):
        site.client(nodes[2]).table(TABLE).get("key", at=first)


def wait_for_followers(leader: Daemon, followers: list[Daemon]) -> None:
    expected = records(leader, TABLE)
    wait_until(
        lambda: all(records(node, TABLE) == expected for node in followers),
        lambda: f"the leader's records at the followers:\n{followers[0].stderr}",
    )


@for_releases(having=Feature.FOLLOWERS)
@pytest.mark.parametrize("is_mixed", [False, True], ids=["old", "mixed"])
def test_older_followers_follow_compaction_and_rollbacks(
    site: Site, release: str, is_mixed: bool
) -> None:
    leader = start_node(site, "leader", NEW)
    client = site.client(leader)
    table = client.table(TABLE)
    table.update({f"many/{number}": "1" for number in range(STAGED_KEY_COUNT)})
    first = table.put("key", "1").revision
    if is_mixed:
        followers = start_cluster(site, [NEW, NEW, release], *site.following(leader))
    else:
        followers = [start_node(site, "follower", release, *site.following(leader))]
    wait_for_followers(leader, followers)

    put(followers[-1], b"key", b"2")
    table.set_retention(3600)
    table.compact(first)
    assert not table.rollback(first).is_staged
    wait_for_followers(leader, followers)
    assert records(followers[-1], TABLE)[b"key"].value == b"1"
    assert not any(map(has_copied_again, followers))

    table.delete_range(prefix="many/")
    wait_for_followers(leader, followers)
    assert table.rollback(first, prefix="many/").is_staged
    wait_for_followers(leader, followers)
    table.compact()
    put(followers[-1], b"key", b"3")
    wait_for_followers(leader, followers)
    assert len(records(followers[-1], TABLE)) == STAGED_KEY_COUNT + 1


@for_releases(having=Feature.FOLLOWERS, lacking=Feature.HISTORY)
def test_new_follower_of_old_leader_has_history(site: Site, release: str) -> None:
    leader = start_node(site, "leader", release)
    before = put(leader, b"key", b"0")
    put(leader, b"key", b"1")
    follower = start_node(site, "follower", NEW, *site.following(leader))
    wait_for_followers(leader, [follower])
    revisions = [put(leader, b"key", b"2"), put(follower, b"key", b"3")]
    site.client(leader).table(TABLE).delete("key")
    put(leader, b"other", b"1")
    wait_for_followers(leader, [follower])
    table = site.client(follower).table(TABLE)
    assert [value_at(table, "key", revision) for revision in revisions] == [b"2", b"3"]
    with pytest.raises(OutOfRange, match="has been compacted"):
        table.get("key", at=before)
    with pytest.raises(FailedPrecondition, match="upgrade the leader"):
        table.rollback(revisions[0])

    upgrade(leader)
    there = site.client(leader).table(TABLE)
    kept = there.put("key", "4").revision
    there.put("key", "5")
    there.compact(kept)
    there.rollback(kept)
    wait_for_followers(leader, [follower])
    assert table.history_status().oldest_revision == kept
    assert value_at(table, "key", kept) == table.get("key").value == b"4"
    assert not has_copied_again(follower)
