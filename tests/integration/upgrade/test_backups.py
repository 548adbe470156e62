"""Incremental backups and restore points, between this version and earlier releases."""

import subprocess
from pathlib import Path

import pytest

from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S
from tests.integration.daemon.backup_commands import LAST_BACKUP
from tests.integration.daemon.node_calls import metrics
from tests.integration.replication.clusters import Site
from tests.integration.upgrade.nodes import start_cluster, start_node, upgrade
from tests.integration.upgrade.releases import NEW, executable

pytestmark = pytest.mark.long


def run(version: str, command: str, node: Daemon, directory: Path, *more: str) -> None:
    flags = f"--address=https://localhost:{node.port}", f"--ca={node.certificate.certificate_path}"
    words = [*executable(version), command, *flags, f"--dir={directory}", *more]
    done = subprocess.run(words, capture_output=True, text=True, timeout=TIMEOUT_S)
    assert done.returncode == 0, done.stderr


def test_release_restores_new_backup_whole_or_up_to_a_revision(site: Site, release: str) -> None:
    old, new = start_node(site, "old", release), start_node(site, "new", NEW)
    table, restored = site.client(new).table("table"), site.client(old).table("table")
    (directory := site.directory / "backup").mkdir()
    table.put("key", "1")
    run(NEW, "backup", new, directory)
    right = table.put("key", "2").revision
    table.put("key", "3")
    run(NEW, "backup", new, directory, "--incremental")
    run(release, "restore", old, directory)
    assert restored["key"] == b"3"
    run(NEW, "restore", old, directory, f"--to={right}")
    assert restored["key"] == b"2"
    table.put("key", "4")
    run(release, "backup", new, directory, "--incremental")
    with pytest.raises(ValueError, match="can only be restored whole"):
        site.client(new).restore(directory, to=right)
    run(NEW, "restore", old, directory)
    assert restored["key"] == b"4"


def test_backup_from_older_node_has_no_points(site: Site, release: str) -> None:
    node = start_node(site, "node", release)
    (directory := site.directory / "backup").mkdir()
    db = site.client(node)
    db.table("table").put("key", "1")
    db.backup(directory)
    early = db.table("table").put("key", "2").revision
    db.table("table").put("key", "3")
    db.backup(directory, incremental=True)
    with pytest.raises(ValueError, match="can only be restored whole"):
        db.restore(directory, to=early)
    upgrade(node)
    db = site.client(node)
    db.restore(directory, as_name="copy")
    assert db.table("copy")["key"] == b"3"
    db.backup(directory, tables=["table"], incremental=True)
    right = db.table("table").put("key", "4").revision
    db.table("table").put("key", "5")
    db.backup(directory, tables=["table"], incremental=True)
    with pytest.raises(ValueError, match="covers only revisions"):
        db.restore(directory, to=early)
    db.restore(directory, to=right)
    assert db.table("table")["key"] == b"4"


def test_backup_is_recorded_only_once_all_nodes_are_upgraded(site: Site, release: str) -> None:
    old, *new = start_cluster(site, [release, NEW, NEW])
    site.client(old).table("table").put("key", "1")
    (directory := site.directory / "backup").mkdir()
    for node in old, new[0]:
        run(NEW, "backup", node, directory)
    assert [metrics(node)[LAST_BACKUP] for node in new] == [0, 0]
    upgrade(old)
    run(NEW, "backup", old, directory)
    assert metrics(old)[LAST_BACKUP] > 0
