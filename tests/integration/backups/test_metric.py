"""The metric of a cluster's last complete backup."""

import hashlib
import json
import subprocess
import time
from pathlib import Path

import pytest

from regatta.pb.regatta_pb2 import ReplaceMemberRequest
from testing.daemon import Daemon
from testing.nodes import call_members, cluster, make_joining_node, running
from testing.waiting import wait_until
from tests.integration.daemon.backup_commands import LAST_BACKUP, fill, run
from tests.integration.daemon.node_calls import metrics

pytestmark = pytest.mark.long


def last_backup_s(node: Daemon) -> float:
    return metrics(node)[LAST_BACKUP]


def test_standalone_node_records_only_complete_backups(tmp_path: Path) -> None:
    with cluster(tmp_path, 1) as (node,):
        fill(node, b"one", 3, 10)
        assert run("backup", node, tmp_path / "b", "--table=one")[0] == 0
        (tmp_path / "b/manifest.json.part").mkdir()  # so the manifest cannot be written
        assert run("backup", node, tmp_path / "b")[0] == 1
        assert last_backup_s(node) == 0
        (tmp_path / "b/manifest.json.part").rmdir()
        for flags in (), ("--incremental",):
            before_s = time.time()
            assert run("backup", node, tmp_path / "b", *flags)[0] == 0
            recorded_s = last_backup_s(node)
            assert before_s <= recorded_s <= time.time()
        node.kill_9()
        node.start()
        assert last_backup_s(node) == recorded_s
        assert metrics(node)["regatta_tables"] == 1


def test_time_survives_restart_of_all_nodes_and_reaches_replacement(tmp_path: Path) -> None:
    with cluster(tmp_path, 3) as nodes:
        fill(nodes[0], b"one", 3, 10)
        assert run("backup", nodes[2], tmp_path / "b")[0] == 0
        recorded_s = last_backup_s(nodes[2])
        assert recorded_s > 0
        for node in nodes:
            node.kill_9()
        new = make_joining_node(nodes, 4)
        with running(nodes[:2]):
            wait_until(lambda: [last_backup_s(node) for node in nodes[:2]] == [recorded_s] * 2)
            request = ReplaceMemberRequest(id=3, new_id=4, new_address=f"127.0.0.1:{new.raft_port}")
            call_members(nodes[0], "Replace", request)
            with running([new]):
                assert last_backup_s(new) == recorded_s


def test_only_reader_of_all_tables_records_a_backup(tmp_path: Path) -> None:
    grants = {
        "writer": {"rights": "write"},
        "partial": {"rights": "read", "table": "one"},
        "reader": {"rights": "read"},
    }
    subjects = {
        name: {"token-sha256": hashlib.sha256(name.encode()).hexdigest(), "grants": [grant]}
        for name, grant in grants.items()
    }
    (acl := tmp_path / "acl.yaml").write_text(json.dumps(subjects))
    with cluster(tmp_path, 1, f"--api.access-filename={acl}") as (node,):
        subprocess.run(node.asking("put", "one", "key", "1", "--token=writer"), check=True)
        for subject in "partial", "reader":
            code, output = run("backup", node, tmp_path / "b", f"--token={subject}")
            assert (code, output.splitlines()[1:]) == (0, ["backed up 1 table"])
            assert bool(last_backup_s(node)) == (subject == "reader")
