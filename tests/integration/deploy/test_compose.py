"""The compose file resolves, its files fit together, and its nodes work as processes."""

import json
import shutil
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest
import yaml

from testing.prerequisites import needs_promtool
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.deploy.containers import ENTRYPOINT, ROOT, bridge_in, needs_namespaces

pytestmark = pytest.mark.long

KEY = "/v1/tables/t/keys/k"
PROMETHEUS_CONFIG = "/etc/prometheus/prometheus.yml"  # the default of its image


def compose_command() -> list[str]:
    for command in ["docker-compose"], ["docker", "compose"]:
        if shutil.which(command[0]):
            done = subprocess.run([*command, "version"], capture_output=True, check=False)
            if done.returncode == 0 and b"version 1." not in done.stdout:
                return command
    pytest.skip("needs Docker Compose 2 or newer")


@pytest.fixture(scope="module")
def services():
    file = ROOT / "deploy/compose/compose.yaml"
    command = [*compose_command(), f"--file={file}", "config", "--format=json"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    return json.loads(done.stdout)["services"]


def nodes_of(services):
    return {name: service for name, service in services.items() if service["image"] == "regatta"}


def mounted(service) -> dict[str, Path]:
    """Return the files that a service mounts, by their paths in its container."""
    return {
        one["target"]: Path(one["source"]) for one in service["volumes"] if one["type"] == "bind"
    }


def jobs_of(services) -> dict[str, list[str]]:
    config = yaml.safe_load(mounted(services["prometheus"])[PROMETHEUS_CONFIG].read_text())
    return {
        job["job_name"]: job["static_configs"][0]["targets"] for job in config["scrape_configs"]
    }


def test_services_keep_data_and_publish_only_on_loopback(services):
    for service in services.values():
        assert "healthcheck" in service
        assert "stop_grace_period" in service
        assert [one["type"] for one in service["volumes"]].count("volume") == 1
        assert all(path.is_file() for path in mounted(service).values())
    ports = [port for service in services.values() for port in service.get("ports", ())]
    assert {port["host_ip"] for port in ports} == {"127.0.0.1"}
    assert len({port["published"] for port in ports}) == len(ports)
    assert "ports" not in services["prometheus"]
    assert services["grafana"]["environment"]["GF_SERVER_ENFORCE_DOMAIN"] == "true"
    assert Path(services["hub1"]["build"]["context"]) == ROOT


def test_grafana_is_given_prometheus_and_dashboard(services):
    files = mounted(services["grafana"])
    sources, dashboards = (
        yaml.safe_load(files[f"/etc/grafana/provisioning/{kind}/regatta.yml"].read_text())
        for kind in ("datasources", "dashboards")
    )
    assert [source["url"] for source in sources["datasources"]] == ["http://prometheus:9090"]
    home = services["grafana"]["environment"]["GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH"]
    assert files[home] == ROOT / "deploy/grafana/regatta.json"
    assert [dashboard["options"]["path"] for dashboard in dashboards["providers"]] == [
        str(Path(home).parent)
    ]


@needs_promtool
def test_promtool_accepts_configuration_with_rules(services, tmp_path):
    for target, source in mounted(services["prometheus"]).items():
        shutil.copy(source, tmp_path / Path(target).relative_to("/etc/prometheus"))
    command = ["promtool", "check", "config", "prometheus.yml"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "1 rule files found" in done.stdout


@needs_namespaces
def test_nodes_form_cluster_with_follower(services, tmp_path):
    described = nodes_of(services)
    with bridge_in(tmp_path) as bridge:
        nodes = {name: bridge.add(name) for name in described}

        def start(name):
            service = described[name]
            assert "test" not in service["healthcheck"]  # so the image's check is used
            for needed in service.get("depends_on", ()):
                nodes[needed].wait_until_healthy()
            nodes[name].start([*ENTRYPOINT, *service["command"]], service["environment"])

        def has(name, value):
            with suppress(ConnectionRefusedError):  # a node is healthy while it waits for peers
                return nodes[name].fetch(8443, KEY) == (200, value)

        def healthy_members():
            return nodes["hub1"].execute("regatta", "status", "--all").stdout.count(" healthy ")

        for name in sorted(described, key=lambda name: "depends_on" in described[name]):
            start(name)
        nodes["follower"].wait_until_healthy()
        wait_until(lambda: healthy_members() == 3, "three healthy members")
        assert nodes["hub1"].execute("regatta", "put", "t", "k", "first").returncode == 0
        wait_until(lambda: all(has(name, "first") for name in nodes), "the write at all nodes")

        for name, service in described.items():
            paths = {8443: KEY, 8079: "/metrics"}
            for port in (one["target"] for one in service["ports"]):
                assert nodes[name].fetch(port, paths[port])[0] == 200
                assert nodes[name].fetch(port, paths[port], "rebound.example")[0] == 403

        jobs = jobs_of(services)
        assert all("regatta" in job for job in jobs)
        targets = [target.split(":") for job in jobs.values() for target in job]
        assert {name for name, _ in targets} == set(nodes)
        for name, port in targets:
            assert "regatta_ready" in nodes[name].fetch(int(port), "/metrics", name)[1]

        assert nodes["hub1"].stop() == 0
        put = "regatta", "put", "t", "k", "second"
        wait_until(lambda: nodes["follower"].execute(*put).returncode == 0, "a forwarded write")
        assert has("follower", "second")
        start("hub1")
        nodes["hub1"].wait_until_healthy()
        wait_until(lambda: has("hub1", "second"), "hub1 to catch up")
        for node in nodes.values():
            assert "no effect" not in node.stderr
