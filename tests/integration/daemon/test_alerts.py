"""The alerts and the dashboard use only exported metrics, and the alerts fire when they should."""

import json
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from testing.authority import Authority, node_flags
from testing.daemon import Daemon
from testing.prerequisites import needs_promtool
from tests.integration.daemon.scrape import fetch

DEPLOY = Path(__file__).parents[3] / "deploy"
RULES = DEPLOY / "prometheus/rules.yml"
DASHBOARD = DEPLOY / "grafana/regatta.json"
# Finds the metric names in a query, excluding labels, functions and Prometheus's own series.
MATCHERS = re.compile(r"\{[^}]*\}|\b(?:by|on) \([^)]*\)")
NAME = re.compile(r"\b(?!histogram_quantile|group_left)[a-z]+_[a-z_]+\b")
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


def queries() -> Iterator[str]:
    """Yield the queries of the alerts and the dashboard."""
    for alert in alerts():
        yield alert["expr"]
    for panel in json.loads(DASHBOARD.read_text())["panels"]:
        for target in panel.get("targets", ()):
            yield target["expr"]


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
    told = {re.split(r"[ {]", line)[0] for line in lines if not line.startswith("#")}
    asked = {name for query in queries() for name in NAME.findall(MATCHERS.sub("", query))}
    assert len(asked) > 30
    assert asked | COUNTERS <= told


@pytest.mark.long
def test_dashboard_matches_its_generator() -> None:
    program = DEPLOY.with_name("tools") / "dashboard.py"
    made = subprocess.run([sys.executable, program], capture_output=True, text=True, check=True)
    assert DASHBOARD.read_text() == made.stdout, "run make dashboard"


@needs_promtool
def test_alerts_fire_when_they_should(tmp_path: Path) -> None:
    cases = RULES.with_name("tests.yml").read_text()
    for alert in alerts():
        assert f'alertname="{alert["alert"]}"' in cases
    for path in (RULES, RULES.with_name("tests.yml")):
        shutil.copy(path, tmp_path)
    promtool("test", "rules", "tests.yml", directory=tmp_path)


@needs_promtool
def test_dashboard_queries_are_valid_promql(tmp_path: Path) -> None:
    rules = [
        {"record": f"query_{number}", "expr": query.replace("$__rate_interval", "5m")}
        for number, query in enumerate(queries())
    ]
    groups = {"groups": [{"name": "dashboard", "rules": rules}]}
    (tmp_path / "queries.yml").write_text(yaml.safe_dump(groups))
    promtool("check", "rules", "queries.yml", directory=tmp_path)
