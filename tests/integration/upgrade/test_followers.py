"""Checks that follower clusters keep their state in an upgrade, and work with other versions."""

import random
import re
import shutil
from collections.abc import Sequence

import pytest

from regatta_client import FailedPrecondition, OutOfRange, Unavailable
from testing.daemon import Daemon
from testing.waiting import wait_until
from tests.integration.daemon.scrape import fetch
from tests.integration.replication.clusters import (
    SHORT_LOG,
    Site,
    problem_of,
    state_of,
    wait_for_state,
)
from tests.integration.replication.directories import data_bytes, put_back
from tests.integration.upgrade.following import Pair, caught_up, changes_since, promote, put
from tests.integration.upgrade.nodes import (
    SCRATCH,
    Records,
    backup,
    compact,
    downgrade,
    elect,
    equal_records,
    group_of,
    has_copied_again,
    records,
    restore,
    shut_down,
    stages,
    start_cluster,
    start_from_snapshot,
    start_node,
    upgrade,
)
from tests.integration.upgrade.releases import NEW, Feature, for_releases, has, install, runs
from tests.integration.upgrade.writes import TABLE, Workload

pytestmark = [pytest.mark.long, for_releases(having=Feature.FOLLOWERS)]
SLOWLY = "--replication.max-send-bytes-per-second=1MiB"


def fill(site: Site, node: Daemon, name: bytes) -> None:
    """Write 8 MiB that cannot be compressed."""
    pairs = {str(number): random.randbytes(64 << 10) for number in range(128)}
    site.client(node).table(name).update(pairs)


def assert_stopped(site: Site, nodes: Sequence[Daemon], reason: str, expected: Records) -> None:
    """Assert that the nodes keep the table unchanged, report why, and reject writes."""
    for node in nodes:
        here = site.client(node)
        wait_until(lambda here=here: not problem_of(here), "a connection to the leader")
        wait_for_state(here, "table", reason)
        with pytest.raises(FailedPrecondition, match="nothing was written"):
            here.table(TABLE).put("refused", "1")
    assert equal_records(nodes, TABLE) == expected


def following(site: Site, leader: Daemon) -> tuple[str, ...]:
    """Return the flags of a follower on which `compact` works."""
    return *site.following(leader), f"--replication.local-tables={SCRATCH}"


@pytest.fixture
def pair(site: Site, release: str) -> Pair:
    return Pair(site, release)


# Upgrading the directories of an old node in each replication state.


def test_followed_table_keeps_replicating(site: Site, pair: Pair, shutdown: str) -> None:
    leader, follower = pair.leader, pair.follower
    before = put(site, follower, "before")
    expected = records(leader, TABLE)
    shut_down(leader, shutdown)  # so that the follower cannot fetch the data again
    upgrade(follower, shutdown)
    assert records(follower, TABLE) == expected
    leader.start()
    mixed = put(site, follower, "mixed")
    upgrade(leader, shutdown)
    after = put(site, follower, "after")
    caught_up(leader, [follower])
    changes = [(b"before", before), (b"mixed", mixed), (b"after", after)]
    assert changes_since(site, follower, pair.revision, 3) == changes
    assert follower.stderr.count("copied table") == 1


def test_held_table_stays_held(site: Site, pair: Pair, shutdown: str) -> None:
    leader, follower = pair.leader, pair.follower
    assert site.client(follower).hold() == 1
    upgrade(follower, shutdown)
    revision = put(site, leader, "while held")
    put(site, leader, "key", b"other")
    caught_up(leader, [follower], b"other")
    assert_stopped(site, [follower], "is held", pair.records)
    assert site.client(follower).release("table") == 1
    caught_up(leader, [follower])
    assert changes_since(site, follower, pair.revision, 1) == [(b"while held", revision)]


def test_promoted_table_keeps_its_revisions(site: Site, pair: Pair, shutdown: str) -> None:
    leader, follower = pair.leader, pair.follower
    last = put(site, follower, "last")
    site.client(follower).hold()
    lost = put(site, leader, "lost")
    leader.kill_9()
    assert promote(site, follower) == {"table": last}
    before = put(site, follower, "before")
    expected = records(follower, TABLE)
    upgrade(follower, shutdown)
    assert records(follower, TABLE) == expected
    assert site.client(follower).replication().is_promoted
    after = put(site, follower, "after")
    assert lost < before < after
    changes = [(b"last", last), (b"before", before), (b"after", after)]
    assert changes_since(site, follower, pair.revision, 3) == changes
    with pytest.raises(OutOfRange, match=f"revision {last}"):
        changes_since(site, follower, lost, 1)
    table = site.client(follower).table(TABLE)
    table.replace({"other": "1"}, force=True)
    with pytest.raises(OutOfRange):
        table.get("last", at=lost)


def test_diverged_table_stays_stopped(site: Site, pair: Pair, shutdown: str) -> None:
    leader, follower = pair.leader, pair.follower
    assert leader.stop() == 0
    copy = shutil.copytree(leader.directory, site.directory / "copy")
    leader.start()
    put(site, follower, "lost")
    expected = records(follower, TABLE)
    put_back(leader, copy)
    reason = "changes that the leader has lost"
    wait_for_state(site.client(follower), "table", reason)
    leader.kill_9()  # so that the follower can only get its state from disk
    upgrade(follower, shutdown)
    wait_for_state(site.client(follower), "table", reason)
    leader.start()
    put(site, leader, "other history")
    assert_stopped(site, [follower], reason, expected)
    site.client(follower).tables.delete("table")
    assert b"lost" not in caught_up(leader, [follower])


def test_former_leader_stays_stepped_down(site: Site, pair: Pair, shutdown: str) -> None:
    former, promoted = pair.leader, pair.follower
    site.client(promoted).hold()
    lost = put(site, former, "lost")
    expected = records(former, TABLE)
    former.kill_9()
    assert promote(site, promoted) == {"table": pair.revision}
    put(site, promoted, "new")
    former.flags += site.following(promoted)
    former.start()
    reason = f"which has it up to revision {pair.revision}"
    wait_for_state(site.client(former), "table", reason)
    promoted.kill_9()  # so that the former leader can only get its state from disk
    upgrade(former, shutdown)
    wait_for_state(site.client(former), "table", reason)
    promoted.start()
    assert_stopped(site, [former], reason, expected)
    assert changes_since(site, former, pair.revision, 1) == [(b"lost", lost)]
    site.client(former).tables.delete("table")
    assert b"new" in caught_up(promoted, [former])
    # The former leader takes over again, and the revisions keep rising.
    last = put(site, former, "last")
    promoted.kill_9()
    assert promote(site, former) == {"table": last}
    assert put(site, former, "back") > last


def test_unfinished_copies_resume(site: Site, release: str, shutdown: str) -> None:
    """Interrupt the copy of one table while another table awaits its first copy."""
    leader, names = start_node(site, "leader", release, SLOWLY), (b"first", b"second")
    for name in names:
        fill(site, leader, name)
    one_at_a_time = "--replication.max-recovery-in-flight=1"
    follower = start_node(site, "follower", release, one_at_a_time, *site.following(leader))
    wait_until(lambda: data_bytes(follower) > 3 << 20, "a partial copy")
    leader.kill_9()
    assert "copied table" not in follower.stderr
    upgrade(follower, shutdown)
    for name in names:
        with pytest.raises(Unavailable, match="being copied"):
            site.client(follower, timeout_s=2).table(name).get("0")
    assert fetch(follower, "/readyz").status != 200
    leader.flags = leader.flags[:-1]
    leader.start()
    for name in names:
        caught_up(leader, [follower], name)
    wait_until(lambda: follower.stderr.count("which sent") == 2, "a log line for each copy")
    sent = sorted(map(int, re.findall(r"which sent (\d+) bytes", follower.stderr)))
    assert sent[0] < 8 << 20 < sent[1], "the interrupted copy restarted"
    for name in names:
        put(site, follower, "after", name)
        caught_up(leader, [follower], name)
    wait_until(lambda: fetch(follower, "/readyz").status == 200, "a ready follower")


def test_table_serves_until_its_new_copy_is_complete(
    site: Site, release: str, shutdown: str
) -> None:
    leader = start_node(site, "leader", release, SLOWLY)
    fill(site, leader, b"large")
    chunks = backup(leader, b"large")
    site.client(leader).tables.delete("large")
    put(site, leader, "replaced")
    follower = start_node(site, "follower", release, *site.following(leader))
    expected = caught_up(leader, [follower])
    restore(leader, TABLE, chunks)
    wait_until(lambda: data_bytes(follower) > 3 << 20, "a part of the new copy")
    leader.kill_9()
    upgrade(follower, shutdown)
    assert records(follower, TABLE) == expected
    leader.flags = leader.flags[:-1]
    leader.start()
    caught_up(leader, [follower])
    put(site, follower, "after")
    assert b"replaced" not in caught_up(leader, [follower])


def test_downgrade_of_a_held_follower(site: Site, release: str, pair: Pair, shutdown: str) -> None:
    leader, follower = pair.leader, pair.follower
    upgrade(follower)
    put(site, follower, "before")
    expected = records(leader, TABLE)
    assert site.client(follower).hold() == 1
    shut_down(follower, shutdown)
    put(site, leader, "while held")
    if downgrade(follower, release):
        assert_stopped(site, [follower], "is held", expected)
        shut_down(follower, shutdown)
    install(NEW, follower)
    follower.start()
    assert_stopped(site, [follower], "is held", expected)
    assert site.client(follower).release() == 1
    caught_up(leader, [follower])


# Follower clusters whose nodes run different versions.


def test_hold_new_table_and_new_copy_in_a_mixed_cluster(site: Site, release: str) -> None:
    leader = start_node(site, "leader", release)
    workload = Workload([leader])
    nodes = start_cluster(site, [release] * 3, *site.following(leader))

    def hold(node: Daemon) -> Records:
        expected = caught_up(leader, nodes)
        assert site.client(node).hold("table") == 1
        put(site, leader, "while held")
        return expected

    def resume(node: Daemon, expected: Records) -> None:
        assert_stopped(site, nodes, "is held", expected)
        assert site.client(node).release("table") == 1
        put(site, node, "after the release")

    # The first node is new, and the last one is old until the last stage. The table is held
    # from the end of each stage to the beginning of the next.
    held = hold(nodes[2])
    for stage, _ in enumerate(stages(nodes, TABLE)):
        resume(nodes[0], held)
        workload.write_everything(leader)
        resume(nodes[2], hold(nodes[0]))
        put(site, leader, "key", name := b"table %d" % stage)
        caught_up(leader, nodes, name)
        restore(leader, TABLE, backup(leader, name))  # the follower needs a new copy
        assert caught_up(leader, nodes).keys() == {b"key"}
        # With more than one table, the nodes would move the Raft leaders to balance them.
        site.client(leader).tables.delete(name.decode())
        site.client(nodes[1]).tables.delete(name.decode())
        held = hold(nodes[2])
    resume(nodes[0], held)
    caught_up(leader, nodes)


def test_snapshots_carry_the_state_of_a_follower(site: Site, release: str) -> None:
    leader = start_node(site, "leader", release)
    Workload([leader]).write_everything(leader)
    nodes = start_cluster(site, [release] * 3, *SHORT_LOG, *following(site, leader))
    caught_up(leader, nodes)
    group = group_of(nodes[0], TABLE)
    # First the only new node lags, and then the only old one.
    for upgraded, behind in (nodes[0], nodes[0]), (nodes[1], nodes[2]):
        upgrade(upgraded)
        others = [node for node in nodes if node is not behind]
        elect(nodes, others[0], TABLE)
        assert behind.stop() == 0
        compact(others, TABLE, writer=others[0])
        expected = caught_up(leader, others)
        assert site.client(others[0]).hold("table") == 1
        put(site, leader, "while held")
        start_from_snapshot(behind, group)
        elect(nodes, behind, TABLE)
        assert_stopped(site, nodes, "is held", expected)
        assert site.client(behind).release("table") == 1
        caught_up(leader, nodes)
    assert not [node for node in nodes if has_copied_again(node)]


@pytest.mark.parametrize("raft_leader", ["old", "new"])
@pytest.mark.parametrize("called", ["old", "new"])
def test_promotion_of_a_mixed_cluster(
    site: Site, release: str, called: str, raft_leader: str
) -> None:
    leader = start_node(site, "leader", release)
    first = put(site, leader, "first")
    # The third node misses the promotion, and gets a snapshot while the other version leads.
    versions = [release, NEW, NEW if raft_leader == "old" else release]
    nodes = start_cluster(site, versions, *SHORT_LOG, *following(site, leader))
    *others, behind = nodes
    by_age = {"old": nodes[0], "new": nodes[1]}
    caught_up(leader, nodes)
    last = put(site, leader, "last")
    expected = caught_up(leader, nodes)
    assert behind.stop() == 0
    elect(nodes, by_age[raft_leader], TABLE)
    leader.kill_9()
    assert promote(site, by_age[called]) == {"table": last}
    assert equal_records(others, TABLE) == expected
    changes = [(b"last", last), (b"old", put(site, nodes[0], "old"))]
    changes += [(b"new", newest := put(site, nodes[1], "new"))]
    for node in others:
        assert changes_since(site, node, first, 3) == changes

    compact(others, TABLE, writer=others[0])
    start_from_snapshot(behind, group_of(others[0], TABLE))
    elect(nodes, behind, TABLE)
    assert put(site, behind, "behind") > newest > last

    for node in nodes:
        if runs(node, release):
            upgrade(node)
    assert put(site, nodes[0], "upgraded") > newest
    assert equal_records(nodes, TABLE).items() > expected.items()
    for node in nodes:
        wait_until(lambda node=node: site.client(node).replication().is_promoted, "the promotion")


@pytest.mark.parametrize(("in_middle", "restores"), [("new", True), ("old", True), ("old", False)])
def test_chain_of_alternating_versions(
    site: Site, release: str, in_middle: str, restores: bool
) -> None:
    """Run an old follower of a new leader, and a new follower of an old leader."""
    outer, middle = (release, NEW) if in_middle == "new" else (NEW, release)
    root = start_node(site, "root", outer)
    workload = Workload([root])
    workload.write_everything(root)
    region = start_node(site, "region", middle, *site.following(root))
    edge = start_node(site, "edge", outer, *site.following(region))
    caught_up(root, [region, edge])
    workload.write_everything(root, region, edge)
    workload.expire_keys()
    workload.check()
    caught_up(root, [region, edge])
    if restores:
        restore(root, TABLE, backup(root, TABLE))
        caught_up(root, [region, edge])

    last = put(site, edge, "last")
    root.kill_9()
    if restores and not has(middle, Feature.REVISION_FLOORS):
        # It cannot continue above the revisions of a restored table.
        with pytest.raises(FailedPrecondition, match="revisions"):
            promote(site, region)
        upgrade(region)
    with site.client(edge).table(TABLE).watch() as watch:
        assert promote(site, region) == {"table": last}
        revision = put(site, edge, "promoted")
        assert next(watch).revision == revision > last
    assert caught_up(region, [edge])[b"last"].mod_revision == last
    assert state_of(site.client(edge), "table") == ""
