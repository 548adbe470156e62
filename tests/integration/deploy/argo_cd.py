"""Stands in for Argo CD, as its manual describes a sync with pruning."""

from itertools import groupby

from testing.kubernetes.control_plane import Object
from testing.waiting import wait_until
from tests.integration.deploy.releases import Release


class SyncError(Exception):
    """A hook has failed. The message has the logs of the pods."""


def annotation(one: Object, name: str, default: str = "") -> str:
    return one["metadata"].get("annotations", {}).get(name, default)


def sync_options(one: Object) -> set[str]:
    return set(annotation(one, "argocd.argoproj.io/sync-options").split(","))


def wave(hook: Object) -> int:
    return int(annotation(hook, "helm.sh/hook-weight", "0"))


class Application:
    """Applies what `helm template` renders for a release."""

    def __init__(self, release: Release) -> None:
        self._release = release
        self._tracked: dict[str, Object] = {}  # by kind and name

    def is_out_of_sync(self, **changes: object) -> bool:
        """Return whether changes to the values start an automatic sync. Hooks are not compared."""
        return self._render(changes)[1] != self._tracked

    def sync(self, **changes: object) -> None:
        """Run all hooks in the PreSync phase, then prune and apply. Raises SyncError."""
        hooks, objects = self._render(changes)
        for _, group in groupby(sorted(hooks, key=wave), wave):
            self._run_hooks(list(group))
        for name in self._tracked.keys() - objects.keys():
            live = self._kubectl("get", name, "--ignore-not-found", "--output=json")
            if "Prune=false" not in live:
                self._kubectl("delete", name, "--ignore-not-found")
        replaced = [
            item
            for item in objects.values()
            if {"Force=true", "Replace=true"} <= sync_options(item)
        ]
        self._delete(replaced)
        self._kubectl("apply", "--filename=-", objects=list(objects.values()))
        self._tracked = objects

    def _render(self, changes: dict[str, object]) -> tuple[list[Object], dict[str, Object]]:
        hooks, objects = [], {}
        for one in self._release.template(**changes):
            if annotation(one, "helm.sh/hook"):
                hooks.append(one)
            else:
                objects[f"{one['kind']}/{one['metadata']['name']}"] = one
        return hooks, objects

    def _run_hooks(self, hooks: list[Object]) -> None:
        self._delete(hooks)
        self._kubectl("apply", "--filename=-", objects=hooks)
        for name in (hook["metadata"]["name"] for hook in hooks if hook["kind"] == "Job"):
            if "Failed" in wait_until(lambda job=name: self._outcome(job), self._release.logs):
                raise SyncError(self._release.logs())

    def _outcome(self, job: str) -> set[str]:
        found = self._release.plane.get(self._release.namespace, f"jobs/{job}", "apis/batch/v1")
        conditions = found["status"].get("conditions", [])
        return {condition["type"] for condition in conditions} & {"Complete", "Failed"}

    def _delete(self, objects: list[Object]) -> None:
        if objects:
            self._kubectl("delete", "--filename=-", "--ignore-not-found", objects=objects)

    def _kubectl(self, *words: str, objects: list[Object] | None = None) -> str:
        namespace = f"--namespace={self._release.namespace}"
        return self._release.plane.kubectl(*words, namespace, objects=objects or ())
