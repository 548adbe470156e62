"""Helm installs, scales and upgrades the chart, whose pods run as processes in namespaces.

The API server stores its objects in Regatta, and enforces the restricted Pod Security level.
"""

import hashlib
import itertools
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta.cluster.replica_set.scaling import absent_s
from testing.kubernetes.control_plane import ControlPlane, control_plane, missing_programs
from testing.kubernetes.kubelet import Kubelet, kubelet
from testing.kubernetes.pod_network import missing_permission
from testing.program import ProgramError
from testing.s3 import S3Server
from testing.waiting import wait_until
from tests.integration.deploy.releases import CHART, Release

MISSING = missing_programs() or missing_permission()
pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(1200),
    pytest.mark.xdist_group("kubernetes"),
    pytest.mark.skipif(bool(MISSING), reason=MISSING),
]
numbers = itertools.count(1)


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    with control_plane(tmp_path_factory.mktemp("kubernetes")) as found:
        yield found


@pytest.fixture(scope="module")
def machine(plane: ControlPlane) -> Iterator[Kubelet]:
    with kubelet(plane, plane.directory / "machine") as found:
        yield found


@pytest.fixture
def hub(plane: ControlPlane, machine: Kubelet) -> Iterator[Release]:
    """A release in a namespace of its own, not yet installed."""
    namespace = f"kv-{next(numbers)}"
    plane.create_namespace(namespace)
    yield Release(plane, machine, namespace, "hub")
    machine.pending.clear()
    plane.call("DELETE", f"/api/v1/namespaces/{namespace}")


def assert_no_write_lost(hub: Release, count: int) -> None:
    """Check that writes still succeed, and that every node has all acknowledged ones."""
    before = len(hub.acknowledged())
    wait_until(lambda: len(hub.acknowledged()) > before + 30, hub.logs)
    acknowledged = hub.acknowledged()
    for ordinal in range(count):
        assert acknowledged - hub.stored(ordinal) == set()


def test_release_is_scaled_upgraded_and_repaired_under_load(hub: Release) -> None:
    hub.apply(replicas=1)
    first = hub.pod(0)
    hub.start_writer()
    assert_no_write_lost(hub, 1)
    for count in (3, 5, 3):
        hub.apply(replicas=count)
        assert hub.settled(count) == list(range(1, count + 1))
        assert_no_write_lost(hub, count)
    assert (hub.pod(0), first.restart_count) == (first, 0)

    follower = {
        "leaderAddresses": [f"{hub.host}:8443"],
        "caSecret": "hub-regatta-tls",
        "tokenSecret": "hub-regatta-acl",
    }
    region = Release(hub.plane, hub.kubelet, hub.namespace, "eu")
    region.apply(follower=follower)
    assert region.settled(3) == [1, 2, 3]

    before = [hub.pod(ordinal) for ordinal in range(3)]
    hub.apply(image={"tag": "next"}, config={"history": {"max-bytes": 2**30}})
    assert hub.settled(3) == [1, 2, 3]
    assert all(pod.is_deleted for pod in before)
    assert hub.pod(0).object["spec"]["containers"][0]["image"] == "regatta:next"
    assert_no_write_lost(hub, 3)

    hub.delete_pods(0, volumes=True)
    assert hub.settled(3) == [2, 3, 11]
    assert_no_write_lost(hub, 3)

    hub.apply(replicas=5)  # the new pods find the volumes of removed members
    assert hub.settled(5) == [2, 3, 11, 14, 15]
    hub.helm("rollback", hub.name)
    assert hub.settled(3) == [2, 3, 11]
    assert_no_write_lost(hub, 3)

    acknowledged = hub.acknowledged()
    for ordinal in range(3):
        wait_until(lambda one=ordinal: acknowledged <= region.stored(one), hub.logs)
    hub.pod("writer").send_signal(signal.SIGKILL)
    failed = hub.pod("writer").log_path.read_text().count("failed:")
    print(f"{len(acknowledged)} writes were acknowledged and kept; {failed} failed")


def lose_first_volume_during_outage(hub: Release) -> None:
    hub.kubelet.pending |= {"hub-regatta-1", "hub-regatta-2"}
    hub.delete_pods(1, 2)
    hub.delete_pods(0, volumes=True)


def assert_only_first_cluster_returns(hub: Release) -> None:
    """Check that the empty pod waits, and joins the others once they are back."""
    wait_until(lambda: "cannot check for data at hub-regatta-1." in hub.logs(), hub.logs)
    wait_until(lambda: "no other replica with data" in hub.problem(0), hub.logs)
    hub.apply(replicas=3, wait=False)
    hub.kubelet.pending.clear()
    assert hub.settled(3) == [2, 3, 11]
    assert hub.regatta("get", "t", "key") == "value"


def test_upgrade_after_kubectl_scale_forms_no_second_cluster(hub: Release) -> None:
    hub.apply(replicas=1)
    hub.regatta("put", "t", "key", "value")
    path = f"/apis/apps/v1/namespaces/{hub.namespace}/statefulsets/hub-regatta/scale"
    hub.plane.call("PATCH", path, {"spec": {"replicas": 3}})
    assert hub.settled(3) == [1, 2, 3]
    lose_first_volume_during_outage(hub)
    hub.plane.call("PATCH", path, {"spec": {"replicas": 1}})
    hub.apply(wait=False)
    assert_only_first_cluster_returns(hub)


def test_new_installation_continues_with_all_volumes_or_not_at_all(hub: Release) -> None:
    hub.apply()
    hub.regatta("put", "t", "key", "value")
    hub.helm("uninstall", hub.name)
    with pytest.raises(ProgramError, match="data-hub-regatta-2 is left from an earlier"):
        hub.apply(replicas=1)
    hub.apply(replicas=3)
    assert hub.settled(3) == [1, 2, 3]
    assert hub.regatta("get", "t", "key") == "value"


def test_rollback_to_one_replica_forms_no_second_cluster(hub: Release) -> None:
    hub.apply(replicas=1)
    hub.regatta("put", "t", "key", "value")
    hub.apply(replicas=3)
    assert hub.settled(3) == [1, 2, 3]  # pods are ready before they can vote
    lose_first_volume_during_outage(hub)

    rollback = "rollback", hub.name, 1, f"--namespace={hub.namespace}"
    hook_wait = f"--timeout={2 * absent_s}s"
    assert hub.plane.helm(*rollback, hook_wait, check=False).returncode
    wait_until(lambda: "waiting: no member of the cluster responds" in hub.logs(), hub.logs)
    assert "nothing was changed" not in hub.logs()

    hub.plane.helm(*rollback, "--no-hooks")
    assert_only_first_cluster_returns(hub)


def test_upgrade_repairs_failed_installation(hub: Release) -> None:
    hub.apply(replicas=1, config={"api": {"workers": "many"}}, wait=False)
    wait_until(lambda: hub.pod(0).restart_count, hub.logs)
    hub.apply(config={})
    assert hub.settled(1) == [1]


def test_cluster_is_recovered_from_last_volume(hub: Release) -> None:
    hub.apply()
    hub.regatta("put", "t", "key", "value", ordinal=1)
    hub.delete_pods(0, 2, volumes=True)

    hub.apply(maintenance=True, wait=False)
    hub.delete_pods(0, 1, 2)
    wait_until(lambda: hub.pod(1).is_ready)
    hub.regatta("check", ordinal=1)
    hub.regatta("recover", "--force-new-cluster", "--raft.cluster-id=2", ordinal=1)
    hub.apply(maintenance=False, clusterId=2, wait=False)
    hub.delete_pods(0, 1, 2)
    assert hub.settled(3) == [2, 11, 13]
    assert hub.regatta("get", "t", "key") == "value"


def test_defaults_require_tls_and_token_and_upgrade_keeps_both(hub: Release) -> None:
    def secret(name: str) -> dict[str, str]:
        return hub.plane.get(hub.namespace, f"secrets/hub-regatta-{name}")["data"]

    hub.apply(replicas=1)
    pod = hub.pod(0)
    assert " healthy " in hub.regatta("status", "--all")
    assert pod.execute("regatta", "put", "t", "k", "v", "--token=wrong").returncode == 6
    backup_token = "--token-file=/etc/regatta/acl/backup-token"
    assert pod.execute("regatta", "put", "t", "k", "v", backup_token).returncode == 6
    assert pod.execute("touch", "/etc/file").stderr.endswith("Read-only file system\n")
    assert '"level":"warn"' not in pod.log_path.read_text()

    before = {name: secret(name) for name in ("ca", "peer-tls", "tls", "acl")}
    hub.apply()
    assert {name: secret(name) for name in before} == before

    token_hash = hashlib.sha256(b"secret").hexdigest()
    subject = {"token-sha256": token_hash, "grants": [{"rights": ["write"], "table": "t"}]}
    hub.apply(acl={"subjects": {"app": subject}}, tls={"extraNames": ["kv.example.com", "::1"]})
    wait_until(
        lambda: not pod.execute("regatta", "put", "t", "k", "v", "--token=secret").returncode
    )
    assert secret("tls")["ca.crt"] == before["tls"]["ca.crt"]
    assert secret("tls")["tls.crt"] != before["tls"]["tls.crt"]
    assert not pod.is_deleted


def test_namespace_rejects_privileged_pods(hub: Release) -> None:
    values = "--set=podSecurityContext.runAsNonRoot=false,podSecurityContext.runAsUser=0"
    done = hub.plane.helm("install", "hub", CHART, f"--namespace={hub.namespace}", values)
    assert "would violate PodSecurity" in done.stderr
    wait_until(lambda: "violates PodSecurity" in str(hub.plane.get(hub.namespace, "events")))


def test_peer_tls_is_enabled_only_with_all_nodes_stopped(hub: Release) -> None:
    hub.apply(peerTLS={"enabled": False})
    with pytest.raises(ProgramError, match="cannot change in a rolling update"):
        hub.apply(peerTLS={"enabled": True})
    hub.apply(maintenance=True, wait=False)  # its hook runs before the Secret exists
    hub.apply(maintenance=False, wait=False)
    hub.delete_pods(0, 1, 2)
    assert hub.settled(3) == [1, 2, 3]


@pytest.mark.skipif(not shutil.which("weed"), reason="needs weed: conda-forge has seaweedfs")
def test_scheduled_backup_is_restored_into_new_release(hub: Release, tmp_path: Path) -> None:
    with S3Server(tmp_path) as server, hub.kubelet.network.relay(server.port) as address:
        variables = server.variables | {"AWS_ENDPOINT_URL": f"http://{address}"}
        hub.plane.create(hub.namespace, "Secret", "s3", stringData=variables)
        hub.apply(replicas=1)
        hub.regatta("put", "t", "key", "value")
        url = "s3://backups/hub"
        backup = {"enabled": True, "url": url, "schedule": "* * * * *", "credentialsSecret": "s3"}
        hub.apply(backup=backup | {"verify": True})

        def last_backup_s() -> float:
            _, text = hub.kubelet.network.get(hub.pod(0).address, 8079, "/metrics", 5)
            return float(
                text.split("\nregatta_backup_last_success_timestamp_seconds ")[1].split()[0]
            )

        wait_until(last_backup_s, hub.logs)
        new = Release(hub.plane, hub.kubelet, hub.namespace, "new")
        new.apply(replicas=1)
        settings = [f"{name}={value}" for name, value in variables.items()]
        done = new.pod(0).execute("env", *settings, "regatta", "restore", url)
        assert done.returncode == 0, done.stderr
        assert new.regatta("get", "t", "key") == "value"
