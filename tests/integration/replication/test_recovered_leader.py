"""Revisions keep rising after a leader cluster's recovery or restore; lost writes are detected."""

import shutil
from pathlib import Path

import pytest

from regatta_client import FailedPrecondition, OutOfRange
from testing.waiting import wait_until
from tests.integration.replication.clusters import (
    Site,
    problem_of,
    rewind,
    start_chain,
    state_of,
    wait_for_state,
    wait_until_equal,
    wait_until_followed,
)
from tests.integration.replication.directories import recover

pytestmark = pytest.mark.long


def test_fencing_tokens_rise_and_lost_writes_are_detected_after_recovery(site: Site) -> None:
    core = site.node("core")
    site.start(core, *(nodes := [site.node(name, leaders=(core,)) for name in ("behind", "ahead")]))
    there, behind, ahead = map(site.client, (core, *nodes))
    table = there.table("table")
    kept = table.put("kept", "1").revision
    wait_until_equal(there, behind, "table")
    behind.hold()
    assert core.stop() == 0
    survivor = site.directory / "survivor"
    shutil.copytree(core.directory, survivor)
    core.start()
    lost = max(table.put("lost", "1").revision for _ in range(30))
    with there.lock("job") as lock:  # in a table that the survivor lacks
        token = lock.token
    wait_until_equal(there, ahead, "table")
    with table.mirror() as mirror:
        core.kill_9()
        shutil.rmtree(core.directory)
        survivor.rename(core.directory)
        for _ in range(2):  # twice, as if the first run had been interrupted
            recover(core)
        core.start()
        assert lost < table.put("new", "1").revision < 2**53
        wait_until(lambda: set(mirror) == {b"kept", b"new"}, "the mirror's new state")
    assert table.get("kept").mod_revision == kept
    with there.lock("job") as lock:
        assert lock.token > token
    for since in kept, lost:
        with pytest.raises(OutOfRange), table.watch(since=since) as changes:
            next(changes)
    wait_for_state(ahead, "table", "changes that the leader has lost")
    assert "lost" in ahead.table("table")
    behind.release()
    wait_until_equal(there, behind, "table")


def test_followers_keep_tables_that_the_survivor_never_had(site: Site) -> None:
    (hub, eu, edge), (there, here, below) = start_chain(site, (), (), ())
    there.table("deleted").put("key", "1")
    wait_until_followed(below, "deleted")
    there.tables.delete("deleted")
    assert hub.stop() == 0
    shutil.copytree(hub.directory, survivor := site.directory / "survivor")
    hub.start()
    for name in "gone", "recreated":
        there.table(name).put("lost", "1")
        wait_until_followed(below, name)
    for node in hub, eu:
        node.kill_9()
    shutil.rmtree(hub.directory)
    survivor.rename(hub.directory)
    for _ in range(2):
        recover(hub)
    hub.start()
    there.table("recreated").put("new", "1")
    eu.start()
    for client, name in (here, "gone"), (here, "recreated"), (below, "gone"):
        wait_for_state(client, name, "changes that the leader has lost")
    assert "kept for a day" in state_of(here, "deleted")
    with pytest.raises(FailedPrecondition, match="rewind"):
        here.switchover()
    for node, names in (eu, ["gone", "recreated"]), (edge, ["gone"]):
        saved = rewind(node)
        assert {(name, "lost") for name in names} <= {(one["table"], one["key"]) for one in saved}
    wait_until_equal(there, below, "recreated")
    there.tables.delete("recreated")  # later deletions are not in doubt
    wait_for_state(here, "recreated", "kept for a day")
    wait_until_followed(here, "table")
    assert here.switchover().table_count == 1


def test_fencing_tokens_rise_across_restores_and_promotion(site: Site, tmp_path: Path) -> None:
    core, last = site.node("core"), site.node("last")
    site.start(core, last, region := site.node("region", leaders=(core,)))
    there, here, new = map(site.client, (core, region, last))
    there.table("table").put("key", "1")
    wait_until_equal(there, here, "table")
    for name in "first", "second":
        (tmp_path / name).mkdir()
    there.backup(tmp_path / "first")
    with here.table("table").mirror() as mirror:
        there.restore(tmp_path / "first")
        restored = there.table("table").put("restored", "1").revision
        wait_until(lambda: mirror.revision >= restored, "the mirror of the follower")
    wait_until_equal(there, here, "table")
    here.hold()
    assert region.stop() == 0
    with there.lock("job") as lock:  # in a table that the follower never receives
        tokens = [lock.token]
    core.kill_9()
    region.start()
    wait_until(lambda: problem_of(here), "the loss of the leader")
    here.promote(force=True)
    with here.lock("job") as lock:
        tokens.append(lock.token)
    here.backup(tmp_path / "second", tables=["table"])
    with here.lock("job") as lock:
        tokens.append(lock.token)
    written = here.table("table").put("after the backup", "1").revision
    new.restore(tmp_path / "second")
    with new.lock("job") as lock:
        tokens.append(lock.token)
    assert tokens == sorted(set(tokens))
    assert restored < written < new.table("table").get("key").mod_revision < 2**53
