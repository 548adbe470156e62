"""No cluster serves a revision that a promotion has lost, through either API."""

from itertools import pairwise, product

import pytest

from regatta_client import OutOfRange
from testing.daemon import Daemon
from testing.waiting import wait_until
from tests.integration.etcd.calls import COMPACTED, next_events, once_available, refusal, watching
from tests.integration.etcd.nodes import TABLE, EtcdSite, command

pytestmark = pytest.mark.long


def test_no_cluster_reads_at_a_lost_revision(site: EtcdSite) -> None:
    nodes = [site.started("0")]
    for name in "123":
        nodes.append(site.started(name, leaders=(nodes[-1],)))
    edge, shared, lost = site.etcd(nodes[-1]), [], []
    for leader, follower in pairwise(nodes[:3]):
        there = site.etcd(leader)
        written = once_available(there.put, key=b"k", value=b"shared").header.revision
        shared += written, site.client(leader).tables.raise_revision(TABLE, 1)
        once_available(edge.range, key=b"k")
        follower.kill_9()
        lost.append([there.put(key=b"k", value=b"lost") for _ in range(3)][-1].header.revision)
        leader.kill_9()
        follower.start()
        site.client(follower).promote()
        once_available(edge.put, key=b"k", value=b"new")
    for node in nodes[2:]:
        client, table = site.etcd(node), site.table(node)
        for revision in lost:
            assert refusal(client.range, key=b"k", revision=revision) == COMPACTED
            with pytest.raises(OutOfRange, match="was skipped by a promotion"):
                table.get("k", at=revision)
            with pytest.raises(OutOfRange, match="was skipped by a promotion"):
                table.rollback(to=revision)
        assert {table.get("k", at=revision).value for revision in shared} == {b"shared"}
        assert client.range(key=b"k", revision=shared[0]).kvs[0].value == b"shared"


@pytest.mark.parametrize(
    ("cause", "timing"),
    [
        *product(["sync", "restore", "undelete"], ["at once", "after a write"]),
        ("sync", "while the edge is down"),  # after the others, it would need a rewind
    ],
)
def test_revision_stays_lost_when_the_table_is_replaced(
    site: EtcdSite, cause: str, timing: str
) -> None:
    core = site.started("core")
    region = site.started("region", leaders=(core,))
    edge = site.started("edge", leaders=(region,))
    there, below = site.etcd(core), site.etcd(edge)
    shared = there.put(key=b"k", value=b"shared").header.revision
    once_available(below.range, key=b"k")
    region.kill_9()
    lost = [there.put(key=b"k", value=b"lost") for _ in range(3)][-1].header.revision
    core.kill_9()
    if timing == "while the edge is down":
        edge.kill_9()
    region.start()
    site.client(region).promote()
    if timing == "after a write":
        once_available(below.put, key=b"k", value=b"new")
    promoted = site.client(region).tables.raise_revision(TABLE, 1)
    if timing == "at once":
        status = site.client(edge).replication
        wait_until(lambda: status().tables[0].revision >= promoted, "the promotion at the edge")
    expected = site.table(region)["k"]
    (files := site.directory / "files").mkdir()
    if cause == "sync":
        for number in range(6):
            (files / str(number)).write_bytes(bytes(1_000_000))
        command(region, "sync", TABLE, files, "--prefix=files/")
    elif cause == "restore":
        command(region, "backup", files)
        command(region, "restore", files)
    else:
        site.client(region).tables.delete(TABLE)
        site.client(region).undelete_table(TABLE)
    if timing == "while the edge is down":
        edge.start()
    once_available(site.etcd(edge).put, key=b"k", value=b"last")
    for node in region, edge:
        assert refusal(site.etcd(node).range, key=b"k", revision=lost) == COMPACTED
        with pytest.raises(OutOfRange):
            site.table(node).get("k", at=lost)
    assert site.table(region).get("k", at=shared).value == b"shared"
    site.table(region).rollback(to=promoted)
    assert site.table(region)["k"] == expected


def promote_with_lost_writes(site: EtcdSite, *, keeps_edge: bool = True):
    """Return a promoted node, its follower, their last shared revision, and the lost ones."""
    core = site.started("core")
    region = site.started("region", leaders=(core,))
    edge = site.started("edge", leaders=(region,))
    there = site.etcd(core)
    there.put(key=b"k", value=b"old")
    shared = there.put(key=b"k", value=b"shared").header.revision
    once_available(site.etcd(edge).range, key=b"k")
    region.kill_9()
    if not keeps_edge:
        edge.kill_9()
    lost = [there.put(key=b"k", value=b"lost").header.revision for _ in range(3)]
    core.kill_9()
    region.start()
    site.client(region).promote()
    return region, edge, shared, lost


def check_lost(site: EtcdSite, node: Daemon, shared: int, lost: list[int]) -> None:
    table = site.table(node)
    for revision in lost:
        with pytest.raises(OutOfRange):
            table.get("k", at=revision)
    assert table.get("k", at=shared).value == b"shared"


def test_revision_stays_lost_in_a_copy_without_later_changes(site: EtcdSite) -> None:
    region, edge, shared, lost = promote_with_lost_writes(site, keeps_edge=False)
    raised = site.client(region).tables.raise_revision(TABLE, 2 * 10**13)  # forces a copy
    edge.start()
    wait_until(lambda: site.table(edge).history_status().revision >= raised, "the copy")
    check_lost(site, edge, shared, lost)
    assert site.table(edge).get("k", at=raised).value == b"shared"
    below = site.etcd(edge)
    read = once_available(below.range, key=b"k").header.revision
    with watching(below, key=b"k", start_revision=read) as watch:
        below.put(key=b"k", value=b"new")
        assert [event.kv.value for event in next_events(watch, 2)] == [b"shared", b"new"]
    check_lost(site, edge, shared, lost)
    assert refusal(below.range, key=b"k", revision=lost[0]) == COMPACTED


def test_revision_stays_lost_in_a_deleted_table(site: EtcdSite) -> None:
    region, _, shared, lost = promote_with_lost_writes(site)
    site.table(region).put("k", "new")
    site.client(region).tables.delete(TABLE)
    check_lost(site, region, shared, lost)


@pytest.mark.parametrize("order", [("compact", "restore"), ("restore", "compact")])
def test_revision_stays_lost_if_the_history_is_compacted_before_it(site: EtcdSite, order) -> None:
    region, edge, shared, lost = promote_with_lost_writes(site)
    once_available(site.etcd(edge).put, key=b"k", value=b"new")
    for step in order:
        if step == "compact":
            assert site.table(region).compact(lost[1]) == shared
        else:
            command(region, "backup", site.directory / "backup")
            command(region, "restore", site.directory / "backup")
        once_available(site.etcd(edge).put, key=b"k", value=step.encode())
        once_available(site.etcd(edge).range, key=b"k")
        for node in region, edge:
            check_lost(site, node, shared, lost)
    with pytest.raises(OutOfRange, match="compacted"):
        site.table(region).get("k", at=shared - 1)
