"""Checks that every kind of state that a release stores survives an upgrade and a downgrade."""

from typing import Any

import pytest

from regatta_client import Compacted, ResourceExhausted
from testing.daemon import Daemon
from testing.etcd import add_etcd_port, etcd_client
from tests.integration.daemon.backup_commands import LAST_BACKUP
from tests.integration.daemon.node_calls import metrics
from tests.integration.etcd import calls as etcd
from tests.integration.replication.clusters import Site, wait_for_state, wait_until_followed
from tests.integration.upgrade.following import caught_up, put
from tests.integration.upgrade.nodes import records, run_command, shut_down
from tests.integration.upgrade.releases import (
    NEW,
    Feature,
    for_releases,
    has_current_format,
    install,
)
from tests.integration.upgrade.writes import TABLE, Workload

STORED = (
    Feature.HISTORY
    | Feature.REPLACEMENTS
    | Feature.ETCD_API
    | Feature.SWITCHOVERS
    | Feature.BACKUP_RECORD
)
pytestmark = pytest.mark.long
NAMES = "table", "notes", "limited", "held", "etcd"
RETENTION_S = 7200


class Clusters:
    """Runs two clusters of a release that have switched over, and have every kind of state.

    The roles contradict the flags, so a node can only get its role from its directories.
    """

    def __init__(self, site: Site, release: str) -> None:
        self.site = site
        self.follower = site.member("former")
        self.leader = site.member("successor", leaders=(self.follower,))
        self.nodes = self.leader, self.follower
        for node in self.follower, self.leader:
            install(release, add_etcd_port(node))
            node.start()
        self._store_before_switchover(self.follower)
        wait_until_followed(site.client(self.leader), *NAMES)
        assert site.client(self.leader).switchover().former_leader == "former"
        self._store_history(self.leader)
        wait_until_followed(site.client(self.follower), *NAMES)
        assert site.client(self.follower).hold("held") == 1
        put(site, self.leader, "while held", b"held")

        db = site.client(self.leader)
        db.table("deleted").put("key", "1")
        caught_up(self.leader, [self.follower], b"deleted")
        db.tables.delete("deleted")
        self.backup = site.directory / "backup"
        self.backup.mkdir()
        run_command(release, "backup", self.leader, self.backup)

    def _store_before_switchover(self, node: Daemon) -> None:
        Workload([node]).write_everything(node)
        for name in b"notes", b"limited", b"held":
            put(self.site, node, "key", name)
        db = self.site.client(node)
        db.tables.set_quota("limited", max_bytes=1 << 20, max_keys=1)
        db.table("notes").set_retention(RETENTION_S)
        with etcd_client(node) as client:
            etcd.once_available(client.range, key=b"a")
            self.lease = etcd.fill(client)

    def _store_history(self, node: Daemon) -> None:
        notes = self.site.client(node).table("notes")
        self.dropped, self.oldest = (notes.put("key", value).revision for value in "23")
        notes.compact(self.oldest)
        notes.put("key", "4")
        notes.touch("key", 3600, add_ttl=True)
        notes.replace({"other": "1"}, force=True)

    def state_of(self, node: Daemon) -> dict[str, Any]:
        """Return everything that a node has stored, in a form that a restart does not change."""
        db = self.site.client(node)
        found: dict[str, Any] = {name: records(node, name.encode()) for name in NAMES}
        notes = db.table("notes")
        history = notes.history_status()
        with etcd_client(node) as client:
            key_space = etcd.once_available(etcd.state_of, client)
        return found | {
            "tables": db.tables.list(),
            "history": list(notes.history()),
            "earlier records": list(notes.scan(at=self.oldest)),
            "retention": (history.retention_s, history.is_default, history.oldest_revision),
            "quotas": db.tables.quotas(),
            "key space": key_space,
            "last backup": metrics(node)[LAST_BACKUP],
        }

    def check(self, expected: list[dict[str, Any]]) -> None:
        """Assert that the nodes have their states and their roles."""
        assert list(map(self.state_of, self.nodes)) == expected
        there, here = map(self.site.client, self.nodes)
        assert there.replication().leader == ""
        assert here.replication().leader.endswith(f":{self.leader.port}")
        wait_for_state(here, "held", "is held")
        wait_until_followed(here, "table", "notes", "limited", "etcd")
        for db in there, here:
            with pytest.raises(ResourceExhausted, match="quota of 1 key"):
                db.table("limited").put("excess", "1")
            with pytest.raises(Compacted):
                db.table("notes").get("key", at=self.dropped)


@for_releases(having=STORED)
def test_every_kind_of_state_survives(site: Site, release: str, shutdown: str) -> None:
    clusters = Clusters(site, release)
    leader, follower = nodes = clusters.nodes
    expected = list(map(clusters.state_of, nodes))
    assert expected[0]["last backup"] > 0
    for state in expected:
        assert state["retention"] == (RETENTION_S, False, clusters.oldest)
        assert {"put", "ttl-added", "delete"} <= {change.kind for change in state["history"]}
        assert state["key space"].leases[clusters.lease].keys == [b"a", b"b"]
    copy_counts = [node.stderr.count("copied table") for node in nodes]

    for version in (NEW, release, NEW) if has_current_format(release) else (NEW,):
        for node in nodes:
            shut_down(node, shutdown)
        # The follower starts alone, so that it cannot fetch anything from the leader.
        install(version, *nodes)
        follower.start()
        assert {name: records(follower, name.encode()) for name in NAMES} == {
            name: expected[1][name] for name in NAMES
        }
        leader.start()
        clusters.check(expected)
    assert [node.stderr.count("copied table") for node in nodes] == copy_counts

    # The new version can also continue from each kind of state.
    there, here = map(site.client, nodes)
    assert here.release("held") == 1
    assert b"while held" in caught_up(leader, [follower], b"held")
    there.table("notes").rollback(clusters.oldest)
    assert caught_up(leader, [follower], b"notes")[b"key"].value == b"3"
    assert there.undelete_table("deleted").key_count == 1
    with etcd_client(follower) as client:
        client.lease_revoke(ID=clusters.lease)
        assert etcd.get(client, b"a") is None
    run_command(NEW, "backup", leader, clusters.backup, "--incremental")
    assert metrics(leader)[LAST_BACKUP] > expected[0]["last backup"]
    last = put(site, leader, "last")
    wait_until_followed(here, *NAMES, "deleted")
    assert here.switchover().former_leader == "successor"
    assert put(site, leader, "back") > last
    assert b"back" in caught_up(follower, [leader], TABLE)
