"""What a directory and a bucket have in common: increments, retention and restore points."""

import json
import os
import shutil

import pytest

from regatta_client import Aborted, BackupListener, NotFound, backup_manifest
from regatta_client.backup_writer import BackupPolicy, BackupWriter
from regatta_client.blocking import backup
from regatta_client.blocking.restore import say
from regatta_client.pb.maintenance_pb2 import RestoreInfo
from regatta_client.restore_stream import id_of
from testing.daemon import Daemon, free_port
from testing.waiting import wait_until
from tests.integration.auth import files
from tests.integration.backups.sites import BackupSite, ReplacingListener, needs_weed, now_flag
from tests.integration.cli.user import failure
from tests.integration.daemon.backup_commands import LAST_BACKUP, fill
from tests.integration.daemon.node_calls import metrics
from tests.integration.replication.clusters import Site, swap, wait_until_equal

pytestmark = pytest.mark.long


def another_cluster(others: Site, name: str = "other", **options: object) -> Daemon:
    others.start(node := others.node(name, **options))
    return node


def at(node: Daemon) -> str:
    return f"--address=127.0.0.1:{node.port}"


@pytest.mark.parametrize("site", ["directory", pytest.param("s3", marks=needs_weed)], indirect=True)
def test_first_run_creates_what_is_missing(site: BackupSite) -> None:
    table = site.db.table("users")
    table.put("ada", "1")
    first = site.back_up("--incremental")
    table.put("bob", "2")
    assert site.back_up("--incremental") == first
    assert metrics(site.node)[LAST_BACKUP] > 0
    site.db.tables.delete("users")
    site.succeed("restore", f"--dir={site.url}/")
    assert dict(table.items()) == {b"ada": b"1", b"bob": b"2"}
    assert sorted(name.rpartition(".")[2] for name in site.names()) == ["bak", "changes", "json"]


def test_retention_keeps_newest_backups_and_foreign_files(site: BackupSite) -> None:
    table, kept = site.db.table("t"), []
    foreign = {"notes.txt", "t.bak", "running/other", "old/0123456789ab-1.bak"}
    for name in foreign:
        site.put(name, b"not ours")
    for number in range(3):
        table.put("key", f"full {number}")
        kept.append(site.back_up("--keep=5"))
        table.put("key", f"added {number}")
        site.back_up("--incremental")
    assert site.listed() == kept
    foreign.add(in_oldest := f"{kept[0]}/notes.bak")
    site.put(in_oldest, b"not ours")
    events = site.events("backup", site.url, "--incremental", "--keep=2")
    assert {"event": "deleted", "location": f"{site.url}/{kept[0]}"} in events
    assert (site.listed(), site.unlisted()) == (kept[1:], foreign)
    assert set(map(site.get, foreign)) == {b"not ours"}
    assert site.restored("t", backup=kept[1]) == {b"key": b"added 1"}
    assert site.restored("t") == {b"key": b"added 2"}


def test_full_backup_begins_once_it_is_due(site: BackupSite) -> None:
    site.db.table("t").put("key", "1")
    first = site.back_up("--incremental", "--full-every=24h")
    assert site.back_up("--full-every=1d", "--keep=1") == first
    second = site.back_up("--full-every=1ms")
    assert site.listed() == [first, second], "only --keep deletes a backup"
    events = site.events("backup", site.url, "--keep=1")
    deleted = {event["location"] for event in events if event["event"] == "deleted"}
    assert deleted == {f"{site.url}/{name}" for name in (first, second)}
    (third,) = site.listed()
    assert (third > second, site.unlisted()) == (True, set())


def test_backup_of_one_table_does_not_displace_the_others(site: BackupSite) -> None:
    for name in "one", "two":
        site.db.table(name).put("key", "old")
    first = site.back_up()
    site.db.table("one").put("key", "new")
    assert site.back_up("--table=one", "--keep=1") == first
    assert (site.restored("one"), site.restored("two")) == ({b"key": b"new"}, {b"key": b"old"})
    site.db.tables.delete("two")
    site.back_up("--incremental")
    assert site.back_up("--table=one", "--keep=1") == site.back_up("--table=one") == first
    site.succeed("restore", site.url, "--table=two")
    assert site.db.table("two")["key"] == b"old"
    assert site.back_up("--table=one", "--table=two", "--keep=1") != first


def test_backup_of_one_table_does_not_displace_older_backups_of_others(site):
    for name in "t", "gone":
        site.db.table(name).put("key", "1")
    first = site.back_up()
    site.db.tables.delete("gone")
    site.back_up("--keep=2")
    assert [first, site.back_up("--table=t", "--keep=1")] == site.listed()
    assert site.restored("gone") == {b"key": b"1"}


def test_run_fails_if_a_named_table_is_deleted_meanwhile(site):
    fill(site.node, b"large", 80, 1 << 19)
    site.db.table("small").put("key", "1")
    site.back_up()
    before, doomed = site.names(), ["large"]

    class Deleting(BackupListener):
        def progress(self, table, done_bytes, all_bytes):
            while doomed:
                site.db.tables.delete(doomed.pop())

    writer = BackupWriter(site.storage(), BackupPolicy(keep=1), BackupListener())
    with pytest.raises(NotFound, match="large: the table was deleted"):
        site.db.backup(writer, tables=["large", "small"], listener=Deleting())
    assert site.names() == before


def test_increment_does_not_build_on_a_backup_without_ttls(directory_site):
    site, table = directory_site, directory_site.db.table("t")
    table.put("key", "1", ttl_s=3600)
    site.back_up("--for-regatta")
    assert "taking a full backup" in site.succeed("backup", site.url, "--incremental").err
    assert site.succeed("backup", site.url, "--incremental").err == ""
    site.succeed("restore", site.url)
    assert next(table.scan()).deadline_ms


def test_backup_of_one_table_rotates_its_own_chains(site: BackupSite) -> None:
    site.db.table("other").put("key", "1")
    site.back_up()
    revisions = []
    for flags in ["--keep=2"], ["--full-every=1ms"], ["--full-every=1ms", "--keep=2", "--verify"]:
        revisions.append(site.db.table("t").put("key", str(len(revisions))).revision)
        site.back_up("--table=t", *flags)
    assert (len(site.names()), site.unlisted()) == (4, set())
    assert site.restored("t", f"--to={revisions[1]}") == {b"key": b"1"}
    site.db.tables.delete("t")
    site.db.tables.create("t")
    site.back_up("--table=t", "--keep=1")
    assert len(site.names()) == 4, "an empty table does not displace its last keys"
    assert site.restored("other") == {b"key": b"1"}


def test_time_or_revision_selects_the_backup(site: BackupSite) -> None:
    table, times, revisions = site.db.table("t"), {}, {}
    too_early = now_flag()
    table.put("key", "0")
    for values in ("a", "b"), ("c", "d"):
        site.back_up("--keep=2")
        for value in values:
            revisions[value] = table.put("key", value).revision
            site.succeed("get", "t", "key")  # so that the next time is in a later millisecond
            times[value] = now_flag()
            site.succeed("get", "t", "key")
        site.back_up("--incremental")
        table.put("key", "never saved")
        table.put("key", "never saved on its own")
        times[f"after {value}"] = now_flag()
    for value in "abcd":
        assert site.restored("t", times[value]) == {b"key": value.encode()}
    for value in "ac":
        assert site.restored("t", f"--to={revisions[value]}") == {b"key": value.encode()}
    assert "no backup covers" in site.succeed("restore", site.url, times["after b"]).err
    assert table["key"] == b"b"
    for flag, problem in (
        (times["after d"], "covers only"),
        (too_early, "is as old as"),
        ("--to=999999", "covers only"),
        (f"--to={revisions['b'] + 1}", f"restore to revision {revisions['b']} for the last saved"),
        ("--table=x", "has no table x"),
    ):
        assert problem in failure(site.run("restore", site.url, flag))[1]


@pytest.mark.parametrize("flag", ["--incremental", "--keep=5"])
def test_undo_revision_restores_the_state_before_a_swap(directory_site, flag: str) -> None:
    site, table = directory_site, directory_site.db.table("t")
    table.put("key", "old")
    site.back_up()
    table.put("key", "saved")
    site.back_up("--incremental")
    undo = swap(table) - 1
    swap(table, "again/")
    site.back_up(flag)
    table.put("key", "new")
    site.back_up("--incremental")
    assert site.restored("t", f"--to={undo}") == {b"key": b"saved"}
    assert "no key has changed" in site.succeed("restore", site.url, f"--to={undo}").err


def test_undo_revision_of_a_rollback_restores_the_swapped_keys(directory_site) -> None:
    site, table = directory_site, directory_site.db.table("t")
    large = swap(table)
    swap(table)
    before = dict(table.items())
    site.back_up()  # of a table that has not been written since a swap
    undo = table.rollback(large).written_revision - 1
    site.back_up("--incremental")
    assert site.restored("t", f"--to={undo}") == before


def test_undo_revision_is_rejected_if_a_write_was_not_saved(directory_site) -> None:
    site, table = directory_site, directory_site.db.table("t")
    saved = table.put("key", "saved").revision
    site.back_up()
    table.put("key", "never saved")
    undo = swap(table) - 1
    site.back_up("--incremental")
    message = failure(site.run("restore", site.url, f"--to={undo}"))[1]
    assert f"restore to revision {saved} for the last saved state" in message


@pytest.mark.parametrize("is_saved", [True, False])
def test_undo_revision_in_backup_of_follower(directory_site, others: Site, is_saved) -> None:
    site, table = directory_site, directory_site.db.table("t")
    table.put("key", "saved")
    others.start(follower := others.node("follower", *others.following(site.node)))
    wait_until_equal(site.db, copy := others.client(follower), "t")
    site.back_up(node=follower)
    if not is_saved:
        table.put("key", "never saved")
    undo = swap(table) - 1
    wait_until_equal(site.db, copy, "t")
    site.back_up("--incremental", node=follower)
    if is_saved:
        assert site.restored("t", f"--to={undo}") == {b"key": b"saved"}
    else:
        assert "last saved state" in failure(site.run("restore", site.url, f"--to={undo}"))[1]


def test_listed_time_restores_its_backup(site: BackupSite) -> None:
    for name in "one", "two":
        site.db.table(name).put("key", "saved")
    location = site.location(site.back_up())
    site.db.table("two").put("key", "later")
    header, line = site.succeed("backup", site.url, "--list").out.decode().splitlines()
    row = dict(zip(header.split(), line.split("  "), strict=False))
    assert row["BACKUP"] == location
    site.succeed("restore", site.url, f"--to={row['TO']}")
    assert site.db.table("two")["key"] == b"saved"


def test_incremental_run_keeps_points_of_deleted_and_replaced_tables(site: BackupSite) -> None:
    revisions = {name: site.db.table(name).put("key", "old").revision for name in ("gone", "reset")}
    first = site.back_up()
    before = now_flag()
    site.back_up("--incremental")
    for name in revisions:
        site.db.tables.delete(name)
    for name in "created", "reset":
        site.db.table(name).put("key", "new")
    for _ in range(2):
        assert site.back_up("--incremental", "--keep=1") == first

    def restored_names(*flags: str) -> list[str]:
        return [event["table"] for event in site.events("restore", site.url, *flags)[:-1]]

    for name, revision in revisions.items():
        assert site.restored(name, f"--to={revision}") == {b"key": b"old"}
    assert site.restored("gone") == {b"key": b"old"}
    assert restored_names() == ["created", "reset"]
    assert restored_names(before) == ["gone", "reset"]
    assert [site.db.table(name)["key"] for name in revisions] == [b"old"] * 2
    given_up = site.succeed("restore", site.url, before, "--give-up").out.decode()
    assert given_up.startswith("gone: no restore is in progress")


@pytest.mark.parametrize("harm", ["changed", "shortened", "deleted"])
def test_damaged_file_is_neither_restored_nor_continued(site: BackupSite, harm: str) -> None:
    table = site.db.table("t")
    table.put("key", "saved")
    site.back_up()
    (name,) = [name for name in site.names() if name.endswith(".bak")]
    table.put("key", "current")
    if harm == "deleted":
        site.delete(name)
    else:
        site.put(name, site.get(name)[:-1] + b"!" * (harm == "changed"))
    assert name.rpartition("/")[2] in failure(site.run("restore", site.url))[1]
    assert table["key"] == b"current"
    assert "taking a full backup" in site.succeed("backup", site.url, "--incremental").err
    assert site.restored("t") == {b"key": b"current"}
    assert site.succeed("backup", site.url, "--incremental", "--verify").err == ""


def test_backup_with_invalid_manifest_is_neither_counted_nor_deleted(site: BackupSite) -> None:
    site.db.table("t").put("key", "1")
    good, damaged, _ = (site.back_up("--keep=3") for _ in range(3))
    site.put(f"{damaged}/manifest.json", b"[")
    files = {name for name in site.names() if name.startswith(damaged)}
    assert "invalid manifest" in site.succeed("backup", site.url, "--incremental", "--keep=2").err
    assert site.listed()[0] == good
    site.back_up("--keep=1")
    assert len(site.listed()) == 1
    assert files < site.names()


@pytest.mark.parametrize("flags", [(), ("--incremental",), ("--keep=1",), ("--table=users",)])
def test_empty_node_changes_nothing(site: BackupSite, others: Site, flags: tuple[str]) -> None:
    site.db.table("users").put("ada", "1")
    site.back_up()
    before = {name: site.get(name) for name in site.names()}
    empty = another_cluster(others)
    others.client(empty).tables.create("users")
    done = site.run("backup", site.url, at(empty), *flags)
    assert (done.code, "the node has no keys" in done.err) == (1, True), done.err
    assert {name: site.get(name) for name in site.names()} == before
    assert metrics(empty)[LAST_BACKUP] == 0


def test_another_cluster_never_rotates_out_a_backup(site: BackupSite, others: Site) -> None:
    site.db.table("users").put("ada", "lost cluster")
    lost = site.back_up()
    other = another_cluster(others)
    others.client(other).table("users").put("ada", "other cluster")
    for flags in ["--incremental", "--keep=1"], ["--keep=1"], [], ["--table=users", "--keep=1"]:
        newest = site.back_up(*flags, node=other)
        assert site.listed()[0] == lost
    assert site.listed() == [lost, newest]
    first, second = site.events("backup", site.url, "--list")
    assert first["clusters"] != second["clusters"]
    assert "is from another cluster" in site.succeed("restore", site.url, "--as=copy").err
    assert site.restored("users", backup=lost) == {b"ada": b"lost cluster"}
    assert site.listed()[0] == lost != site.back_up("--keep=1")
    assert site.listed()[0] == newest, "each cluster rotates its own backups"


def test_recovered_cluster_never_rotates_out_a_backup(site, others):
    node, lost = nodes = [others.node(name, f"--raft.node-id={name}") for name in "12"]
    members = f"1=127.0.0.1:{node.raft_port},2=127.0.0.1:{lost.raft_port}"
    for other in nodes:
        other.flags += (f"--raft.initial-members={members}",)
    others.start(*nodes)
    others.client(node).table("users").put("ada", "1")
    before = site.back_up(node=node)
    for one in nodes:
        one.kill_9()
    node.flags += ("--raft.cluster-id=2",)
    site.succeed("recover", "--force-new-cluster", *node.command()[len(node.executable) :])
    node.flags = ("--raft.cluster-id=2", *others.membership(node))
    node.start()
    for flags in [], ["--keep=1"]:
        assert [before, site.back_up(*flags, node=node)] == site.listed()


@pytest.mark.parametrize("is_rebuilt", [True, False])
def test_unfinished_restore_does_not_hide_its_backup(site, others, is_rebuilt):
    site.db.table("a").put("key", "1")
    for number in range(24):
        site.db.table("b").put(str(number), os.urandom(1 << 20))
    first = site.back_up()
    site.db.tables.delete("b")
    db = others.client(node := another_cluster(others) if is_rebuilt else site.node)
    restore_id = id_of(site.reader().points(["b"], None)[0])

    class Interrupting(BackupListener):
        def progress(self, table, done_bytes, all_bytes):
            if done_bytes > 20 << 20:
                question = RestoreInfo(table=b"b", id=restore_id, asks=True)
                nodes = others.client(node)._nodes
                wait_until(lambda: say(nodes, question).position)
                raise InterruptedError

    with pytest.raises(InterruptedError):
        db.restore(site.reader(), listener=Interrupting())
    for flags in [], ["--incremental"], ["--table=b", "--keep=1"]:
        done = site.run("backup", site.url, at(node), *flags)
        assert (done.code, "restore is unfinished" in done.err) == (1, True), done.err
        db.table("b").put("of an application", "1")
    assert site.listed() == [first]
    site.succeed("restore", site.url, at(node))
    assert db.table("b").count() == 24
    site.back_up(node=node)


def test_unfinished_replacement_does_not_block_a_backup(directory_site):
    site, table = directory_site, directory_site.db.table("t")
    table.put("key", "1")
    first = site.back_up()
    site.db.tables.delete("t")

    def pairs():
        yield from ((str(number), bytes(1 << 20)) for number in range(24))
        assert site.back_up("--incremental") == first

    table.replace(pairs())
    assert (table.count(), site.restored("t")) == (24, {b"key": b"1"})  # as when it was deleted


def test_restore_names_tables_that_only_the_previous_cluster_had(site, others):
    for name in "ab":
        site.db.table(name).put("key", "1")
    site.back_up()
    site.succeed("restore", site.url, "--table=a", at(other := another_cluster(others)))
    site.back_up(node=other)
    assert "another cluster, and also has b" in site.succeed("restore", site.url, at(other)).err


def test_another_cluster_keeps_points_between_runs_without_keys(site, others):
    queue = site.db.table("queue")
    queue.put("job", "0")
    queue.delete("job")
    first = site.back_up()
    revision = queue.put("job", "1").revision
    queue.delete("job")
    site.back_up("--incremental")
    others.client(other := another_cluster(others)).table("users").put("ada", "1")
    for flags in [], ["--keep=1"]:
        site.back_up(*flags, node=other)
    assert site.restored("queue", f"--to={revision}", backup=first) == {b"job": b"1"}


def test_table_of_another_cluster_is_added_with_a_warning(site, others):
    site.db.table("a").put("key", "1")
    site.back_up()
    others.client(other := another_cluster(others)).table("b").put("key", "2")
    assert "another cluster" in site.succeed("backup", site.url, "--table=b", at(other)).err
    assert (site.restored("a"), site.restored("b")) == ({b"key": b"1"}, {b"key": b"2"})


@pytest.mark.parametrize("names", ["", "ab"], ids=["empty", "same tables"])
def test_run_fails_if_the_node_is_replaced_meanwhile(site, monkeypatch, names):
    monkeypatch.setattr(backup, "retry_s", 0.01)
    for name in "ab":
        site.db.table(name).put("key", "saved")
    site.back_up()
    before = {name: site.get(name) for name in site.names()}
    listener = ReplacingListener(site.node, site.db, names)
    with pytest.raises(Aborted, match="another cluster"):
        site.db.backup(
            BackupWriter(site.storage(), BackupPolicy(keep=1), listener), listener=listener
        )
    assert {name: site.get(name) for name in site.names()} == before
    assert metrics(site.node)[LAST_BACKUP] == 0


def test_emptied_cluster_does_not_rotate_out_its_last_keys(site: BackupSite) -> None:
    site.db.table("users").put("ada", "1")
    good = site.back_up()
    site.db.tables.delete("users")
    for flags in [], ["--keep=1"]:
        empty = site.back_up(*flags)
    assert site.listed() == [good, empty]
    site.succeed("restore", site.url, "--table=users")
    assert site.db.table("users")["ada"] == b"1"
    newest = site.back_up("--keep=1")
    assert site.listed() == [newest]


def test_follower_without_its_tables_is_not_backed_up(site: BackupSite, others: Site) -> None:
    site.db.table("users").put("ada", "1")
    unreachable = f"--replication.leader-address=127.0.0.1:{free_port()}"
    follower = others.node("follower", unreachable)
    follower.launch()
    follower.wait_for_line("not following the leader cluster")
    done = site.run("backup", site.url, at(follower))
    assert (done.code, "lacks tables of its leader" in done.err) == (5, True), done.err
    assert (site.names(), metrics(follower)[LAST_BACKUP]) == (set(), 0)
    follower.kill_9()
    follower.flags = others.following(site.node)
    follower.start()
    wait_until_equal(site.db, others.client(follower), "users")
    site.back_up(node=follower)
    assert site.restored("users") == {b"ada": b"1"}
    assert metrics(follower)[LAST_BACKUP] > 0


def test_new_table_gets_the_options_of_the_last_run(site: BackupSite, others: Site) -> None:
    for name in "secrets", "created", "used":
        site.db.table(name).put("password", "first")
    site.back_up()
    for name in "secrets", "created", "used":
        site.db.table(name).set_retention(0)
        site.db.tables.set_quota(name, max_bytes=1000, max_keys=1)
    site.back_up("--incremental")
    other = another_cluster(others)
    db = others.client(other)
    db.tables.create("created")
    db.table("used").put("password", "its own")
    assert site.succeed("restore", site.url, at(other)).err == ""
    found = {
        one.name: (db.table(one.name).history_status().retention_s, one.max_bytes, one.max_keys)
        for one in map(lambda name: db.tables.quotas(name)[0], ("secrets", "created", "used"))
    }
    assert found["secrets"] == found["created"] == (0, 1000, 1)
    assert found["used"][0] > 0
    assert not any(found["used"][1:])


def test_table_name_that_looks_like_an_escape_is_backed_up(directory_site):
    site, names = directory_site, [b"x\xff", rb"x\xff", rb"x\x5cxff", rb"x\x5c"]
    for name in names:
        site.db.table(name).put("key", name)
    site.back_up()
    for name in names:
        site.db.table(name).delete("key")
    site.succeed("restore", site.url)
    assert [site.db.table(name)["key"] for name in names] == names


def test_caller_with_fewer_permissions_drops_no_table(site, others, tmp_path):
    rules = {"all": {"rights": ["read", "write", "admin"]}, "one": {"rights": "read", "table": "t"}}
    subjects = {name: files.subject([rule], name) for name, rule in rules.items()}
    node = others.node("other", f"--api.access-filename={files.write(tmp_path / 'acl', subjects)}")
    node.start()
    db = others.client(node, token="all")
    for name in "t", "u":
        db.table(name).put("key", "old")
    db.backup(BackupWriter(site.storage(), BackupPolicy(), BackupListener()))
    db.table("t").put("key", "new")
    for policy in BackupPolicy(), BackupPolicy(keep=1), BackupPolicy(is_incremental=True):
        others.client(node, token="one").backup(
            BackupWriter(site.storage(), policy, BackupListener())
        )
    site.succeed("restore", site.url)
    assert [site.db.table(name)["key"] for name in "tu"] == [b"new", b"old"]
    own = site.listed()[-1]
    site.back_up()  # of another cluster
    for policy in BackupPolicy(), BackupPolicy(keep=1):
        others.client(node, token="one").backup(
            BackupWriter(site.storage(), policy, BackupListener())
        )
    assert site.restored("u", backup=own) == {b"key": b"old"}


@pytest.mark.parametrize(
    ("policy", "kept"),
    [
        (BackupPolicy(keep=1), "3"),
        (BackupPolicy(keep=2), "23"),
        (BackupPolicy(is_incremental=True, keep=1), "123"),
        (BackupPolicy(is_incremental=True, full_every_s=3600, keep=1), "123"),
        (BackupPolicy(is_incremental=True, full_every_s=1e-6, keep=1), "3"),
    ],
)
def test_unreadable_table_does_not_keep_deleted_ones(site, others, tmp_path, policy, kept):
    some = [{"rights": "read", "table": name} for name in "0123"]
    rules = {"all": [{"rights": ["read", "write", "admin"]}], "some": some}
    subjects = {name: files.subject(rule, name) for name, rule in rules.items()}
    node = others.node("other", f"--api.access-filename={files.write(tmp_path / 'acl', subjects)}")
    node.start()
    db, job = (others.client(node, token=name) for name in rules)
    for name in "0u":
        db.table(name).put("key", "1")
    db.backup(BackupWriter(site.storage(), policy, BackupListener()))
    for name in "123":
        db.table(name).put("key", "1")
        job.backup(BackupWriter(site.storage(), policy, BackupListener()))
        db.tables.delete(name)
    newest = site.reader().newest()
    assert (set(newest.tables), newest.table_names) == ({*"03u"}, {*kept, *"0u"})
    assert site.unlisted() == set()


def test_backup_with_missing_file_does_not_count(site):
    site.db.table("t").put("key", "1")
    good, damaged = (site.back_up("--keep=2") for _ in range(2))
    (table,) = site.reader().newest().chains
    site.delete(site.folder(damaged) + table.file_name)
    newest = site.back_up("--keep=2")
    assert site.listed() == [good, damaged, newest]
    assert [newest, site.back_up("--keep=2")] == site.listed()


def test_lost_manifest_is_reported_and_displaces_nothing(site):
    site.db.table("t").put("key", "1")
    kept, lost = (site.back_up("--keep=2") for _ in range(2))
    site.delete(f"{site.folder(lost)}manifest.json")
    for command in ["restore"], ["backup", "--verify"]:
        done = site.run(*command, site.url)
        assert (done.code, "has files, but no manifest.json" in done.err) == (1, True), done.err
    assert [kept, site.back_up()] == site.listed()


def test_clock_that_was_ahead_does_not_stop_full_backups(site, monkeypatch):
    site.db.table("t").put("key", "1")
    with monkeypatch.context() as patch:
        patch.setattr(backup_manifest, "now_ms", lambda: 4_000_000_000_000)
        site.db.backup(BackupWriter(site.storage(), BackupPolicy(), BackupListener()))
    assert site.listed() == [site.back_up("--full-every=1h")]
    assert site.listed() != [site.back_up("--full-every=1ms", "--keep=1")]


@pytest.mark.parametrize("run_count", [1, 2, 3])
def test_restore_outlasts_the_beginning_of_a_new_backup(site, run_count):
    for value in "first", "selected":
        site.db.table("t").put("key", value)
        site.back_up("--incremental")
    site.db.restore(reader := site.reader())
    for flag in ["--keep=3", "--incremental", "--keep=3"][:run_count]:  # these reuse file names
        site.db.table("t").put("key", "later")
        site.back_up(flag)
    site.db.restore(reader)
    assert site.db.table("t")["key"] == b"selected"


def test_top_manifest_of_directory_describes_newest_backup(directory_site: BackupSite) -> None:
    site = directory_site
    for value in "12":
        site.db.table("t").put("key", value)
        name = site.back_up("--keep=2")
        manifest = json.loads(site.get("manifest.json"))
        (table,) = manifest["tables"]
        assert (manifest["name"], table["index"]) == (name, site.db.table("t").revision)
        assert table["file_name"] in site.names()


def test_plain_run_replaces_only_previous_backup_in_directory(directory_site: BackupSite) -> None:
    site = directory_site
    for name in "one", "two":
        site.db.table(name).put("key", "1")
    kept, _ = (site.back_up("--keep=2") for _ in range(2))
    for flags in [], ["--table=one"], [], ["--table=two"]:
        newest = site.back_up(*flags)
        assert (site.listed(), len(site.names())) == ([kept, newest], 6)


def test_file_that_cannot_be_deleted_does_not_keep_others(directory_site, tmp_path):
    site = directory_site
    site.db.table("t").put("key", "1")
    stuck, linked, *_ = (site.back_up("--keep=4") for _ in range(4))
    site.delete(f"{stuck}/t.bak")
    site.put(foreign := f"{stuck}/t.bak/notes", b"")
    (site.directory / linked).symlink_to(shutil.move(site.directory / linked, tmp_path / "disk"))
    assert "cannot delete unused files" in site.succeed("backup", site.url, "--keep=1").err
    assert (site.unlisted(), os.listdir(tmp_path / "disk")) == ({foreign, "backup.lock"}, [])


def test_run_warns_if_it_cannot_add_its_table_to_the_newest_backup(directory_site, tmp_path):
    site = directory_site
    for name in "ab":
        site.db.table(name).put("key", "1")
    name = site.back_up()
    os.renames(site.directory.rename(tmp_path / "moved"), site.directory / name)  # as in a bucket
    assert "the new one lacks b" in site.succeed("backup", site.url, "--table=a").err
    assert site.restored("b") == {b"key": b"1"}


def test_manifest_of_another_program_is_left_alone(directory_site: BackupSite) -> None:
    site = directory_site
    site.put("manifest.json", b'{"name": "a web page"}')
    assert "invalid manifest" in failure(site.run("backup", site.url))[1]
    assert (site.names(), site.get("manifest.json")) == (
        {"manifest.json"},
        b'{"name": "a web page"}',
    )


def test_reader_finds_the_backup_that_a_concurrent_run_moves(directory_site) -> None:
    site = directory_site
    site.db.table("t").put("key", "value")
    names = [site.back_up("--keep=3"), site.back_up("--keep=3")]
    reader = site.reader()
    names.append(site.back_up("--keep=3"))
    assert [backup.name for backup in reader.backups()] == names[::-1]
