"""A rewind saves the writes that the leader cluster lacks, and makes the tables follow again."""

import argparse
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from regatta.base.errors import StartError
from regatta.cli.client import rewinding
from regatta_client import FailedPrecondition
from testing.waiting import wait_until
from tests.integration.auth import files
from tests.integration.daemon.scrape import fetch
from tests.integration.replication.clusters import (
    SHORT_LOG,
    compact_beyond,
    content,
    problem_of,
    rewind,
    run,
    swap,
    wait_for_state,
    wait_until_equal,
    wait_until_followed,
)
from tests.integration.replication.directories import copy_directories, put_back

pytestmark = pytest.mark.long


class Split:
    """A hub with a follower, and a region that misses the hub's last writes and is promoted."""

    def __init__(self, site, *flags):
        self.site, self.hub = site, site.member("hub", *flags)
        self.eu, self.edge = (site.member(name, leaders=(self.hub,)) for name in ("eu", "edge"))
        site.start(self.hub, self.eu, self.edge)
        self.there, self.here, self.below = map(site.client, (self.hub, self.eu, self.edge))
        self.table = self.there.table("table")

    def cut_off(self):
        self.table.put("changed", "old")
        self.shared = self.table.put("deleted", "old").revision
        for client in self.here, self.below:  # a later copy would not have the single writes
            wait_until_followed(client, "table")
        self.eu.kill_9()

    def promote(self):
        wait_until_followed(self.below, "table")
        self.hub.kill_9()
        self.eu.start()
        self.here.promote()
        self.here.table("table").put("new", "1")
        self.hub.start()
        wait_for_state(self.there, "table", "run `regatta replication rewind`")
        wait_until(lambda: not problem_of(self.there), "the connection to the new leader")

    def run(self, node, *words):
        return run(node, "replication", "rewind", *words)


def summary(records):
    return [
        (record["event"], record["key"], (record["after"] or {}).get("value")) for record in records
    ]


@pytest.mark.parametrize("has_history", [True, False])
def test_old_leader_and_follower_that_was_ahead_are_rewound_while_reads_continue(site, has_history):
    split = Split(site, f"--history.retention={int(has_history)}h")
    split.cut_off()
    split.table.put("changed", "lost")
    split.table.delete("deleted")
    split.table.put("changed", "lost too")
    split.promote()
    expected = [
        ("changed", "changed", "lost"),
        ("deleted", "deleted", None),
        ("changed", "changed", "lost too"),
    ]

    def read(client):
        table, seen = client.table("table"), set()
        while not done.is_set():
            seen.add(table["changed"])
        return seen

    done = threading.Event()
    with ThreadPoolExecutor() as pool:
        readers = [pool.submit(read, client) for client in (split.there, split.below)]
        try:
            wait_for_state(split.below, "table", "must be rewound in cluster hub")
            assert "must be rewound in cluster hub" in split.run(split.edge, "--yes").stderr
            assert summary(rewind(split.hub)) == expected
            assert summary(rewind(split.edge)) == expected
        finally:
            done.set()
    assert all(reader.result() <= {b"lost too", b"old"} for reader in readers)
    for client in split.there, split.below:
        assert len(wait_until_equal(split.here, client, "table")) == 3
    assert ("rewound table" in split.hub.stderr) == has_history
    assert not split.there.replication().is_replaced
    assert split.there.status().errors == []
    assert "no table has writes" in split.run(split.hub).stdout


def test_rewind_keeps_ttls_and_handles_tables_without_shared_history(site):
    split = Split(site, *SHORT_LOG, "--history.retention=0s")
    split.there.table("ttls").put("key", "1", ttl_s=3600)
    wait_until_followed(split.here, "ttls")
    split.cut_off()
    split.there.table("ttls").touch("key", 7200)
    split.there.table("later").put(b"\xff", "only here")
    compact_beyond(split.table, split.shared)
    split.promote()
    records = rewind(split.hub)
    saved = [(record["table"], record["event"]) for record in records if record["table"] != "ttls"]
    assert saved == [("later", "present")] + [("table", "present")] * 32
    for name in "table", "ttls":
        wait_until_equal(split.here, split.there, name)
    assert [table.name for table in split.there.tables.list()] == ["table", "ttls"]


def test_follower_keeps_tables_that_were_created_after_the_last_shared_write(site):
    split = Split(site)
    split.edge.flags = (*site.following(split.hub, split.eu), *site.membership(split.edge))
    split.edge.restart()
    split.cut_off()
    split.there.tables.delete("table")
    for name in "both", "new", "table":
        split.there.table(name).put("lost", "1")
        wait_until_equal(split.there, split.below, name)
    split.hub.kill_9()
    split.eu.start()
    wait_for_state(split.below, "new", "kept for a day")  # it now follows eu, which is behind
    split.here.promote()
    split.here.table("both").put("other", "1")
    for name in "both", "new", "table":
        wait_for_state(split.below, name, "run `regatta replication rewind`")
    saved = [(table["table"], table["key"]) for table in rewind(split.edge)]
    assert saved == [("both", "lost"), ("new", "lost"), ("table", "lost")]
    for name in "both", "table":
        wait_until_equal(split.here, split.below, name)
    assert [table.name for table in split.below.tables.list()] == ["both", "table"]


@pytest.mark.parametrize("winner", ["eu", "edge"])
def test_one_of_two_promoted_clusters_is_rewound_to_the_other(site, winner):
    split = Split(site)
    split.cut_off()
    split.table.put("only at edge", "1")
    wait_until_followed(split.below, "table")
    split.hub.kill_9()
    split.eu.start()
    nodes, clients = {"eu": split.eu, "edge": split.edge}, {"eu": split.here, "edge": split.below}
    [loser] = nodes.keys() - {winner}
    written = {}
    for name, client in clients.items():
        client.promote(force=True)
        written[name] = client.table("table").put(name, "1").revision
    nodes[loser].flags += site.following(nodes[winner])
    nodes[loser].restart()
    for client in clients.values():
        wait_until(lambda client=client: "promoted too" in problem_of(client), "the warning")
        assert client.status().errors
    with clients[winner].table("table").watch(since=written[winner]) as watch:
        clients[winner].promote(force=True)
        for table in "table", "new":  # lock tokens rise
            assert clients[winner].table(table).put("won", "1").revision > written[loser]
        assert next(watch).key == b"won"
    wait_for_state(clients[loser], "table", "run `regatta replication rewind`")
    wait_until(lambda: not problem_of(clients[loser]), "the connection to the new leader")
    saved = [table["key"] for table in rewind(nodes[loser])]
    assert saved == (["eu"] if loser == "eu" else ["only at edge", "edge"])
    clients[loser].table("table").put("last", "1")
    wait_until_equal(clients[winner], clients[loser], "table")
    assert clients[winner].status().errors == []


def test_nothing_is_discarded_unless_it_is_saved_and_confirmed(site):
    split = Split(site)
    split.cut_off()
    split.table.put("lost", "1")
    split.promote()
    before, taken = content(split.there, "table"), site.directory / "taken"
    taken.write_text("earlier writes")
    assert "the leader lacks 1 write after" in split.run(split.hub, "--dry-run").stdout
    assert "Add --yes" in split.run(split.hub).stderr
    for path in taken, site.directory / "missing/file":
        assert "nothing was rewound" in split.run(split.hub, "--yes", f"--save={path}").stderr
    assert "not found" in split.run(split.hub, "--yes", "other").stderr
    assert taken.read_text() == "earlier writes"
    assert not list(split.hub.directory.glob("lost-writes-*"))
    assert content(split.there, "table") == before
    [(name, revision, *rest)] = split.there.divergence()
    assert (name, *rest) == ("table", split.shared, False)
    assert revision >= split.table.revision


@pytest.mark.parametrize("change", ["deletion", "quota"])
def test_nothing_is_rewound_if_the_leader_lacks_more_after_the_question(site, monkeypatch, change):
    split = Split(site)
    split.cut_off()
    split.table.put("lost", "1")
    split.promote()
    before, found = content(split.there, "table"), split.there.divergence()

    def described():
        return [(table.is_missing, table.lost_options) for table in split.there.divergence()]

    def confirm(_question):
        if change == "deletion":
            split.here.tables.delete("table")
        else:
            split.here.tables.set_quota("table", max_keys=100)
        wait_until(lambda: described() != [(False, found[0].lost_options)], "the change")
        return True

    monkeypatch.setattr(rewinding, "check_can_confirm", lambda: None)
    monkeypatch.setattr(rewinding, "is_confirmed", confirm)
    options = argparse.Namespace(
        format="text", tables=[], save=site.directory / "saved", yes=False, dry_run=False
    )
    with pytest.raises(StartError, match="nothing was rewound"):
        rewinding.rewind(split.there, options)
    assert content(split.there, "table") == before


@pytest.mark.parametrize("permissions", [["read"], ["read", "failover"]])
def test_only_failover_permission_stops_the_writes_of_an_old_leader(site, permissions):
    subjects = {
        "eu": files.subject([{"rights": permission} for permission in permissions], "eu"),
        "operator": files.subject(files.GRANTS["operator"], "operator"),
    }
    acl = f"--api.access-filename={files.write(site.directory / 'acl.yaml', subjects)}"
    hub = site.member("hub", acl)
    site.start(hub, eu := site.member("eu", "--replication.token=eu", leaders=(hub,)))
    there, here = site.client(hub, token="operator"), site.client(eu)
    there.table("table").put("key", "1")
    wait_until_followed(here, "table")
    eu.kill_9()
    there.table("table").put("lost", "1")  # otherwise the hub would soon rewind by itself
    hub.kill_9()
    eu.start()
    here.promote()
    hub.start()
    wait_until(lambda: there.replication().is_replaced, "the news of the promotion")
    assert "was promoted to replace" in there.status().errors[0]
    assert "regatta_replication_replaced 1.0" in fetch(hub, "/metrics").text
    if "failover" in permissions:
        with pytest.raises(FailedPrecondition, match="nothing was written"):
            there.table("table").put("key", "2")
    else:
        there.table("table").put("key", "2")


@pytest.mark.parametrize("retention_s", [None, 0], ids=["history", "no history"])
def test_swap_after_a_promotion_keeps_the_shared_history(site, retention_s):
    split = Split(site)
    split.cut_off()
    split.edge.kill_9()
    split.table.delete("deleted")
    split.hub.kill_9()
    split.eu.start()
    split.here.promote()
    split.here.table("table").set_retention(retention_s)
    for _ in range(2):
        swap(split.here.table("table"))
    split.edge.flags = (*site.following(split.eu), *site.membership(split.edge))
    site.start(split.edge, split.hub)
    wait_until_equal(split.here, split.below, "table")
    wait_for_state(split.there, "table", "run `regatta replication rewind`")
    wait_until(lambda: not problem_of(split.there), "the connection to the new leader")
    writes = [table for table in rewind(split.hub) if table["key"]]
    assert summary(writes) == [("deleted", "deleted", None)]
    wait_until_equal(split.here, split.there, "table")


def test_old_leader_that_returns_late_saves_only_its_lost_writes(site):
    split = Split(site)
    split.cut_off()
    split.edge.kill_9()
    split.table.delete("deleted")
    split.hub.kill_9()
    split.eu.flags += SHORT_LOG
    split.eu.start()
    split.here.promote()
    (table := split.here.table("table")).set_retention(0)
    compact_beyond(table, table.put("new", "1").revision)
    split.hub.start()
    wait_for_state(split.there, "table", "run `regatta replication rewind`")
    wait_until(lambda: not problem_of(split.there), "the connection to the new leader")
    writes = [table for table in rewind(split.hub) if table["key"]]
    assert summary(writes) == [("deleted", "deleted", None)]
    wait_until_equal(split.here, split.there, "table")


def test_lost_writes_below_a_rewound_relay_never_count_as_current(site, tmp_path):
    hub = site.member("hub")
    eu = site.member("eu", leaders=(hub,))
    site.start(hub, eu, edge := site.member("edge", leaders=(eu,)))
    there, here, below = map(site.client, (hub, eu, edge))
    names = [f"table-{number}" for number in range(8)]
    for name in names:
        there.table(name).put("key", "shared")
    there.backup(tmp_path / "backup")
    copy_directories(hub, tmp_path / "copy")
    site.client(hub).restore(tmp_path / "backup")
    for name in names:
        there.table(name).put("key", "lost")
        wait_until_equal(there, below, name)
    put_back(hub, tmp_path / "copy")
    wait_until(lambda: all(table.has_diverged for table in here.replication().tables), "the relay")
    rewound_s = time.monotonic()
    for name in names:
        here.rewind(name)

    def has_noticed():
        since_s, tables = time.monotonic() - rewound_s, below.replication().tables
        assert all(other.has_diverged or other.lag_s >= since_s for other in tables), tables
        return all(table.has_diverged for table in tables)

    wait_until(has_noticed, "the edge")
