"""The tools of etcd's operators: etcdctl's jobs, probes and metrics, and the way back to etcd."""

import os
import subprocess
from pathlib import Path

import pytest

from regatta.etcd.pb import rpc_pb2
from regatta.etcd.pb.rpc_pb2 import AlarmRequest
from testing.compiled import ROOT
from testing.daemon import Daemon
from testing.etcd import Client, Etcd, etcd_url
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.auth import files
from tests.integration.daemon.scrape import Metrics
from tests.integration.etcd.calls import EVERYTHING, fill, once_available, refusal, state_of
from tests.integration.etcd.gateway import connected
from tests.integration.etcd.nodes import EtcdSite, command
from tests.integration.etcd.suites.programs import etcd_tool, needs_go

NO_SPACE = "RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded"


def etcdctl(node: Daemon, *words: object) -> subprocess.CompletedProcess[str]:
    words = [etcd_tool("etcdctl"), f"--endpoints={etcd_url(node)}", *map(str, words)]
    return subprocess.run(words, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)


def fails(node: Daemon, *words: object) -> str:
    done = subprocess.run(node.asking(*words), capture_output=True, text=True, check=False)
    assert done.returncode != 0
    return done.stdout + done.stderr


def metrics_of(node: Daemon) -> Metrics:
    with connected(node) as http:
        return Metrics(http.get("/metrics").body.decode())


def save(client: Client, path: Path) -> Path:
    path.write_bytes(b"".join(one.blob for one in client.snapshot()))
    return path


def test_probes_have_the_paths_and_texts_of_etcd(shared_daemon: Daemon, etcd: Client) -> None:
    check = etcd.channel.unary_unary("/grpc.health.v1.Health/Check")
    assert check(b"", timeout=TIMEOUT_S) == b"\x08\x01"
    expected = {
        "/livez/serializable_read": "ok\n",
        "/readyz/non_learner?verbose": "[+]non_learner ok\nok\n",
        "/readyz?verbose&exclude=data_corruption&exclude=serializable_read": (
            "[+]linearizable_read ok\nok\n"
        ),
    }
    with connected(shared_daemon) as http:
        assert {path: http.get(path).body.decode() for path in expected} == expected
        assert http.get("/livez/linearizable_read").status == 404


@pytest.mark.long
def test_probes_and_metrics_show_the_loss_of_the_leader(site: EtcdSite) -> None:
    site.start(*(nodes := site.cluster()))
    once_available(site.etcd(nodes[0]).put, key=b"a")
    before = [metrics_of(node) for node in nodes]
    assert sum(one("etcd_server_is_leader") for one in before) == 1
    assert before[0]("etcd_server_leader_changes_seen_total") >= 1
    assert before[0]("etcd_disk_wal_fsync_duration_seconds_count") > 0
    assert not before[0].labels("etcd_server_quota_backend_bytes")
    assert {
        label["grpc_service"][:2] for label in before[0].labels("grpc_server_handled_total")
    } == {
        "et",
        "v3",
    }
    nodes[1].kill_9(), nodes[2].kill_9()
    wait_until(lambda: not metrics_of(nodes[0])("etcd_server_has_leader"), "no leader")
    wait_until(
        lambda: metrics_of(nodes[0])("etcd_network_peer_sent_failures_total", To="2"), "a loss"
    )
    with connected(nodes[0]) as http:
        failed = http.get("/readyz/linearizable_read")
        assert (failed.status, failed.body[:28]) == (503, b"[-]linearizable_read failed:")
        assert http.get("/readyz?exclude=linearizable_read").status == 200


@pytest.mark.long
@pytest.mark.parametrize("remedy", ["delete", "raise", "disarm"])
def test_full_quota_raises_the_alarm_on_all_nodes(site: EtcdSite, remedy: str) -> None:
    site.start(*(nodes := site.cluster()))
    clients = [site.etcd(node) for node in nodes]
    once_available(clients[0].put, key=b"a", value=bytes(9000))
    command(nodes[0], "tables", "set-quota", "etcd", "--max-bytes=10000")
    assert not any(client.alarm().alarms for client in clients)
    used = site.client(nodes[0]).tables.quotas("etcd")[0].used_bytes
    for size in 2000, 100_000:  # native, and in Python
        assert refusal(clients[0].put, key=b"b", value=bytes(size)) == NO_SPACE
    for client in clients:
        client.range(key=b"a")
        status, (alarm,) = client.status(), client.alarm().alarms
        assert (alarm.alarm, alarm.memberID) == (rpc_pb2.NOSPACE, status.header.member_id)
        assert (status.dbSize, status.dbSizeQuota) == (used, 10_000)
        assert status.errors == [f"memberID:{alarm.memberID} alarm:NOSPACE "]
    metrics = metrics_of(nodes[1])
    assert metrics("etcd_mvcc_db_total_size_in_bytes") == used
    assert metrics("etcd_server_quota_backend_bytes") == 10_000
    if remedy == "delete":
        clients[0].delete_range(key=b"a")
    elif remedy == "raise":
        command(nodes[0], "tables", "set-quota", "etcd", "--max-bytes=20000")
    else:
        assert all(
            client.alarm(action=AlarmRequest.DEACTIVATE, alarm="NOSPACE").alarms
            for client in clients
        )
    for client in clients:
        client.range(key=b"a")
        assert not client.alarm().alarms


@needs_go
@pytest.mark.long
def test_scheduled_jobs_of_etcdctl_work(site: EtcdSite) -> None:
    node, snapshot = site.started("node"), site.directory / "snapshot.db"
    fill(client := site.etcd(node))
    for number in range(12):
        client.put(key=b"large/%d" % number, value=bytes([number]) * 1_000_000)
    saved = state_of(client)
    for job in (
        ["defrag"],
        ["defrag", "--cluster"],
        ["alarm", "disarm"],
        ["snapshot", "save", snapshot],
    ):
        done = etcdctl(node, *job)
        assert done.returncode == 0, done.stderr
    assert "equal to the table" in command(node, "backup", "--verify", snapshot)
    assert str(snapshot) in command(node, "restore", "--list", snapshot)
    last = client.put(key=b"later").header.revision
    other = site.started("other")
    command(other, "restore", snapshot)
    restored = site.etcd(other)
    assert once_available(state_of, restored) == saved
    assert last < restored.put(key=b"later").header.revision < 10**14
    site.client(other).restore(snapshot, as_name="copy")
    assert site.client(other).table("copy").get("plain").value == b"2"
    words = [etcd_tool("etcdutl"), "snapshot", "restore", snapshot, f"--data-dir={snapshot}.data"]
    assert subprocess.run(words, capture_output=True, check=False).returncode != 0


@pytest.mark.long
def test_snapshot_that_cannot_be_restored_is_explained(site: EtcdSite) -> None:
    node, path = site.started("node"), site.directory / "snapshot.db"
    fill(client := site.etcd(node))
    whole, before = save(client, path).read_bytes(), state_of(client)
    for data, problem in (
        (whole[:-1], "incomplete or corrupted"),
        (whole[:20], "incomplete or corrupted"),
        (whole.replace(b'"etcd"', b'"etce"'), "incomplete or corrupted"),
        (bytes(16) + b"\xed\xda\x0c\xed" + bytes(4096), "a snapshot of etcd itself"),
        (b"", "a file of `etcdctl snapshot save`"),
    ):
        path.write_bytes(data)
        assert problem in fails(node, "restore", path)
        assert problem in fails(node, "backup", "--verify", path)
    path.write_bytes(whole)
    assert "no such directory" in fails(node, "backup", path)
    assert "regatta restore" in fails(node, "load", "other", path)
    assert (path.read_bytes(), state_of(client)) == (whole, before)


@pytest.mark.long
def test_snapshot_needs_the_permission_for_backups(site: EtcdSite) -> None:
    whole = [{"rights": "read", "table": "etcd"}]
    part = [{"rights": ["read", "write"], "table": "etcd", "key-prefix": "a"}]
    subjects = {"whole": files.subject(whole, "whole"), "part": files.subject(part, "part")}
    access = files.write(site.directory / "access.yaml", subjects)
    path = site.directory / "snapshot.db"
    node = site.started("node", f"--api.access-filename={access}")
    assert save(site.etcd(node, [("token", "whole")]), path).stat().st_size % 512 == 32
    denied = "PERMISSION_DENIED", "etcdserver: permission denied"
    assert refusal(save, site.etcd(node, [("token", "part")]), path) == denied
    assert refusal(save, site.etcd(node), path)[1] == "etcdserver: user name is empty"
    node = site.started("token", "--maintenance.token=sesame")
    assert "--maintenance.token" in refusal(save, site.etcd(node), path)[1]
    save(site.etcd(node, [("token", "sesame")]), path)
    node = site.started("off", "--maintenance.enabled=false")
    assert refusal(save, site.etcd(node), path)[0] == "FAILED_PRECONDITION"


@needs_go
@pytest.mark.long
def test_way_back_in_the_manual(site: EtcdSite) -> None:
    node = site.started("node")
    fill(client := site.etcd(node))
    command(node, "backup", site.directory / "backup")
    command(node, "restore", site.directory / "backup")
    for number in range(3000):
        client.put(key=b"many/%d" % number, value=b"\0\xff%d" % number)
    kept = [(pair.key, pair.value) for pair in client.range(**EVERYTHING).kvs if not pair.lease]
    (site.directory / "etcd").mkdir()
    etcd = Etcd(site.directory / "etcd")
    site.stack.callback(etcd.kill_9)
    etcd.start()
    tools = ":".join(str(etcd_tool(name).parent) for name in ("etcdctl", "etcdutl"))
    variables = os.environ | {"PATH": f"{tools}:{os.environ['PATH']}"}
    script = str(ROOT / "docs/examples/back-to-etcd.sh")
    words = "bash", script, etcd_url(node), f"http://{etcd.address}"
    subprocess.run(words, cwd=site.directory, env=variables, check=True, timeout=4 * TIMEOUT_S)
    etcd.kill_9()
    (etcd.directory / "data").rename(site.directory / "temporary.etcd")
    (site.directory / "default.etcd").rename(etcd.directory / "data")
    etcd.start()
    with etcd.client() as back:
        assert [(pair.key, pair.value) for pair in back.range(**EVERYTHING).kvs] == kept
        assert (
            back.put(key=b"new").header.revision > client.range(key=b"a").header.revision > 10**13
        )
