"""Runs one pod: its container, probes, restarts and termination."""

import json
import os
import signal
import subprocess
import sys
import threading
import time
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

from testing.kubernetes.control_plane import ControlPlane, Object
from testing.kubernetes.pod_network import PodNetwork
from testing.kubernetes.volumes import NotYet, Volumes, expanded
from testing.namespaces import contained
from testing.program import ProgramError
from testing.waiting import TIMEOUT_S

ROOT = Path(__file__).parents[2]
# The directories of this machine that stand in for the image.
IMAGE = {"/usr", "/bin", "/lib", "/lib64", sys.base_prefix, sys.prefix, str(ROOT)}
PATH = f"{sys.prefix}/bin:/usr/bin:/bin"
IMAGE_USER = 1000  # no other user has a home directory
ASSIGNED_IDS = {"runAsUser": 1000650000, "runAsGroup": 0, "fsGroup": 1000650000}
ENTRYPOINT = ["regatta"]
POLL_S, RESTART_S, REFRESH_S = 0.1, 1.0, 5.0


class Probe:
    """An HTTP probe and its recent results."""

    def __init__(self, container: Object, kind: str) -> None:
        """A probe that the container does not have always succeeds."""
        self._spec = container.get(kind)
        self._ports = {port["name"]: port["containerPort"] for port in container.get("ports", [])}
        self._due_s, self._failures = 0.0, 0
        self.succeeds, self.has_failed = self._spec is None, False

    def run(self, network: PodNetwork, address: str) -> None:
        """Send the request if it is due."""
        if self._spec is None or time.monotonic() < self._due_s:
            return
        self._due_s, request = time.monotonic() + self._spec["periodSeconds"], self._spec["httpGet"]
        port = self._ports.get(request["port"], request["port"])
        status, _ = network.get(address, port, request["path"], self._spec["timeoutSeconds"])
        self._failures = 0 if 200 <= status < 400 else self._failures + 1
        self.has_failed = self._failures >= self._spec["failureThreshold"]
        self.succeeds = not self._failures or (self.succeeds and not self.has_failed)


class Pod(threading.Thread):
    """A pod with one container."""

    def __init__(
        self, plane: ControlPlane, network: PodNetwork, base: Path, pod: Object, api_address: str
    ) -> None:
        """Keep the files of all pods in *base*. Pods reach the API server at *api_address*."""
        metadata = pod["metadata"]
        super().__init__(name=metadata["name"], daemon=True)
        self.object, self.labels = pod, metadata.get("labels", {})
        self._ids = ASSIGNED_IDS | pod["spec"]["securityContext"]
        host, _, port = api_address.partition(":")
        self._variables = {
            "PATH": PATH,
            "HOME": "/data" if self._ids["runAsUser"] == IMAGE_USER else "/",
            "KUBERNETES_SERVICE_HOST": host,
            "KUBERNETES_SERVICE_PORT": port,
        }
        self.namespace, self.address, self.is_ready = metadata["namespace"], "", False
        self.log_path = base / f"{self.namespace}.{self.name}.log"  # of all pods with this name
        self.restart_count = 0
        self.kill_at_s = float("inf")  # set once the pod is being deleted
        self._plane, self._network = plane, network
        self._directory = base / "pods" / metadata["uid"]
        self._path = f"/api/v1/namespaces/{self.namespace}/pods/{self.name}"
        self._volumes = Volumes(
            plane, pod, self._ids["fsGroup"], self._directory / "volumes", base / "claims"
        )
        (self._container,) = pod["spec"]["containers"]
        self._process: subprocess.Popen[bytes] | None = None
        self._environment: dict[str, str] = {}

    @property
    def is_deleted(self) -> bool:
        """Whether the pod is terminating, or gone."""
        return self.kill_at_s != float("inf")

    def run(self) -> None:
        """Run the pod until it has finished or was deleted."""
        binding = {"metadata": {"name": self.name}, "target": {"name": "machine"}}
        with suppress(ProgramError):  # its namespace is being deleted
            self._plane.call("POST", f"{self._path}/binding", binding)
        namespace, self.address = self._network.attach()
        try:
            code = self._run_containers(namespace)
        finally:
            self.address, self.is_ready = "", False
            self._network.detach(namespace)
        self._report("Failed" if code else "Succeeded", {"terminated": {"exitCode": code}})
        while not self.is_deleted:
            time.sleep(POLL_S)
        uid = self.object["metadata"]["uid"]
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}}
        self._plane.call("DELETE", self._path, options)

    def send_signal(self, number: signal.Signals) -> None:
        """Signal the container's first process, if it runs."""
        with suppress(OSError, ValueError):
            os.kill(self._first_process(), number)

    def execute(self, *command: str) -> subprocess.CompletedProcess[str]:
        """Run a command in the container, as `kubectl exec` does."""
        user = self._ids
        return subprocess.run(
            [
                *("nsenter", f"--target={self._first_process()}", "--net", "--mount", "--pid"),
                *("--root", "--wd", "setpriv", f"--reuid={user['runAsUser']}"),
                *(f"--regid={user['runAsGroup']}", f"--groups={user['fsGroup']}", *command),
            ],
            env=self._environment,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
            check=False,
        )

    def _first_process(self) -> int:
        if self._process is None:
            raise ProcessLookupError(self.name)
        parent = self._process.pid
        return int(Path(f"/proc/{parent}/task/{parent}/children").read_text())

    def _run_containers(self, namespace: str) -> int:
        """Start the container as often as the restart policy says; return its last exit code."""
        code = 1
        while not self.is_deleted:
            with suppress(NotYet):
                code = self._supervise(self._start(namespace))
                if self.object["spec"]["restartPolicy"] == "Never" or self.is_deleted:
                    break
                self.restart_count += 1
                self._report("Running", {"waiting": {"reason": "CrashLoopBackOff"}})
            time.sleep(RESTART_S)
        return code

    def _start(self, namespace: str) -> "subprocess.Popen[bytes]":
        """Start the container, and wait until it is set up or has failed."""
        container, user = self._container, self._ids
        directories = self._volumes.refresh()
        self._environment = self._variables | self._volumes.environment(container)
        mounts = {path: (path, True) for path in IMAGE if os.path.exists(path)}
        mounts["/run/dns"] = str(self._network.directory), True
        for mount in container.get("volumeMounts", []):
            mounts[mount["mountPath"]] = (
                str(directories[mount["name"]]),
                mount.get("readOnly", False),
            )
        words = container.get("command", ENTRYPOINT) + container.get("args", [])
        spec = {
            "root": str(self._directory / "root"),
            "mounts": mounts,
            "read_only": container["securityContext"].get("readOnlyRootFilesystem", False),
            "user": user["runAsUser"],
            "group": user["runAsGroup"],
            "groups": [user["fsGroup"]],
            "command": [expanded(word, self._environment) for word in words],
            "environment": self._environment,
        }
        self._directory.mkdir(parents=True, exist_ok=True)
        (self._directory / "container.json").write_text(json.dumps(spec))
        script = sys.executable, "-I", "-S", Path(__file__).with_name("container.py")
        command = contained(namespace, *script, self._directory / "container.json")
        read_end, write_end = os.pipe()
        with open(read_end, "rb") as started:
            with open(write_end, "wb"), self.log_path.open("ab") as log:
                process = subprocess.Popen(
                    [*command, str(write_end)],
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    start_new_session=True,
                    pass_fds=[write_end],
                )
            started.read(1)  # until then, `execute` would enter the machine's file system
        self._process = process
        return process

    def _supervise(self, process: "subprocess.Popen[bytes]") -> int:
        """Probe the container until it exits, and return its exit code."""
        kinds = "startupProbe", "livenessProbe", "readinessProbe"
        startup, liveness, readiness = (Probe(self._container, kind) for kind in kinds)
        running = {"running": {"startedAt": now()}}
        self._report("Running", running)
        is_signalled, refresh_s = False, time.monotonic() + REFRESH_S
        while process.poll() is None:
            for probe in [liveness, readiness] if startup.succeeds else [startup]:
                probe.run(self._network, self.address)
            if self.is_ready != (startup.succeeds and readiness.succeeds):
                self.is_ready = not self.is_ready
                self._report("Running", running)
            if self.is_deleted and not is_signalled:
                is_signalled = True
                self.send_signal(signal.SIGTERM)
            if time.monotonic() > self.kill_at_s or startup.has_failed or liveness.has_failed:
                self.send_signal(signal.SIGKILL)
            if time.monotonic() > refresh_s:
                refresh_s = time.monotonic() + REFRESH_S
                with suppress(NotYet):
                    self._volumes.refresh()
            time.sleep(POLL_S)
        self.is_ready = False
        return process.returncode if process.returncode >= 0 else 128 - process.returncode

    def _report(self, phase: str, state: Object) -> None:
        ready = {"status": str(self.is_ready), "lastTransitionTime": now()}
        container = {
            **{name: self._container[name] for name in ("name", "image")},
            **{"state": state, "ready": self.is_ready, "restartCount": self.restart_count},
        }
        status = {
            "phase": phase,
            "conditions": [{"type": kind, **ready} for kind in ("Ready", "ContainersReady")],
            "containerStatuses": [container],
        }
        if self.address:
            status["podIPs"] = [{"ip": self.address}]
        own = {"uid": self.object["metadata"]["uid"]}  # a newer pod may have the same name
        with suppress(ProgramError):
            self._plane.call("PATCH", f"{self._path}/status", {"metadata": own, "status": status})


def now() -> str:
    """Return the time as Kubernetes writes it."""
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
