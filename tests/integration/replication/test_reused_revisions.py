"""Readers notice a leader that went back to old directories, where the log alone does not tell."""

import json
import time
from functools import partial
from itertools import islice

import grpc
import pytest

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.cli.client.rewinding import wait_until_rewound
from regatta.etcd.watch_hub import failure_pause_s
from regatta_client import OutOfRange
from testing.etcd import add_etcd_port, etcd_client
from testing.nodes import make_nodes, running
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.cli.user import User, variables_of
from tests.integration.daemon.watches import Watch
from tests.integration.replication.clusters import (
    SHORT_LOG,
    compact_beyond,
    problem_of,
    swap,
    wait_for_state,
    wait_until_equal,
)
from tests.integration.replication.directories import copy_directories, put_back
from tests.integration.replication.two_clusters import Two

pytestmark = pytest.mark.long


@pytest.fixture
def two(site):
    return Two(site)


def lose(two, *keys):
    """Stop the follower with keys that the core has lost."""
    copy_directories(two.core, copy := two.site.directory / "copy")
    two.write(*keys)
    wait_until_equal(two.there(), two.here, "table")
    two.follower.kill_9()
    put_back(two.core, copy)


def rewind(two):
    """Rewind the follower, and return the keys that the command has saved."""
    wait_for_state(two.here, "table", "changes that the leader has lost")
    user, saved = User(two.site.directory, variables_of(two.follower)), two.site.directory / "saved"
    done = user.run("replication", "rewind", "--yes", f"--save={saved}")
    assert done.code == 0, done.err
    wait_until_equal(two.there(), two.here, "table")
    return {json.loads(line).get("key") for line in saved.read_text().splitlines()}


def position_of(node):
    """Return the fields with which a watch resumes after the current state."""
    with node.channel() as channel, Watch(channel, b"table") as watch:
        head = watch.next()
    assert head.written_ms
    written = {"written_revision": head.revision, "written_ms": head.written_ms}
    return {"resume_token": head.resume_token, **written}


def resumes(node, position, *, state):
    """Return whether a watch continues; with *state*, that of a mirror."""
    position = position | {"verify_written": state}
    with node.channel() as channel, Watch(channel, b"table", state=state, **position) as watch:
        try:
            return not watch.next().state_begin
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.OUT_OF_RANGE:
                raise
    return False


@pytest.mark.parametrize(("lost", "new"), [("a", ""), ("a", "x"), ("abc", ""), ("abc", "x")])
def test_raised_revision_does_not_hide_lost_writes(two, lost, new):
    lose(two, *lost)
    two.write(*new)
    two.there().tables.raise_revision("table", 1000)
    two.write(*new, "later")  # so the copy does not reveal the difference
    two.follower.start()
    assert rewind(two) >= set(lost)


def test_follower_without_lost_writes_follows_raised_revision(two):
    two.write("a", "b")
    two.there().table("table").delete("a")
    wait_until_equal(two.there(), two.here, "table")
    two.follower.kill_9()
    two.write("b", "c")
    two.there().tables.raise_revision("table", 1000)
    two.write("later")
    two.follower.start()
    assert len(wait_until_equal(two.there(), two.here, "table")) == 4


def test_rewind_saves_writes_whose_revisions_have_left_the_log(two):
    two.core.flags += SHORT_LOG
    lose(two, "lost")
    table = two.there().table("table")
    compact_beyond(table, table.put("other", "1").revision)
    two.follower.start()
    assert "lost" in rewind(two)


def test_readers_notice_a_rewind_that_ends_at_their_revision(two):
    lose(two, "lost")
    two.write("other")
    two.follower.start()
    assert two.keys() == [b"first", b"lost"]
    table, lost = two.here.table("table"), position_of(two.follower)
    with table.mirror() as mirror, table.watch(since=lost["written_revision"]) as watch:
        rewind(two)
        wait_until(lambda: list(mirror) == [b"first", b"other"], "the mirror to reload")
        with pytest.raises(OutOfRange):
            list(islice(iter(partial(watch.next_update, TIMEOUT_S), None), 10))
    current = position_of(two.core)
    assert current["resume_token"] == lost["resume_token"]
    assert not resumes(two.follower, lost, state=False)
    assert resumes(two.follower, current, state=True)
    two.follower.restart()
    for state in False, True:
        assert not resumes(two.follower, lost, state=state)
        assert resumes(two.follower, current, state=state)
    for node in two.core, two.follower:
        assert not resumes(node, {"resume_token": lost["resume_token"]}, state=True)


@pytest.mark.parametrize("later", ["nothing", "write", "promotion"])
def test_all_members_know_the_last_write_of_a_copy(site, later):
    site.start(core := site.node("core"))
    (there := site.client(core)).table("table").put("key", "1")
    (site.directory / "region").mkdir()
    nodes = make_nodes(site.directory / "region", 3, *site.following(core))
    for node in nodes:
        node.certificate = site.certificate
    with running(nodes):
        for client in (clients := list(map(site.client, nodes))):
            wait_until_equal(there, client, "table")
        # The first copy may have ended before the members knew each other's versions.
        there.backup(site.directory / "backup")
        there.restore(site.directory / "backup")
        copied = position_of(core)
        wait_until_equal(there, clients[0], "table")
        if later == "write":
            there.table("table").put("key", "2")
        for client in clients:
            wait_until_equal(there, client, "table")
        if later == "promotion":
            core.kill_9()
            wait_until(lambda: all(map(problem_of, clients)), "the loss of the leader")
            clients[0].promote()
        for node in nodes:
            assert resumes(node, copied, state=True)
            assert not resumes(node, copied | {"written_ms": copied["written_ms"] + 1}, state=False)


def test_rewind_does_not_wait_for_a_table_that_needs_another_one(two):
    lose(two, "lost")
    two.follower.start()
    wait_for_state(two.here, "table", "changes that the leader has lost")
    with pytest.raises(StartError, match="table table has more writes"):
        wait_until_rewound(two.here, ["table"])


def test_follower_of_a_rewound_follower_notices_that_it_is_ahead(two):
    two.site.start(edge := two.site.node("edge", leaders=(two.follower,)))
    copy_directories(two.core, copy := two.site.directory / "copy")
    two.write(*"abcde")
    wait_until_equal(two.there(), below := two.site.client(edge), "table")
    put_back(two.core, copy)
    rewind(two)
    wait_for_state(below, "table", "changes that the leader has lost")


def serve_etcd(two):
    for node in two.core, two.follower:
        add_etcd_port(node).flags += ("--etcd.table=table",)
    two.core.restart()
    with etcd_client(two.core) as etcd:
        etcd.put(key=b"first", value=b"2")


def test_etcd_watcher_continues_across_a_copy_without_changes(two):
    serve_etcd(two)
    two.follower.restart()
    wait_until_equal(two.there(), two.here, "table")
    with etcd_client(two.follower) as etcd, etcd.watch() as stream:
        stream.create(key=b"\0", range_end=b"\0")
        assert stream.receive().created
        revision = two.there().tables.raise_revision("table", 1000)
        wait_until(lambda: two.here.table("table").history_status().revision == revision)
        for _ in range(5):
            time.sleep(failure_pause_s)  # the hub gives up its watchers after this time
            stream.request_progress()
            assert not stream.receive().canceled


def test_etcd_watcher_notices_a_rewind_that_ends_at_its_revision(two):
    serve_etcd(two)
    lose(two, "lost")
    two.write("other")
    two.follower.start()
    with etcd_client(two.follower) as etcd, etcd.watch() as stream:
        stream.create(key=b"\0", range_end=b"\0")
        assert stream.receive().created
        rewind(two)
        two.write("later")
        assert stream.receive().compact_revision


@pytest.mark.parametrize("last", ["creation", "restore", "raise", "raise in both", "distant write"])
def test_watch_notices_lost_write_without_a_recent_write_in_the_log(site, tmp_path, last):
    site.start(node := site.node("core"))
    db = site.client(node)
    db.tables.create("table")
    table = db.table("table")
    if last != "creation":
        table.put("key", "1")
    if last == "restore":
        db.backup(tmp_path / "backup")
        db.restore(tmp_path / "backup")
    if last == "raise":
        db.tables.raise_revision("table", 1000)
    for _ in range(limits.searched_entries_max if last == "distant write" else 0):
        table.set_retention(3600)
    copy_directories(node, tmp_path / "copy")
    (db := site.client(node)).table("table").put("key", "lost")
    if last == "raise in both":
        db.tables.raise_revision("table", 1000)
    lost, state = position_of(node), last == "distant write"
    assert resumes(node, lost, state=state)
    put_back(node, tmp_path / "copy")
    above = 1000 if last == "raise in both" else 1  # either request uses a revision
    assert site.client(node).tables.raise_revision("table", above) == lost["written_revision"]
    assert not resumes(node, lost, state=state)


@pytest.mark.parametrize("retention_s", [None, 0], ids=["history", "no history"])
@pytest.mark.parametrize("lost_count", [1, 40], ids=["before the swap", "skipped by the swap"])
def test_swap_does_not_hide_lost_writes(two, lost_count, retention_s):
    lose(two, *(lost := {f"lost-{number}" for number in range(lost_count)}))
    two.there().table("table").set_retention(retention_s)
    for _ in range(2):
        swap(two.there().table("table"))
    two.follower.start()
    assert rewind(two) >= lost


def test_lost_swap_is_noticed_after_the_leader_has_swapped_again(two):
    copy_directories(two.core, copy := two.site.directory / "copy")
    swap(two.there().table("table"))
    two.write("lost")
    wait_until_equal(two.there(), two.here, "table")
    two.follower.kill_9()
    put_back(two.core, copy)
    for _ in range(2):
        swap(two.there().table("table"))
    two.follower.start()
    assert "lost" in rewind(two)
