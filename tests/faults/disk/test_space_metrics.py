"""The metrics of disk space predict when writes are rejected, and the alerts fire before that."""

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from regatta.pb import regatta_pb2 as pb
from testing.prerequisites import needs_promtool
from testing.waiting import TIMEOUT_S, wait_until
from tests.faults.disk.faults import OK, TABLE, Client, DiskDaemon, leave_free
from tests.integration.daemon.scrape import scrape

pytestmark = pytest.mark.long
MIB = 1 << 20
DISK_BYTES = {"data": 64 * MIB, "log": 200 * MIB}
RULES = Path(__file__).parents[3] / "deploy/prometheus/rules.yml"
METRICS = [f"regatta_disk_{name}_bytes" for name in ("size", "free", "reserve", "available")]
LOW, NEARLY_FULL = "RegattaDiskSpaceLow", "RegattaDiskNearlyFull"
REFUSED = "RESOURCE_EXHAUSTED: the disk is nearly full: "


@pytest.fixture
def client(daemon: DiskDaemon, mount: Callable[..., None]) -> Client:
    """A client of a node that has a small disk for each directory."""
    daemon.log_disk = daemon.directory / "log-disk"
    for environment, size in DISK_BYTES.items():
        mount(disk_of(daemon, environment), "-t", "tmpfs", "-o", f"size={size}", "none")
    daemon.flags = ("--history.retention=off",)
    daemon.start()
    return Client(daemon)


def disk_of(daemon: DiskDaemon, environment: str) -> Path:
    return daemon.disk if environment == "data" else daemon.log_disk


def space(daemon: DiskDaemon, name: str, environment: str = "data") -> int:
    return int(scrape(daemon)(f"regatta_disk_{name}_bytes", environment=environment))


def assert_alerts(daemon: DiskDaemon, environment: str, *expected: str) -> None:
    """Assert which alerts fire if the disks stay as they are, and that they name *environment*."""
    metrics = scrape(daemon)
    series = [
        {
            "series": f'{name}{{job="regatta", environment="{labels["environment"]}"}}',
            "values": f"{metrics(name, **labels):.0f}x20",
        }
        for name in METRICS
        for labels in metrics.labels(name)
    ]
    check = {
        "expr": 'count by (alertname, environment) (ALERTS{alertstate="firing"})',
        "eval_time": "20m",
        "exp_samples": [
            {"labels": f'{{alertname="{alert}", environment="{environment}"}}', "value": 1}
            for alert in expected
        ],
    }
    case = {"interval": "1m", "input_series": series, "promql_expr_test": [check]}
    path = daemon.directory / "tests.yml"
    path.write_text(yaml.safe_dump({"rule_files": [str(RULES)], "tests": [case]}))
    done = subprocess.run(["promtool", "test", "rules", path], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def fill_with_keys(client: Client) -> None:
    """Add keys until a put is rejected."""
    while (outcome := client.put(b"key/%05d" % len(client.acknowledged), os.urandom(30_000))) == OK:
        pass
    assert outcome.startswith(REFUSED)


def test_available_space_ends_when_writes_are_rejected(client: Client) -> None:
    daemon = client.daemon
    for environment, size in DISK_BYTES.items():
        assert space(daemon, "size", environment) == size
        assert space(daemon, "reserve", environment) == size // 20
    available_bytes = space(daemon, "available")
    fill_with_keys(client)
    assert 0.8 * available_bytes < len(client.acknowledged) * 30_000 < available_bytes
    assert space(daemon, "available") < 2 * MIB
    assert space(daemon, "available", "log") > 50 * MIB

    request = pb.DeleteRangeRequest(table=TABLE, key=b"key/", range_end=b"key0")
    client.calls().delete_range(request, timeout=TIMEOUT_S)
    wait_until(lambda: space(daemon, "available") > 0.8 * available_bytes, "free pages")
    assert space(daemon, "free") < 8 * MIB  # the file does not shrink


@needs_promtool
@pytest.mark.parametrize("environment", DISK_BYTES)
def test_alerts_fire_while_writes_still_succeed(client: Client, environment: str) -> None:
    daemon, size = client.daemon, DISK_BYTES[environment]
    assert client.put(b"key", b"value") == OK
    assert_alerts(daemon, environment)
    for percent, alerts in (12, [LOW]), (3, [LOW, NEARLY_FULL]):
        filler = leave_free(disk_of(daemon, environment), size * (5 + percent) // 100)
        assert space(daemon, "available", environment) / size == pytest.approx(
            percent / 100, abs=0.01
        )
        assert_alerts(daemon, environment, *alerts)
        assert client.put(b"key", os.urandom(30_000)) == OK
    filler.unlink()
    assert_alerts(daemon, environment)
