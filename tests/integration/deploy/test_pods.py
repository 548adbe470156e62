"""Helm installs, scales and upgrades the chart, whose pods run as processes in namespaces.

The API server stores its objects in Regatta, and enforces the restricted Pod Security level.
"""

import base64
import hashlib
import itertools
import re
import shutil
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest
from cryptography import x509

from regatta.cluster.replica_set.scaling import absent_s
from testing.kubernetes.control_plane import ControlPlane, Object, control_plane, missing_programs
from testing.kubernetes.kubelet import Kubelet, kubelet
from testing.kubernetes.pod_network import missing_permission
from testing.program import ProgramError
from testing.s3 import S3Server
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.deploy.argo_cd import Application, SyncError
from tests.integration.deploy.charts import CHART, parent_chart, released_chart
from tests.integration.deploy.releases import Release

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


def test_release_is_scaled_upgraded_and_repaired_under_load(hub: Release) -> None:
    hub.apply(replicas=1)
    first = hub.pod(0)
    hub.start_writer()
    hub.assert_no_write_lost(1)
    for count in (3, 5, 3):
        hub.apply(replicas=count)
        assert hub.settled(count) == list(range(1, count + 1))
        hub.assert_no_write_lost(count)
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
    hub.assert_no_write_lost(3)

    hub.delete_pods(0, volumes=True)
    assert hub.settled(3) == [2, 3, 11]
    hub.assert_no_write_lost(3)

    hub.apply(replicas=5)  # the new pods find the volumes of removed members
    assert hub.settled(5) == [2, 3, 11, 14, 15]
    hub.helm("rollback", hub.name)
    assert hub.settled(3) == [2, 3, 11]
    hub.assert_no_write_lost(3)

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
    hub.apply(replicas=1)
    pod = hub.pod(0)
    assert " healthy " in hub.regatta("status", "--all")
    assert pod.execute("regatta", "put", "t", "k", "v", "--token=wrong").returncode == 6
    backup_token = "--token-file=/etc/regatta/acl/backup-token"
    assert pod.execute("regatta", "put", "t", "k", "v", backup_token).returncode == 6
    assert pod.execute("touch", "/etc/file").stderr.endswith("Read-only file system\n")
    assert '"level":"warn"' not in pod.log_path.read_text()

    before = hub.secrets()
    hub.apply()
    assert hub.secrets() == before

    token_hash = hashlib.sha256(b"secret").hexdigest()
    subject = {"token-sha256": token_hash, "grants": [{"rights": ["write"], "table": "t"}]}
    hub.apply(acl={"subjects": {"app": subject}}, tls={"extraNames": ["kv.example.com", "::1"]})
    wait_until(
        lambda: not pod.execute("regatta", "put", "t", "k", "v", "--token=secret").returncode
    )
    assert hub.secrets()["tls"]["ca.crt"] == before["tls"]["ca.crt"]
    assert hub.secrets()["tls"]["tls.crt"] != before["tls"]["tls.crt"]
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


@pytest.mark.parametrize("flag", ["--reuse-values", "--reset-values"])
def test_released_chart_is_upgraded_under_load(hub: Release, tmp_path: Path, flag: str) -> None:
    hub.chart = released_chart(tmp_path)
    hub.apply()
    hub.start_writer()
    secrets, before = hub.secrets(), [hub.pod(ordinal) for ordinal in range(3)]
    hub.helm("upgrade", hub.name, CHART, flag)
    assert hub.settled(3) == [1, 2, 3]
    assert all(pod.is_deleted for pod in before)
    assert hub.secrets() == secrets
    assert hub.pod(0).execute("id", "-u").stdout == "1000\n"
    hub.assert_no_write_lost(3)
    hub.pod("writer").send_signal(signal.SIGKILL)


def test_helm_generates_secrets_in_namespace_that_it_creates(hub: Release) -> None:
    hub.namespace += "-new"
    hub.helm("install", hub.name, CHART, "--set=replicas=1", "--create-namespace")
    assert hub.settled(1) == [1]
    assert hub.plane.get(hub.namespace, "serviceaccounts/hub-regatta-prepare") is None
    hub.plane.call("DELETE", f"/api/v1/namespaces/{hub.namespace}")


def test_second_rendering_changes_nothing_and_helm_takes_over(hub: Release) -> None:
    hub.plane.kubectl("apply", "--filename=-", objects=hub.template())
    assert hub.settled(3) == [1, 2, 3]
    hub.regatta("put", "t", "key", "value")
    secrets, first = hub.secrets(), hub.pod(0)

    hub.plane.kubectl("delete", "jobs", "--all", f"--namespace={hub.namespace}")
    hub.plane.kubectl("apply", "--filename=-", objects=hub.template())
    hub.plane.kubectl("apply", "--filename=-", objects=hub.template())
    wait = "wait", "jobs", "--all", "--for=condition=Complete", f"--timeout={TIMEOUT_S}s"
    assert len(hub.plane.kubectl(*wait, f"--namespace={hub.namespace}").splitlines()) == 3
    assert (hub.secrets(), hub.pod(0)) == (secrets, first)

    hub.plane.kubectl("delete", "jobs", "--all", f"--namespace={hub.namespace}")
    hub.helm("install", hub.name, CHART, "--take-ownership", *hub.force_flags())
    assert (hub.secrets(), hub.pod(0)) == (secrets, first)
    assert hub.regatta("get", "t", "key") == "value"


PRUNE = "--prune", "--selector=app.kubernetes.io/instance=hub"


def apply_rendered(hub: Release, *flags: str, outcome: str = "Complete") -> None:
    """Apply what `helm template` renders, and wait until the hook has an outcome."""
    namespace = f"--namespace={hub.namespace}"
    hub.plane.kubectl("delete", "jobs", "--all", namespace)
    hub.plane.kubectl("apply", "--filename=-", namespace, *flags, objects=hub.template())
    hook = "jobs", "--selector=app.kubernetes.io/component=prepare"
    wait = f"--for=condition={outcome}", f"--timeout={TIMEOUT_S}s"
    hub.plane.kubectl("wait", *hook, *wait, namespace)


def apply_released_chart(hub: Release, directory: Path) -> list[Object]:
    """Install one node of chart 0.8 with kubectl, and return the rendered Secrets."""
    hub.chart = released_chart(directory)
    objects, hub.chart = hub.template(replicas=1), CHART
    hub.plane.kubectl("apply", "--filename=-", objects=objects)
    assert hub.settled(1) == [1]
    hub.regatta("put", "t", "key", "value")
    return [item for item in objects if item["kind"] == "Secret"]


def test_kubectl_prunes_no_secrets_once_hook_has_run(hub: Release, tmp_path: Path) -> None:
    apply_released_chart(hub, tmp_path)
    before = hub.secrets()
    apply_rendered(hub)
    apply_rendered(hub, *PRUNE)
    assert hub.secrets() == before


@pytest.mark.parametrize("is_restored", [True, False])
def test_pruned_secrets_are_replaced_only_on_request(
    hub: Release, tmp_path: Path, is_restored: bool
) -> None:
    rendered, before = apply_released_chart(hub, tmp_path), hub.secrets()
    apply_rendered(hub, *PRUNE, outcome="Failed")
    assert hub.plane.get(hub.namespace, "secrets/hub-regatta-acl") is None
    (command,) = re.findall(r"tokens with `kubectl (.*?)`", hub.logs())
    if is_restored:
        hub.plane.kubectl("create", "--filename=-", objects=rendered)
    else:
        hub.plane.kubectl(*command.split(), "--cascade=foreground")
    apply_rendered(hub, *PRUNE)
    assert hub.settled(1) == [1]
    assert (hub.secrets() == before) == is_restored
    assert hub.regatta("get", "t", "key") == "value"


def test_argo_cd_changes_only_what_values_ask_for(hub: Release) -> None:
    application = Application(hub)
    application.sync(replicas=1)
    assert hub.settled(1) == [1]
    before, pod = hub.secrets(), hub.pod(0)
    assert not application.is_out_of_sync()

    token_hash = hashlib.sha256(b"secret").hexdigest()
    subject = {"token-sha256": token_hash, "grants": [{"rights": ["write"], "table": "t"}]}
    assert application.is_out_of_sync(acl={"subjects": {"app": subject}})
    path = f"/api/v1/namespaces/{hub.namespace}/secrets/hub-regatta-acl"
    hub.plane.call("PATCH", path, {"data": {"backup-token": None}})
    application.sync()
    wait_until(
        lambda: not pod.execute("regatta", "put", "t", "k", "v", "--token=secret").returncode
    )
    after = hub.secrets()
    assert [name for name in before if after[name] != before[name]] == ["acl"]
    changed = {key for key, value in before["acl"].items() if after["acl"][key] != value}
    assert changed == {"backup-token", "access.yaml"}

    # Nothing that is rendered determines a secret.
    hub.plane.kubectl("delete", "secrets", "--all", f"--namespace={hub.namespace}")
    application.sync()
    for name, files in hub.secrets().items():
        assert not any(after[name][key] == value for key, value in files.items())


def test_argo_cd_scales_cluster_and_creates_it_after_loss_of_all_volumes(hub: Release) -> None:
    application = Application(hub)
    application.sync()
    assert hub.settled(3) == [1, 2, 3]
    hub.regatta("put", "lost", "key", "value")
    hub.delete_pods(0, 1, 2, volumes=True)
    wait_until(lambda: "no other replica with data" in hub.problem(0), hub.logs)
    application.sync()
    assert hub.settled(3) == [1, 2, 3]
    assert "lost" not in hub.regatta("tables")
    hub.regatta("put", "t", "key", "value")
    application.sync(replicas=1)
    assert hub.settled(1) == [1]
    assert hub.regatta("get", "t", "key") == "value"


def test_argo_cd_keeps_secrets_of_released_chart(hub: Release, tmp_path: Path) -> None:
    application, hub.chart = Application(hub), released_chart(tmp_path)
    application.sync(replicas=1)
    assert hub.settled(1) == [1]
    before, hub.chart = hub.secrets(), CHART
    application.sync()
    assert hub.secrets() == before

    application.sync(tls={"extraNames": ["kv.example.com", "::1"]})  # Helm's CA signs again
    after = hub.secrets()
    assert [name for name in before if after[name] != before[name]] == ["tls"]
    certificate = x509.load_pem_x509_certificate(base64.b64decode(after["tls"]["tls.crt"]))
    names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert {"kv.example.com", "::1"} <= {str(name.value) for name in names}
    hub.delete_pods(0)
    assert hub.settled(1) == [1]


TWO_CLUSTERS = {"hub": {"fullnameOverride": "hub"}, "Edge": {"replicas": 1}}


def assert_services_select_own_pods(cluster: Release, count: int) -> None:
    pods = {f"{cluster.prefix}-{ordinal}" for ordinal in range(count)}
    assert cluster.selected() == cluster.selected("-peers") == pods


@pytest.mark.parametrize("tool", ["helm", "argo-cd"])
def test_released_aliases_are_upgraded_and_separated(
    hub: Release, tmp_path: Path, tool: str
) -> None:
    shop = Release(hub.plane, hub.kubelet, hub.namespace, "shop")
    clusters = {shop.cluster("hub"): 3, shop.cluster("shop-regatta"): 1}
    deploy = shop.apply if tool == "helm" else Application(shop).sync
    shop.values = dict(TWO_CLUSTERS)
    shop.chart = parent_chart(tmp_path / "shop", *TWO_CLUSTERS, chart=released_chart(tmp_path))
    deploy()
    for cluster, count in clusters.items():
        cluster.settled(count)
        cluster.regatta("put", "t", "key", cluster.prefix)
    secrets = [cluster.secrets() for cluster in clusters]
    before = [cluster.pod(0) for cluster in clusters]

    parent_chart(shop.chart, *TWO_CLUSTERS)
    deploy()
    assert {"hub-0", "hub-1"} <= shop.cluster("hub").selected("-peers")
    wait_until(lambda: all(pod.is_deleted for pod in before), shop.logs)
    for cluster, count in clusters.items():
        assert cluster.settled(count) == list(range(1, count + 1))
        assert cluster.regatta("get", "t", "key") == cluster.prefix
    if tool == "helm":
        after = [cluster.pod(0) for cluster in clusters]
        deploy()
        assert [cluster.pod(0) for cluster in clusters] == after
    for cluster, count in clusters.items():
        assert_services_select_own_pods(cluster, count)
    assert [cluster.secrets() for cluster in clusters] == secrets


@pytest.mark.parametrize("tool", ["helm", "argo-cd"])
def test_second_alias_never_renames_first_cluster(hub: Release, tmp_path: Path, tool: str) -> None:
    shop = Release(hub.plane, hub.kubelet, hub.namespace, "shop")
    deploy = shop.apply if tool == "helm" else Application(shop).sync
    shop.values = {"hub": {"replicas": 1}}
    shop.chart = parent_chart(tmp_path / "shop", "hub", chart=released_chart(tmp_path))
    deploy()
    shop.settled(1)
    shop.regatta("put", "t", "key", "value")

    parent_chart(shop.chart, "hub", "edge")
    with pytest.raises((ProgramError, SyncError), match="set fullnameOverride=shop-regatta"):
        deploy(edge={"replicas": 1})
    shop.values |= {
        "hub": {"replicas": 1, "fullnameOverride": "shop-regatta"},
        "edge": {"replicas": 1, "fullnameOverride": "shop-edge"},
    }
    if tool == "helm":
        with pytest.raises(ProgramError, match="need a label") as refusal:
            deploy()
        shop.plane.kubectl(*re.findall(r"cluster: kubectl (.*)", str(refusal.value))[0].split())
    first = shop.pod(0)
    deploy()
    wait_until(lambda: first.is_deleted, shop.logs)
    for cluster in shop, shop.cluster("shop-edge"):
        assert cluster.settled(1) == [1]
        assert_services_select_own_pods(cluster, 1)
    assert shop.regatta("get", "t", "key") == "value"


def parent_release(hub: Release, tool: str) -> tuple[Release, Callable[..., None]]:
    """Return a release for a parent chart, and the function with which a tool deploys it."""
    shop = Release(hub.plane, hub.kubelet, hub.namespace, "shop")
    shop.values = {}
    return shop, shop.apply if tool == "helm" else Application(shop).sync


@pytest.mark.parametrize("tool", ["helm", "argo-cd"])
@pytest.mark.parametrize("is_merged", [False, True])
def test_chart_under_own_name_never_takes_cluster_of_alias(
    hub: Release, tmp_path: Path, tool: str, is_merged: bool
) -> None:
    shop, deploy = parent_release(hub, tool)
    one = {"replicas": 1}
    if is_merged:
        shop.chart = parent_chart(tmp_path / "shop", "", "eu", chart=released_chart(tmp_path))
        shop.values = {"eu": one, "regatta": one}
        shop.plane.kubectl("apply", "--filename=-", objects=shop.template())
    else:
        shop.chart = parent_chart(tmp_path / "shop", "eu")
        deploy(eu=one)
    parent_chart(shop.chart, "eu", "")
    if is_merged and tool == "helm":
        deploy = partial(shop.helm, "install", shop.name, shop.chart, "--take-ownership")
    shop.values["regatta"] = one
    with pytest.raises((ProgramError, SyncError), match="set fullnameOverride=shop-regatta"):
        deploy()
    assert shop.plane.get(shop.namespace, "statefulsets/shop-eu", "apis/apps/v1") is None


@pytest.mark.parametrize("tool", ["helm", "argo-cd"])
def test_chart_under_own_name_keeps_its_pods_when_alias_comes_and_goes(
    hub: Release, tmp_path: Path, tool: str
) -> None:
    shop, deploy = parent_release(hub, tool)
    shop.chart = parent_chart(tmp_path / "shop", "")
    deploy(regatta={"replicas": 1})
    path = shop.namespace, "statefulsets/shop-regatta", "apis/apps/v1"
    template = shop.plane.get(*path)["spec"]["template"]
    parent_chart(shop.chart, "", "eu")
    deploy(eu={"replicas": 1})
    for cluster in shop, shop.cluster("shop-eu"):
        assert cluster.settled(1) == [1]
        assert_services_select_own_pods(cluster, 1)
    assert shop.plane.get(*path)["spec"]["template"] == template

    parent_chart(shop.chart, "")
    del shop.values["eu"]
    if tool == "helm":
        deploy()
    else:
        Application(shop).sync()  # a new application has nothing to prune
        assert shop.cluster("shop-eu").pod(0).is_ready
    assert_services_select_own_pods(shop, 1)
    assert shop.plane.get(*path)["spec"]["template"] == template


def test_aliases_are_rolled_back_to_released_chart_and_forward(
    hub: Release, tmp_path: Path
) -> None:
    shop, deploy = parent_release(hub, "helm")
    shop.chart = parent_chart(tmp_path / "shop", *TWO_CLUSTERS, chart=released_chart(tmp_path))
    deploy(**TWO_CLUSTERS)
    cluster = shop.cluster("hub")
    cluster.regatta("put", "t", "key", "value")
    parent_chart(shop.chart, *TWO_CLUSTERS)
    deploy()
    deploy()
    shop.helm("rollback", shop.name, 1)
    assert "shop-regatta-0" in cluster.selected()
    shop.helm("rollback", shop.name, 3)
    assert cluster.settled(3) == [1, 2, 3]
    assert_services_select_own_pods(cluster, 3)
    assert cluster.regatta("get", "t", "key") == "value"
    assert not shop.plane.kubectl("get", "roles", "--output=name", f"--namespace={shop.namespace}")


def test_released_single_alias_keeps_its_names(hub: Release, tmp_path: Path) -> None:
    hub.values = {"store": {"replicas": 1}}
    hub.chart = parent_chart(tmp_path / "shop", "store", chart=released_chart(tmp_path))
    hub.apply()
    hub.regatta("put", "t", "key", "value")
    secrets = hub.secrets()
    hub.helm("upgrade", hub.name, parent_chart(hub.chart, "store"), "--reuse-values")
    assert (hub.settled(1), hub.secrets()) == ([1], secrets)
    assert hub.regatta("get", "t", "key") == "value"


@contextmanager
def as_openshift(plane: ControlPlane) -> Iterator[None]:
    """Serve the API group by which the chart detects OpenShift."""
    name = "securitycontextconstraints.security.openshift.io"
    schema = {"openAPIV3Schema": {"type": "object"}}
    definition = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": name},
        "spec": {
            "group": name.partition(".")[2],
            "scope": "Cluster",
            "names": {"plural": name.partition(".")[0], "kind": "SecurityContextConstraints"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }
    plane.kubectl("create", "--filename=-", objects=[definition])
    try:
        wait_until(lambda: "security.openshift.io/v1" in plane.kubectl("api-versions"))
        yield
    finally:
        plane.kubectl("delete", "--filename=-", objects=[definition])


def test_openshift_assigns_ids_to_new_clusters_only(hub: Release, tmp_path: Path) -> None:
    new, rendered = (Release(hub.plane, hub.kubelet, hub.namespace, name) for name in ("a", "b"))
    with as_openshift(hub.plane):
        hub.chart = released_chart(tmp_path)
        hub.apply(replicas=1)
        hub.chart = CHART
        hub.apply()
        new.apply(replicas=1)
        new.apply()
    Application(rendered).sync(replicas=1, openShift=True)
    assert hub.pod(0).execute("id", "-u").stdout == "1000\n"
    for release in new, rendered:
        assert release.settled(1) == [1]
        pod = release.pod(0)
        assert pod.execute("sh", "-c", "id -u; id -g").stdout.split() == ["1000650000", "0"]
        release.regatta("put", "t", "key", "value")
        release.delete_pods(0)
        assert release.settled(1) == [1]
        assert release.regatta("get", "t", "key") == "value"
        assert '"level":"warn"' not in pod.log_path.read_text()
