"""Releases of the Helm chart in a cluster whose pods run as processes."""

import base64
import json
import re
import subprocess
import sys
from pathlib import Path

import yaml

from testing.kubernetes.control_plane import ControlPlane, Object
from testing.kubernetes.kubelet import Kubelet
from testing.kubernetes.pod import Pod
from testing.program import ProgramError
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.deploy.charts import CHART


class Release:
    """One release, and what an operator does with it."""

    def __init__(
        self, plane: ControlPlane, kubelet: Kubelet, namespace: str, name: str, prefix: str = ""
    ) -> None:
        self.plane, self.kubelet, self.namespace, self.name = plane, kubelet, namespace, name
        self.prefix = prefix or f"{name}-regatta"
        self.chart = CHART
        self.host = f"{self.prefix}.{namespace}.svc.cluster.local"
        self.values: dict[str, object] = {"replicas": 3}

    def cluster(self, prefix: str) -> "Release":
        """Return one of the clusters of a parent chart."""
        return Release(self.plane, self.kubelet, self.namespace, self.name, prefix)

    def helm(self, *words: object, wait: bool = True) -> subprocess.CompletedProcess[str]:
        flags = [f"--namespace={self.namespace}", f"--timeout={2 * TIMEOUT_S}s"]
        try:
            done = self.plane.helm(*words, *flags, *(["--wait"] if wait else []))
        except ProgramError as error:
            raise ProgramError(f"{error}\n{self.logs()}") from None
        assert "PodSecurity" not in done.stderr
        return done

    def apply(self, *, wait: bool = True, **changes: object) -> None:
        """Install or upgrade the release, with *changes* to its values."""
        values = self._flags(changes) + self.force_flags()
        self.helm("upgrade", "--install", self.name, self.chart, *values, wait=wait)

    def force_flags(self) -> list[str]:
        """Return the flags with which Helm overwrites the changes of kubectl."""
        is_helm_3 = self.plane.helm("version", "--short").stdout.startswith("v3.")
        return [] if is_helm_3 else ["--force-conflicts"]

    def template(self, **changes: object) -> list[Object]:
        """Render the chart without access to the cluster, with *changes* to its values."""
        words = "template", self.name, self.chart, f"--namespace={self.namespace}"
        text = self.plane.helm(*words, *self._flags(changes)).stdout
        return list(filter(None, yaml.safe_load_all(text)))

    def _flags(self, changes: dict[str, object]) -> list[str]:
        self.values |= changes
        return [f"--set-json={name}={json.dumps(value)}" for name, value in self.values.items()]

    def secrets(self) -> dict[str, dict[str, str]]:
        """Return the contents of the generated Secrets; the ACL file is parsed."""
        found = {
            name: self.plane.get(self.namespace, f"secrets/{self.prefix}-{name}")["data"]
            for name in ("ca", "peer-tls", "tls", "acl")
        }
        found["acl"]["access.yaml"] = yaml.safe_load(base64.b64decode(found["acl"]["access.yaml"]))
        return found

    def selected(self, suffix: str = "") -> set[str]:
        """Return the names of the pods that a Service selects."""
        service = self.plane.get(self.namespace, f"services/{self.prefix}{suffix}")
        selector = ",".join(map("=".join, service["spec"]["selector"].items()))
        pods = self.plane.get(self.namespace, f"pods?labelSelector={selector}")["items"]
        return {pod["metadata"]["name"] for pod in pods}

    def pod(self, suffix: object) -> Pod:
        name = f"{self.prefix}-{suffix}"
        return wait_until(lambda: self.kubelet.pod(self.namespace, name), self.logs)

    def regatta(self, *words: str, ordinal: int = 0) -> str:
        """Run a command in a node's container, and return its output."""
        done = self.pod(ordinal).execute("regatta", *words)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def problem(self, ordinal: int) -> str:
        """Return why a node is not ready, or ""."""
        status, text = self.kubelet.network.get(self.pod(ordinal).address, 8079, "/readyz", 5)
        return "" if status == 200 else text or "no response"

    def settled(self, count: int) -> list[int]:
        """Wait until *count* pods are ready and the only members; return their node ids."""

        def ids() -> list[int]:
            if self.kubelet.pod(self.namespace, f"{self.prefix}-{count}"):
                return []
            if not all(
                self.pod(number).is_ready and not self.problem(number) for number in range(count)
            ):
                return []
            rows = [line.split() for line in self.regatta("members", "list").splitlines()[1:]]
            is_settled = [row[1:3] for row in rows] == [["voter", "up"]] * count
            return [int(row[0]) for row in rows] if is_settled else []

        return wait_until(ids, self.logs)

    def delete_pods(self, *ordinals: int, volumes: bool = False) -> None:
        """Delete pods, and with *volumes* their claims; wait until their processes are gone."""
        pods = [self.pod(ordinal) for ordinal in ordinals]
        path = f"/api/v1/namespaces/{self.namespace}"
        for pod in pods:
            if volumes:
                self.plane.call("DELETE", f"{path}/persistentvolumeclaims/data-{pod.name}")
            self.plane.call("DELETE", f"{path}/pods/{pod.name}", {"gracePeriodSeconds": 0})
        for pod in pods:
            pod.join()

    def start_writer(self) -> None:
        """Start a pod that writes with the administrator's token."""
        template = self.pod(0).object["spec"]
        token = {"secretKeyRef": {"name": f"{self.prefix}-acl", "key": "admin-token"}}
        container = {
            "name": "writer",
            "image": "regatta",
            "command": [sys.executable, str(Path(__file__).with_name("writer.py"))],
            "env": [
                {"name": "ADDRESS", "value": f"{self.host}:8443"},
                {"name": "TOKEN", "valueFrom": token},
            ],
            "securityContext": template["containers"][0]["securityContext"],
            "volumeMounts": [{"name": "tls", "mountPath": "/tls"}],
        }
        spec = {
            "containers": [container],
            "restartPolicy": "Never",
            "automountServiceAccountToken": False,
            "securityContext": template["securityContext"],
            "volumes": [{"name": "tls", "secret": {"secretName": f"{self.prefix}-tls"}}],
        }
        self.plane.create(self.namespace, "Pod", f"{self.prefix}-writer", spec=spec)

    def acknowledged(self) -> set[int]:
        """Return the numbers whose writes the writer has seen acknowledged."""
        path = self.pod("writer").log_path
        text = path.read_text() if path.exists() else ""
        return set(map(int, re.findall(r"^(\d+)\n", text, re.MULTILINE)))

    def assert_no_write_lost(self, count: int) -> None:
        """Check that writes still succeed, and that every node has all acknowledged ones."""
        before = len(self.acknowledged())
        wait_until(lambda: len(self.acknowledged()) > before + 30, self.logs)
        acknowledged = self.acknowledged()
        for ordinal in range(count):
            assert acknowledged - self.stored(ordinal) == set()

    def stored(self, ordinal: int) -> set[int]:
        """Return the writer's numbers in one node's tables."""
        dumps = (self.regatta("dump", f"load-{table}", ordinal=ordinal) for table in range(3))
        return {int(json.loads(line)["key"]) for dump in dumps for line in dump.splitlines()}

    def logs(self) -> str:
        return self.kubelet.logs(self.namespace)
