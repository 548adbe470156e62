"""The chart renders settings that a node accepts, and rejects values that cannot work."""

import base64
import json
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from regatta import __version__
from regatta.cli.arguments.node_settings import gather
from regatta.cli.registry import module_of
from regatta.config import Settings
from testing.kubernetes.volumes import expanded
from testing.prerequisites import needs_promtool
from tests.integration.deploy.charts import CHART, parent_chart, released_chart

needs_helm = pytest.mark.skipif(
    not shutil.which("helm"), reason="needs helm: conda-forge has kubernetes-helm"
)
Object = dict[str, Any]

NAMED = {name: {"existingSecret": name.lower()} for name in ("tls", "peerTLS", "acl")}
EVERYTHING = {
    "tls": {"clientCASecret": "clients"},
    "certManager": {"enabled": True},
    "clusterId": 12345678,
    "clusterName": 'eu: "west" #1',
    "config": {"api": {"workers": 2}, "history": {"max-bytes": 2**31}},
    "etcd": {"enabled": True, "table": "007"},
    "follower": {
        "leaderAddresses": ["a.example.com:8443", "b.example.com:8443"],
        **{"caSecret": "hub-ca", "certSecret": "hub-cert", "tokenSecret": "hub-token"},
    },
    "kafka": {
        "brokers": ["k:9093"],
        "topics": ["a", "b"],
        "tlsSecret": "k",
        "propertiesSecret": "p",
    },
    "serviceMonitor": {"enabled": True, "labels": {"release": "prometheus"}},
    "prometheusRule": {"enabled": True},
    "backup": {"enabled": True, "url": "s3://b/p", "caSecret": "s3", "clientCertSecret": "backup"},
    "antiAffinity": "required",
    "nodeSelector": {"disk": "ssd"},
    "tolerations": [{"key": "kv", "operator": "Exists"}],
    "image": {"digest": "sha256:" + "0" * 64, "pullSecrets": ["registry"]},
}
PLAINTEXT = {name: {"enabled": False} for name in ("tls", "peerTLS", "acl", "networkPolicy")}


def helm(values: Object, *words: str, chart: Path = CHART) -> subprocess.CompletedProcess[str]:
    command = ["helm", *(words or ("template", "hub")), chart, "--namespace=kv", "--values=-"]
    return subprocess.run(
        command, input=json.dumps(values), capture_output=True, text=True, check=False
    )


def objects(values: Object, *flags: str, chart: Path = CHART) -> list[Object]:
    done = helm(values, "template", "hub", *flags, chart=chart)
    assert done.returncode == 0, done.stderr
    return list(filter(None, yaml.safe_load_all(done.stdout)))


def rendered(values: Object, kind: str) -> list[Object]:
    return [item for item in objects(values) if item["kind"] == kind]


def pod_templates(found: list[Object]) -> dict[str, Object]:
    """Return the templates of all pods by the names of their workloads, without checksums."""
    return {
        re.sub(r"-[0-9a-f]{8}$", "", document["metadata"]["name"]): (
            document["spec"].get("jobTemplate", document)["spec"]["template"]
        )
        for document in found
        if document["kind"] in ("StatefulSet", "Job", "CronJob")
    }


def selectors(value: object) -> Iterator[Object]:
    """Yield each selector of the chart's labels that occurs in a part of an object."""
    if isinstance(value, list):
        for item in value:
            yield from selectors(item)
    elif isinstance(value, dict):
        for key, item in value.items():
            if key in ("selector", "matchLabels") and "app.kubernetes.io/instance" in item:
                yield item
            else:
                yield from selectors(item)


def settings_of(values: Object, root: Path) -> Settings:
    """Return the settings of pod 1, with each mount as a directory below *root*."""
    (stateful_set,) = rendered(values, "StatefulSet")
    (config,) = (
        document for document in rendered(values, "ConfigMap") if "config.yaml" in document["data"]
    )
    (container,) = stateful_set["spec"]["template"]["spec"]["containers"]
    mounts = [mount["mountPath"] for mount in container["volumeMounts"]]
    variables = {"POD_NAME": "hub-regatta-1", "REGATTA_KAFKA_PROPERTY": "sasl.username=kv"}
    for name, value in (
        (item["name"], item["value"]) for item in container["env"] if "value" in item
    ):
        variables[name] = expanded(value, variables)
        if value.startswith("/"):
            assert str(Path(value).parent) in mounts
            variables[name] = f"{root}{value}"
            Path(variables[name]).parent.mkdir(parents=True, exist_ok=True)
            Path(variables[name]).write_text("token")
    Path(variables["REGATTA_CONFIG"]).write_text(config["data"]["config.yaml"])
    if "REGATTA_KAFKA_TOPICS" not in variables:
        del variables["REGATTA_KAFKA_PROPERTY"]
    return gather({}, variables)[0]


def test_chart_has_version_of_server() -> None:
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == __version__


def test_schema_has_every_value() -> None:
    def check(values: Object, schema: Object) -> None:
        for name, value in values.items():
            if value and "properties" in schema["properties"][name]:
                check(value, schema["properties"][name])

    schema = json.loads((CHART / "values.schema.json").read_text())
    check(yaml.safe_load((CHART / "values.yaml").read_text()), schema)


@needs_helm
@pytest.mark.parametrize("values", [{}, EVERYTHING, PLAINTEXT, {**NAMED, "maintenance": True}])
@pytest.mark.long
def test_lint_passes(values: Object) -> None:
    done = helm(values, "lint", "--strict")
    assert done.returncode == 0, done.stdout + done.stderr


@needs_helm
def test_node_accepts_all_features_together(tmp_path: Path) -> None:
    settings = settings_of(EVERYTHING, tmp_path)
    assert settings.warnings == ()
    assert (settings.raft.cluster_id, settings.api.workers) == (12345678, 2)
    assert settings.memberlist.cluster_name == EVERYTHING["clusterName"]
    assert (settings.history.max_bytes, settings.etcd.table) == (2**31, b"007")
    assert (len(settings.replication.leaders), settings.replication.token) == (2, "token")
    assert list(settings.kafka.topics) == ["a", "b"]
    assert settings.kafka.tls
    assert settings.api.ca_filename


@needs_helm
@pytest.mark.long
def test_node_accepts_plaintext(tmp_path: Path) -> None:
    settings = settings_of(PLAINTEXT, tmp_path)
    assert (settings.warnings, settings.api.address.encrypted) == ((), False)
    assert (settings.raft.tls, settings.api.access_filename) == (None, None)


@needs_helm
@pytest.mark.long
def test_commands_of_jobs_parse() -> None:
    pods = pod_templates(objects(EVERYTHING))
    for job in "init", "scale", "backup":
        command, *arguments = pods[f"hub-regatta-{job}"]["spec"]["containers"][0]["args"]
        arguments = [expanded(word, {"VOLUMES": "3"}) for word in arguments]
        assert module_of(command).parser().parse_known_args(arguments)[1] == []


@pytest.mark.long
@needs_helm
def test_pods_do_not_depend_on_replicas() -> None:
    one, five = (rendered({**NAMED, "replicas": count}, "StatefulSet")[0] for count in (1, 5))
    assert (one["spec"].pop("replicas"), five["spec"].pop("replicas")) == (1, 5)
    assert one == five


@needs_helm
@pytest.mark.parametrize(
    ("values", "is_verified", "size"),
    [({}, False, "256Mi"), ({"verify": True, "tmpSize": "20Gi"}, True, "20Gi")],
)
@pytest.mark.long
def test_scheduled_backup_is_verified_on_request(values, is_verified, size):
    backup = {"enabled": True, "url": "s3://b/p", **values}
    (job,) = rendered({**NAMED, "backup": backup}, "CronJob")
    pod = job["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    assert ("--verify" in pod["containers"][0]["args"]) == is_verified
    assert {"name": "tmp", "emptyDir": {"sizeLimit": size}} in pod["volumes"]


@needs_helm
def test_network_policy_admits_only_named_pods() -> None:
    values = {**NAMED, "networkPolicy": {"clients": [], "monitoring": []}}
    admitted = {
        (port["port"], *source["podSelector"]["matchLabels"].values())
        for rule in rendered(values, "NetworkPolicy")[0]["spec"]["ingress"]
        for port in rule["ports"]
        for source in rule["from"]
    }
    pairs = (5012, "node"), (5012, "replicas"), (8443, "node"), (8443, "backup")
    assert admitted == {(port, "regatta", "hub", component) for port, component in pairs}


@pytest.mark.long
@needs_helm
def test_cert_manager_issues_mounted_secrets_and_never_shares_peer_ca() -> None:
    values = {"certManager": {"enabled": True, "issuerRef": {"kind": "ClusterIssuer", "name": "x"}}}
    issuers = {
        document["spec"]["secretName"]: document["spec"]["issuerRef"]["name"]
        for document in rendered(values, "Certificate")
    }
    assert issuers == {
        "hub-regatta-tls": "x",
        "hub-regatta-peer-tls": "hub-regatta-peer-ca",
        "hub-regatta-peer-ca": "hub-regatta-self-signed",
    }
    (plan,) = (document["data"]["plan.json"] for document in rendered(values, "Secret"))
    assert list(json.loads(base64.b64decode(plan))["secrets"]) == ["acl"]


@pytest.mark.long
@needs_helm
@needs_promtool
def test_alerts_are_valid_and_select_only_this_release(tmp_path: Path) -> None:
    spec = rendered(EVERYTHING, "PrometheusRule")[0]["spec"]
    (tmp_path / "rules.yml").write_text(yaml.safe_dump(spec))
    subprocess.run(["promtool", "check", "rules", tmp_path / "rules.yml"], check=True)
    rules = {rule["alert"]: rule["expr"] for group in spec["groups"] for rule in group["rules"]}
    assert rules["RegattaBackupTooOld"].endswith("> 3 * 3600")
    for expression in rules.values():
        matchers = re.findall(r"\{[^}]*\}", expression)
        assert matchers
        assert all(matcher.startswith('{namespace="kv", job="hub-regatta"') for matcher in matchers)


@needs_helm
@pytest.mark.parametrize(
    ("values", "problem"),
    [
        ({"replicas": 2}, "replicas"),
        ({"replicaCount": 3}, "replicaCount"),
        ({"persistence": {"size": "10"}}, "size"),
        ({"tls": {"enabled": False}}, "acl.enabled needs tls.enabled"),
        ({"acl": {"subjects": {"admin": {"grants": []}}}}, "choose another name"),
        ({"acl": {"subjects": {"a": {"token": "x", "grants": []}}}}, "token"),
        ({"kafka": {"topics": ["a"]}}, "kafka.topics needs kafka.brokers"),
        ({"backup": {"enabled": True}}, "backup.enabled needs backup.url"),
        ({"fullnameOverride": "x" * 44}, "at most 43"),
        ({"serviceMesh": "consul"}, "serviceMesh"),
        ({"openShift": "yes"}, "openShift"),
    ],
)
@pytest.mark.quick_cases(2)
def test_invalid_values_are_rejected(values: Object, problem: str) -> None:
    done = helm({"certManager": {"enabled": True}, **values})
    assert done.returncode == 1
    assert problem in done.stderr


@needs_helm
@pytest.mark.parametrize(
    "values",
    [
        {},
        EVERYTHING,
        {"maintenance": True, "tls": {"extraNames": ["kv.example.com"]}},
        {"acl": {"subjects": {name: {"cn": name, "grants": []} for name in "abcdef"}}},
        {"podLabels": None, "podAnnotations": None, "jobs": None, "acl": {"subjects": None}},
        *({name: NAMED[name]} for name in NAMED),
    ],
)
@pytest.mark.quick_cases(1)
def test_rendering_is_repeatable_and_has_no_secrets(values: Object) -> None:
    assert helm(values).stdout == helm(values).stdout
    assert [list(document["data"]) for document in rendered(values, "Secret")] == [["plan.json"]]


@needs_helm
@pytest.mark.parametrize("values", [NAMED, PLAINTEXT])
@pytest.mark.long
def test_no_permissions_are_granted_if_nothing_is_generated(values: Object) -> None:
    assert not {"Role", "Secret"} & {item["kind"] for item in objects(values)}


@needs_helm
@pytest.mark.long
def test_values_reach_pods_of_all_jobs_but_cannot_replace_selected_labels() -> None:
    sidecar, component = "sidecar.istio.io/nativeSidecar", "app.kubernetes.io/component"
    values = {
        "podLabels": {"team": "nodes"},
        "jobs": {"podLabels": {"team": "jobs", component: "node"}, "podAnnotations": {"a": "jobs"}},
        "backup": {
            **EVERYTHING["backup"],
            "podLabels": {"team": "backup"},
            "podAnnotations": {sidecar: "false"},
        },
    }
    found = {
        name.removeprefix("hub-regatta"): (
            *map(pod["metadata"]["labels"].get, (component, "team")),
            *map(pod["metadata"]["annotations"].get, ("a", sidecar)),
        )
        for name, pod in pod_templates(objects(values)).items()
    }
    assert found == {
        "": ("node", "nodes", None, None),
        "-init": ("replicas", "jobs", "jobs", "true"),
        "-scale": ("replicas", "jobs", "jobs", "true"),
        "-prepare": ("prepare", "jobs", "jobs", "true"),
        "-backup": ("backup", "backup", "jobs", "false"),
    }


@needs_helm
@pytest.mark.parametrize(("version", "is_native"), [("1.28.9", False), ("v1.29.1-eks-1", True)])
@pytest.mark.long
def test_sidecars_are_native_if_kubernetes_supports_it(version: str, is_native: bool) -> None:
    values = {**EVERYTHING, "serviceMesh": "linkerd"}
    for pod in pod_templates(objects(values, f"--kube-version={version}")).values():
        annotations = pod["metadata"].get("annotations", {})
        assert ("config.beta.linkerd.io/proxy-enable-native-sidecar" in annotations) == is_native


@needs_helm
@pytest.mark.parametrize(("mesh", "port"), [("istio", 15008), ("linkerd", 4143)])
@pytest.mark.long
def test_mesh_may_tunnel_and_treats_raft_port_as_opaque(mesh: str, port: int) -> None:
    found = {
        (item["kind"], item["metadata"]["name"]): item for item in objects({"serviceMesh": mesh})
    }
    for rule in found["NetworkPolicy", "hub-regatta"]["spec"]["ingress"]:
        assert ({"port": port} in rule["ports"]) == ("ipBlock" not in rule["from"][0])
    peers = found["Service", "hub-regatta-peers"]
    protocols = {peer["name"]: peer.get("appProtocol") for peer in peers["spec"]["ports"]}
    assert protocols == {"api": None, "raft": "tcp", "admin": None}
    for one in peers, found["StatefulSet", "hub-regatta"]["spec"]["template"]:
        opaque = one["metadata"].get("annotations", {}).get("config.linkerd.io/opaque-ports")
        assert opaque == ("5012" if mesh == "linkerd" else None)


DEFAULT_IDS = {"runAsUser": 1000, "runAsGroup": 1000, "fsGroup": 1000}


@needs_helm
@pytest.mark.parametrize(
    ("is_detected", "values", "ids"),
    [
        (True, {}, {}),
        (False, {}, DEFAULT_IDS),
        (True, {"openShift": False}, DEFAULT_IDS),
        (False, {"openShift": True}, {}),
        (True, {"podSecurityContext": {"runAsUser": 1000650001}}, {"runAsUser": 1000650001}),
        (False, {"podSecurityContext": dict.fromkeys(DEFAULT_IDS)}, {}),
    ],
)
@pytest.mark.quick_cases(1)
def test_default_ids_are_left_to_openshift(is_detected: bool, values: Object, ids: Object) -> None:
    flags = ["--api-versions=security.openshift.io/v1"] * is_detected
    pods = pod_templates(objects({**EVERYTHING, **values}, *flags))
    assert len(pods) == 5
    for context in (pod["spec"]["securityContext"] for pod in pods.values()):
        assert {name: context[name] for name in context.keys() & DEFAULT_IDS} == ids
        assert context["runAsNonRoot"]


@needs_helm
@pytest.mark.parametrize(
    ("overrides", "prefixes"),
    [
        ({"main": "", "eu_West": ""}, {"hub-main", "hub-eu-west"}),
        ({"main": "a", "Edge": "b"}, {"a", "b"}),
        ({"main": "a", "edge": ""}, {"a", "hub-regatta"}),
        ({"": "", "edge": "", "third": "c"}, {"hub-regatta", "hub-edge", "c"}),
    ],
)
@pytest.mark.quick_cases(1)
def test_each_alias_selects_only_its_own_cluster(
    tmp_path: Path, overrides: dict[str, str], prefixes: set[str]
) -> None:
    values = {
        alias or "regatta": {**EVERYTHING, "fullnameOverride": override, "enabled": True}
        for alias, override in overrides.items()
    }
    chart = parent_chart(tmp_path / "shop", *overrides)
    found = objects({**values, "global": {"imageRegistry": "example.com"}}, chart=chart)
    assert len({(document["kind"], document["metadata"]["name"]) for document in found}) == len(
        found
    )
    assert {
        document["metadata"]["name"] for document in found if document["kind"] == "StatefulSet"
    } == prefixes
    targets = {name: pod["metadata"]["labels"] for name, pod in pod_templates(found).items()}
    targets |= {
        f"{document['metadata']['name']}-service": document["metadata"]["labels"]
        for document in found
        if document["kind"] == "Service"
    }
    kinds = set()
    for document in found:
        part = document["spec"]["template"] if document["kind"] == "StatefulSet" else document
        for selector in selectors(part):
            (prefix,) = filter(document["metadata"]["name"].startswith, prefixes)
            selected = [name for name in targets if selector.items() <= targets[name].items()]
            assert selected
            assert all(name.startswith(prefix) for name in selected)
            kinds.add(document["kind"])
    assert kinds == {
        *("Service", "StatefulSet", "PodDisruptionBudget", "NetworkPolicy", "ServiceMonitor")
    }


@needs_helm
@pytest.mark.long
def test_cluster_is_the_same_with_and_without_other_alias(tmp_path: Path) -> None:
    def first_cluster(*aliases: str) -> list[Object]:
        values = {alias: {**EVERYTHING, "fullnameOverride": alias} for alias in aliases}
        found = objects(values, chart=parent_chart(tmp_path / "shop", *aliases))
        return [
            document
            for document in found
            if document["metadata"]["labels"]["regatta-cluster"] == "a"
        ]

    assert first_cluster("a") == first_cluster("a", "b") != []


@needs_helm
@pytest.mark.long
def test_nested_charts_have_separate_clusters(tmp_path: Path) -> None:
    billing = parent_chart(tmp_path / "billing", "")
    chart = parent_chart(tmp_path / "shop", "", chart=billing)
    shutil.copytree(CHART, chart / "charts/regatta")
    services = {
        item["metadata"]["name"]: item["spec"]["selector"]["regatta-cluster"]
        for item in objects({}, chart=chart)
        if item["kind"] == "Service" and "clusterIP" not in item["spec"]
    }
    assert services == {name: name for name in ("hub-regatta", "hub-billing-regatta")}


@needs_helm
@pytest.mark.long
def test_aliases_with_same_prefix_are_rejected(tmp_path: Path) -> None:
    done = helm({}, chart=parent_chart(tmp_path / "shop", "edge", "Edge"))
    assert done.returncode == 1
    assert "both have the prefix hub-edge" in done.stderr


@needs_helm
@pytest.mark.parametrize(
    "overrides", [None, {"": ""}, {"Main": ""}, {"main": "a"}, {"main": "a", "edge": ""}]
)
@pytest.mark.long
def test_names_and_immutable_fields_are_those_of_released_chart(
    tmp_path: Path, overrides: dict[str, str] | None
) -> None:
    def fixed_parts(chart: Path) -> Object:
        values = EVERYTHING
        if overrides:
            chart = parent_chart(tmp_path / "shop", *overrides, chart=chart)
            values = {
                alias or "regatta": {**EVERYTHING, "fullnameOverride": override}
                for alias, override in overrides.items()
            }
        found = {}
        for item in objects(values, chart=chart):
            name, spec = item["metadata"]["name"], item.get("spec")
            if item["kind"] == "StatefulSet":
                found[name] = {**spec, "template": spec["template"]["spec"]["securityContext"]}
            elif item["kind"] == "Service" and not overrides:
                found[f"Service {name}"] = spec["selector"]
        return found

    assert fixed_parts(CHART) == fixed_parts(released_chart(tmp_path)) != {}
