"""The chart renders settings that a node accepts, and rejects values that cannot work."""

import json
import re
import shutil
import subprocess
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
from tests.integration.deploy.releases import CHART

needs_helm = pytest.mark.skipif(
    not shutil.which("helm"), reason="needs helm: conda-forge has kubernetes-helm"
)
Object = dict[str, Any]

# Secrets are named so that rendering need not generate keys, which is slow.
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


def helm(values: Object, *words: str) -> subprocess.CompletedProcess[str]:
    command = ["helm", *(words or ("template", "hub")), CHART, "--namespace=kv", "--values=-"]
    return subprocess.run(
        command, input=json.dumps(values), capture_output=True, text=True, check=False
    )


def rendered(values: Object, kind: str) -> list[Object]:
    done = helm(values)
    assert done.returncode == 0, done.stderr
    return [one for one in yaml.safe_load_all(done.stdout) if one and one["kind"] == kind]


def settings_of(values: Object, root: Path) -> Settings:
    """Return the settings of pod 1, with each mount as a directory below *root*."""
    (stateful_set,) = rendered(values, "StatefulSet")
    (config,) = (one for one in rendered(values, "ConfigMap") if "config.yaml" in one["data"])
    (container,) = stateful_set["spec"]["template"]["spec"]["containers"]
    mounts = [mount["mountPath"] for mount in container["volumeMounts"]]
    variables = {"POD_NAME": "hub-regatta-1", "REGATTA_KAFKA_PROPERTY": "sasl.username=kv"}
    for name, value in ((one["name"], one["value"]) for one in container["env"] if "value" in one):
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
    jobs = [*rendered(EVERYTHING, "Job"), rendered(EVERYTHING, "CronJob")[0]["spec"]["jobTemplate"]]
    assert len(jobs) == 3
    for job in jobs:
        command, *arguments = job["spec"]["template"]["spec"]["containers"][0]["args"]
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
        one["spec"]["secretName"]: one["spec"]["issuerRef"]["name"]
        for one in rendered(values, "Certificate")
    }
    assert issuers == {
        "hub-regatta-tls": "x",
        "hub-regatta-peer-tls": "hub-regatta-peer-ca",
        "hub-regatta-peer-ca": "hub-regatta-self-signed",
    }
    assert [one["metadata"]["name"] for one in rendered(values, "Secret")] == ["hub-regatta-acl"]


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
        selectors = re.findall(r"\{[^}]*\}", expression)
        assert selectors
        assert all(one.startswith('{namespace="kv", job="hub-regatta"') for one in selectors)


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
    ],
)
@pytest.mark.quick_cases(2)
def test_invalid_values_are_rejected(values: Object, problem: str) -> None:
    done = helm({"certManager": {"enabled": True}, **values})
    assert done.returncode == 1
    assert problem in done.stderr
