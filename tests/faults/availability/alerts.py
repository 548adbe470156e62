"""Runs Prometheus next to a cluster, with our alert rules sped up 60 times for tests."""

import json
import re
from collections.abc import Iterable
from pathlib import Path
from typing import Self
from urllib.request import urlopen

import yaml

from testing.daemon import Daemon, free_port
from testing.program import Program
from testing.waiting import TIMEOUT_S

RULES = Path(__file__).parents[3] / "deploy/prometheus/rules.yml"
CONFIGURATION = {
    "global": {"scrape_interval": "2s", "scrape_timeout": "2s", "evaluation_interval": "1s"},
    "rule_files": ["rules.yml"],
}


class Prometheus(Program):
    """Scrapes nodes and reports which alerts fire."""

    def __init__(self, directory: Path, nodes: Iterable[Daemon]) -> None:
        """Create *directory* and keep all files in it."""
        directory.mkdir()
        super().__init__(directory)
        self._port = free_port()
        targets = [f"127.0.0.1:{node.rest_port}" for node in nodes]
        jobs = [{"job_name": "regatta", "static_configs": [{"targets": targets}]}]
        settings = CONFIGURATION | {"scrape_configs": jobs}
        (directory / "prometheus.yml").write_text(yaml.safe_dump(settings))
        (directory / "rules.yml").write_text(hurried(RULES.read_text()))

    def __enter__(self) -> Self:
        places = "--config.file=prometheus.yml", "--storage.tsdb.path=data"
        address = f"--web.listen-address=127.0.0.1:{self._port}"
        self.run(["prometheus", *places, address], self.directory)
        return self

    def __exit__(self, *_: object) -> None:
        self.kill_9()

    def firing(self) -> list[str]:
        """Return the name and summary of each firing alert."""
        url = f"http://127.0.0.1:{self._port}/api/v1/alerts"
        with urlopen(url, timeout=TIMEOUT_S) as response:
            alerts = json.load(response)["data"]["alerts"]
        return sorted(
            f"{alert['labels']['alertname']}: {alert['annotations']['summary']}"
            for alert in alerts
            if alert["state"] == "firing"
        )


def hurried(rules: str) -> str:
    """Return rules in which each minute has become a second, and each hour a minute."""
    shorter = {"m": "s", "h": "m"}
    return re.sub(r"\b(\d+)([mh])\b", lambda found: found[1] + shorter[found[2]], rules)
