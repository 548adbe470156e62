"""A pod's volumes and variables, with the owners, modes and links that a kubelet gives them."""

import base64
import os
import re
import secrets
import shutil
from contextlib import suppress
from pathlib import Path

from testing.kubernetes.control_plane import ControlPlane, Object


class NotYet(Exception):
    """An object that the pod needs does not exist."""


class Volumes:
    """The directories behind the volumes of one pod."""

    def __init__(
        self, plane: ControlPlane, pod: Object, group: int, directory: Path, claims: Path
    ) -> None:
        """Keep persistent volumes in *claims*, and all others in *directory*, for *group*."""
        self._plane, self._pod, self._directory, self._claims = plane, pod, directory, claims
        self._group = group
        self._written: dict[str, dict[str, bytes]] = {}

    def refresh(self) -> dict[str, Path]:
        """Create or update all volumes, and return their directories by name. Raises NotYet."""
        return {
            volume["name"]: self._refresh(volume) for volume in self._pod["spec"].get("volumes", [])
        }

    def environment(self, container: Object) -> dict[str, str]:
        """Return a container's variables. Raises NotYet."""
        found: dict[str, str] = {}
        for source in container.get("envFrom", []):
            found |= self._variables(source, "Ref")
        for variable in container.get("env", []):
            name, source = variable["name"], variable.get("valueFrom")
            if source is None:
                found[name] = expanded(variable.get("value", ""), found)
            elif field := source.get("fieldRef"):
                found[name] = self._pod["metadata"][field["fieldPath"].removeprefix("metadata.")]
            else:
                (reference,) = source.values()
                values = self._variables(source, "KeyRef")
                if reference["key"] in values or not reference.get("optional"):
                    found[name] = values[reference["key"]]
        return found

    def _variables(self, source: Object, suffix: str) -> dict[str, str]:
        """Return the data of the Secret or the ConfigMap that a field such as secretRef names."""
        ((field, reference),) = source.items()
        with if_optional(reference):
            files = self._files(field.removesuffix(suffix).lower() + "s", reference["name"])
            return {name: value.decode() for name, value in files.items()}
        return {}

    def _refresh(self, volume: Object) -> Path:
        directory = self._directory / volume["name"]
        if claim := volume.get("persistentVolumeClaim"):
            directory = self._claims / self._bind(claim["claimName"])
        if not directory.exists():
            directory.mkdir(parents=True)
            os.chown(directory, 0, self._group)
            directory.chmod(0o2775 if claim else 0o3777 if "secret" in volume else 0o2777)
        if source := volume.get("secret"):
            with if_optional(source):
                self._write(directory, self._files("secrets", source["secretName"]), source)
        elif source := volume.get("configMap"):
            self._write(directory, self._files("configmaps", source["name"]), source)
        elif (source := volume.get("projected")) and directory.name not in self._written:
            self._write(directory, self._account_files(), source)
        return directory

    def _account_files(self) -> dict[str, bytes]:
        """Return the files of the only projected volume here, that of the service account."""
        namespace, name = (
            self._pod["metadata"]["namespace"],
            self._pod["spec"]["serviceAccountName"],
        )
        path = f"/api/v1/namespaces/{namespace}/serviceaccounts/{name}/token"
        if not (issued := self._plane.call("POST", path, {"spec": {"expirationSeconds": 3600}})):
            raise NotYet(name)
        token = issued["status"]["token"].encode()
        return {"token": token, **self._files("configmaps", "kube-root-ca.crt")}

    def _bind(self, name: str) -> str:
        """Mark a claim as bound, and return its uid."""
        metadata = self._object(f"persistentvolumeclaims/{name}")["metadata"]
        path = f"/api/v1/namespaces/{metadata['namespace']}/persistentvolumeclaims/{name}/status"
        self._plane.call("PATCH", path, {"status": {"phase": "Bound"}})
        return str(metadata["uid"])

    def _object(self, resource: str) -> Object:
        if found := self._plane.get(self._pod["metadata"]["namespace"], resource):
            return found
        raise NotYet(resource)

    def _files(self, kind: str, name: str) -> dict[str, bytes]:
        decode = base64.b64decode if kind == "secrets" else str.encode
        data = self._object(f"{kind}/{name}").get("data", {})
        return {key: decode(value) for key, value in data.items()}

    def _write(self, directory: Path, files: dict[str, bytes], source: Object) -> None:
        """Replace all files at once: each is a link through `..data` into a new directory."""
        if missing := [item["key"] for item in source.get("items", []) if item["key"] not in files]:
            raise NotYet(missing[0])
        if "items" in source:
            files = {item["path"]: files[item["key"]] for item in source["items"]}
        if self._written.get(directory.name) == files:
            return
        earlier = list(directory.glob("..2*"))
        version = directory / f"..2{secrets.token_hex(4)}"
        version.mkdir()
        for name, content in files.items():
            (version / name).write_bytes(content)
            (version / name).chmod(source["defaultMode"])
        (directory / "..new").symlink_to(version.name)
        (directory / "..new").replace(directory / "..data")
        for name in files.keys() - set(os.listdir(directory)):
            (directory / name).symlink_to(f"..data/{name}")
        for path in earlier:
            shutil.rmtree(path)
        self._written[directory.name] = files


def if_optional(reference: Object) -> suppress:
    """Ignore in the block that an object is missing, if the *reference* to it is optional."""
    return suppress(*([NotYet] if reference.get("optional") else []))


def expanded(text: str, variables: dict[str, str]) -> str:
    """Replace each $(NAME) whose variable exists."""
    return re.sub(r"\$\((\w+)\)", lambda match: variables.get(match[1], match[0]), text)
