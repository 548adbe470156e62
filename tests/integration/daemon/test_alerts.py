"""The alerts and the dashboard use only exported metrics, and the alerts fire when they should."""

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from prometheus_client.parser import text_string_to_metric_families

from testing.authority import Authority, node_flags
from testing.daemon import Certificate, Daemon
from testing.prerequisites import needs_promtool
from testing.waiting import wait_until
from tests.integration.daemon.scrape import fetch, scrape
from tests.integration.etcd.calls import grant, next_events, once_available, watching
from tests.integration.etcd.nodes import EtcdSite, etcd_site

DEPLOY = Path(__file__).parents[3] / "deploy"
RULES = DEPLOY / "prometheus/rules.yml"
CASES = DEPLOY / "prometheus/tests.yml"
DASHBOARD = DEPLOY / "grafana/regatta.json"
# Finds the metric names in a query, excluding labels, functions and Prometheus's own series.
MATCHERS = re.compile(r"\{[^}]*\}|\b(?:by|on) \([^)]*\)")
NAME = re.compile(r"\b(?!histogram_quantile|group_left|max_over_time)[a-z]+_[a-z_]+\b")
# What docs/metrics.md tells users to replace, to restrict the rules to one cluster.
JOB_MATCHERS = 'job=~".*"', 'job=~".*regatta.*"'
# A node exports this only once it has consumed a record.
LATER = {"regatta_kafka_skipped_records_total"}
# Counters that users' existing alerts rely on.
COUNTERS = {
    *(
        f"dragonboat_raftnode_{name}_total"
        for name in (
            *("campaign_launched", "campaign_skipped", "proposal_dropped"),
            *("read_index_dropped", "replication_rejected"),
        )
    ),
    *(
        f"dragonboat_transport_{name}_total"
        for name in (
            *("failed_message_connection_attempt", "failed_snapshot_connection_attempt"),
            *("received_message_dropped", "snapshot_send_failure"),
        )
    ),
}


def alerts() -> list[dict[str, Any]]:
    """Return the alerts."""
    (group,) = yaml.safe_load(RULES.read_text())["groups"]
    return list(group["rules"])


def panel_queries() -> Iterator[str]:
    """Yield the queries of the dashboard."""
    for panel in json.loads(DASHBOARD.read_text())["panels"]:
        for target in panel.get("targets", ()):
            yield target["expr"]


def queries() -> list[str]:
    """Return the queries of the alerts and the dashboard."""
    return [*(alert["expr"] for alert in alerts()), *panel_queries()]


def has_matcher_in_every_selector(query: str, *matchers: str) -> bool:
    """Return whether each selector of a query starts with one of *matchers*."""
    for matcher in matchers:
        query = re.sub(r"\w+\{" + re.escape(matcher) + r"[^}]*\}", "", query)
    return not re.search(r"\{|\bup\b", query) and not NAME.search(MATCHERS.sub("", query))


def promtool(*arguments: str, directory: Path) -> None:
    """Run promtool, and fail with its output if it fails."""
    done = subprocess.run(
        ["promtool", *arguments], cwd=directory, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.long
def test_node_exports_every_queried_metric(stopped_daemon: Daemon, tmp_path: Path) -> None:
    kafka = ("--kafka.topics=orders", "--kafka.brokers=127.0.0.1:1")
    tls = node_flags(Authority(tmp_path / "authority").node("localhost"))
    stopped_daemon.flags = (*kafka, *tls, "--api.workers=1", "--tables.names=table")
    stopped_daemon.flags += ("--replication.leader-address=127.0.0.1:1",)
    stopped_daemon.start()
    subprocess.run(
        stopped_daemon.asking("tables", "set-quota", "table", "--max-keys=1"), check=True
    )
    lines = fetch(stopped_daemon, "/metrics").text.splitlines()
    reported = {re.split(r"[ {]", line)[0] for line in lines if not line.startswith("#")}
    asked = {name for query in queries() for name in NAME.findall(MATCHERS.sub("", query))}
    assert len(asked) > 30
    assert (asked | COUNTERS) - reported == LATER


@pytest.mark.long
def test_dashboard_matches_its_generator() -> None:
    program = DEPLOY.with_name("tools") / "dashboard.py"
    made = subprocess.run([sys.executable, program], capture_output=True, text=True, check=True)
    assert DASHBOARD.read_text() == made.stdout, "run make dashboard"


def test_every_alert_has_test_case_and_description() -> None:
    cases = CASES.read_text()
    for alert in alerts():
        assert f'alertname="{alert["alert"]}"' in cases
        assert alert["annotations"].keys() == {"summary", "description"}


def test_manual_names_only_existing_alerts() -> None:
    named = re.findall(r"`(Regatta\w+)`", (DEPLOY.with_name("docs") / "metrics.md").read_text())
    assert named
    assert set(named) <= {alert["alert"] for alert in alerts()}


def test_alerts_keep_clusters_apart() -> None:
    for alert in alerts():
        query = alert["expr"]
        assert has_matcher_in_every_selector(query, *JOB_MATCHERS), query
        assert not re.search(r"\b(sum|min|max|avg|count) ?\(", query), query
        for labels in re.findall(r"\b(?:by|on) ?\(([^)]*)\)", query):
            assert labels.startswith("namespace, job"), query


def test_dashboard_shows_one_cluster() -> None:
    for query in panel_queries():
        assert has_matcher_in_every_selector(query, 'job="$job",namespace="$namespace"'), query
    variables = json.loads(DASHBOARD.read_text())["templating"]["list"]
    assert [variable["name"] for variable in variables if variable.get("multi")] == ["instance"]


@needs_promtool
@pytest.mark.long
def test_alerts_fire_when_they_should() -> None:
    promtool("test", "rules", CASES.name, directory=CASES.parent)


@needs_promtool
@pytest.mark.long
@pytest.mark.parametrize("namespace", ["own", "other"])
def test_restricted_alerts_fire_only_for_their_cluster(tmp_path: Path, namespace: str) -> None:
    rules, cases = RULES.read_text(), yaml.safe_load(CASES.read_text())
    for matcher in JOB_MATCHERS:
        rules = rules.replace(matcher, 'job="hub", namespace="own"')
    cases["tests"] = [case for case in cases["tests"] if "namespace=" not in str(case)]
    labels = f'job="hub", namespace="{namespace}"'
    for case in cases["tests"]:
        case.pop("alert_rule_test", None)
        for one in case["input_series"]:
            one["series"] = one["series"].replace('job="regatta"', labels)
        if namespace == "other":
            for check in case["promql_expr_test"]:
                check.pop("exp_samples", None)
    (tmp_path / RULES.name).write_text(rules)
    (tmp_path / CASES.name).write_text(yaml.safe_dump(cases))
    promtool("test", "rules", CASES.name, directory=tmp_path)


def use(site: EtcdSite, node: Daemon) -> None:
    """Write, watch and read through both APIs of a node, and let a key expire."""
    etcd, table = site.etcd(node), site.table(node)
    once_available(etcd.range, key=b"key")
    with watching(etcd, key=b"key") as stream:
        etcd.put(key=b"key", value=b"value", lease=grant(etcd))
        next_events(stream)
    with table.watch("brief", since=table.put("brief", "value", ttl_s=1).revision) as watch:
        next(change for change in watch if change.expired)


def samples(node: Daemon) -> dict[str, float]:
    """Return a node's samples by series, without those that depend on the machine."""
    job = "regatta-follower" if node.directory.name == "follower" else "regatta-hub"
    found = {}
    for family in text_string_to_metric_families(fetch(node, "/metrics").text):
        if family.type == "histogram" or family.name.startswith("regatta_disk_"):
            continue
        for name, labels, value, *_ in family.samples:
            labels = {"job": job, "instance": node.directory.name, **labels}
            pairs = ", ".join(f"{label}={json.dumps(text)}" for label, text in labels.items())
            found[f"{name}{{{pairs}}}"] = value
    return found


@needs_promtool
@pytest.mark.long
def test_healthy_clusters_raise_no_alert(tmp_path: Path, certificate: Certificate) -> None:
    with etcd_site(tmp_path, certificate) as site:
        hub = site.cluster()
        nodes = [*hub, site.node("follower", leaders=tuple(hub))]
        site.start(*nodes)
        for node in nodes:
            once_available(use, site, node)
        before = [samples(node) for node in nodes]
        for node in nodes:
            use(site, node)
        wait_until(lambda: all(scrape(node)("regatta_ready") for node in nodes), "readiness")
        wait_until(lambda: scrape(nodes[-1])("regatta_replication_lag_seconds") < 60, "a low lag")
        after = [samples(node) for node in nodes]
    # The counters grow each minute as they did during the test, and the gauges stay. So do Raft's
    # counters, because a busy machine can cause an election.
    series = []
    for first, last in zip(before, after, strict=True):
        for name, value in last.items():
            if name.startswith("grpc_") and not value:
                continue  # promtool loads at most 10,000 samples for a query
            grows = "_total{" in name and not name.startswith("dragonboat_")
            step = value - first.get(name, 0) if grows else 0
            series.append({"series": name, "values": f"{value:f}+{step:f}x10"})
    checks = [{"expr": "ALERTS", "eval_time": "10m"}]  # includes pending alerts
    case = {"interval": "1m", "input_series": series, "promql_expr_test": checks}
    cases = {"rule_files": [str(RULES)], "tests": [case]}
    (tmp_path / CASES.name).write_text(yaml.safe_dump(cases))
    promtool("test", "rules", CASES.name, directory=tmp_path)


@needs_promtool
def test_dashboard_queries_are_valid_promql(tmp_path: Path) -> None:
    rules = [
        {"record": f"query_{number}", "expr": query.replace("$__rate_interval", "5m")}
        for number, query in enumerate(queries())
    ]
    groups = {"groups": [{"name": "dashboard", "rules": rules}]}
    (tmp_path / "queries.yml").write_text(yaml.safe_dump(groups))
    promtool("check", "rules", "queries.yml", directory=tmp_path)
