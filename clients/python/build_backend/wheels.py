"""Writes the client's wheels: flit_core packs the Python files, and this module adds the rest.

Each function reads the project in the current directory, and returns the wheel's file name.
"""

from __future__ import annotations

import sys
import sysconfig
from base64 import urlsafe_b64encode
from collections.abc import Callable
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

from flit_core import buildapi

PURE_TAG = "py3-none-any"
NOT_COMPILED = "regatta-client was built without its compiled modules, so calls are slower"
EDITABLE = "_regatta_client_editable"  # the package with the modules of an editable installation
EDITABLE_FINDER = '''"""Finds the generated modules of an editable regatta-client."""

import sys
from importlib.machinery import PathFinder


class Finder:
    @staticmethod
    def find_spec(name, path=None, target=None):
        if name.rpartition(".")[0] == "regatta_client":
            return PathFinder.find_spec(name, __path__)
        return None


sys.meta_path.append(Finder)
'''


def write_pure(directory: Path, reason: str) -> str:
    """Write the pure Python wheel. `python -m regatta_client.not_compiled` prints *reason*."""
    return repack(buildapi.build_wheel, directory, in_package(explanation(reason)))


def write_pure_editable(directory: Path, reason: str) -> str:
    """Write the editable form of the pure Python wheel."""
    return repack(buildapi.build_editable, directory, editable(explanation(reason)))


def write_compiled(directory: Path, modules: list[Path], licence: Path) -> str:
    """Write the wheel for this Python, with the compiled *modules* and libnghttp2's *licence*."""
    return repack(buildapi.build_wheel, directory, in_package(contents(modules)), licence)


def write_compiled_editable(directory: Path, modules: list[Path], licence: Path) -> str:
    """Write the editable form of the compiled wheel."""
    return repack(buildapi.build_editable, directory, editable(contents(modules)), licence)


def in_package(modules: dict[str, bytes], package: str = "regatta_client") -> dict[str, bytes]:
    """Return the files of *modules* by their paths in a wheel."""
    return {f"{package}/{name}": data for name, data in modules.items()}


def editable(modules: dict[str, bytes]) -> dict[str, bytes]:
    """Return the files that add *modules* to the package without writing to the source tree."""
    files = in_package({**modules, "__init__.py": EDITABLE_FINDER.encode()}, EDITABLE)
    return {**files, f"{EDITABLE}.pth": f"import {EDITABLE}\n".encode()}


def contents(modules: list[Path]) -> dict[str, bytes]:
    """Read the compiled modules."""
    return {module.name: module.read_bytes() for module in modules}


def explanation(reason: str) -> dict[str, bytes]:
    """Return a module that prints why the client is not compiled."""
    message = f"{NOT_COMPILED}: {reason}"
    text = f'if __name__ == "__main__":\n    print({message!r})\n'
    return {"not_compiled.py": text.encode()}


def platform_tag() -> str:
    """Return the tag of a wheel that is compiled for this Python."""
    python = "cp{}{}".format(*sys.version_info)
    return f"{python}-{python}{sys.abiflags}-{sysconfig.get_platform().replace('-', '_')}"


def repack(
    pack: Callable[[str], str],
    directory: Path,
    added: dict[str, bytes],
    licence: Path | None = None,
) -> str:
    """Write the wheel that *pack* builds, plus files. Only a compiled wheel has a *licence*."""
    with TemporaryDirectory() as temporary:
        name = pack(temporary)
        with ZipFile(Path(temporary, name)) as wheel:
            # `make build` leaves modules in the source tree, possibly stale or for another Python.
            files = {path: wheel.read(path) for path in wheel.namelist() if path[-3:] != ".so"}
            created = wheel.infolist()[-1].date_time  # fixed, or from SOURCE_DATE_EPOCH
    files = {**added, **files}
    info = f"{name.removesuffix(f'-{PURE_TAG}.whl')}.dist-info"
    if licence:
        name = name.replace(PURE_TAG, platform_tag())
        text = files[f"{info}/WHEEL"].decode().replace(PURE_TAG, platform_tag())
        files[f"{info}/WHEEL"] = text.replace("Purelib: true", "Purelib: false").encode()
        files[f"{info}/licenses/nghttp2/COPYING"] = licence.read_bytes()
    record = f"{info}/RECORD"
    del files[record]
    rows = [f"{path},sha256={digest(data)},{len(data)}\n" for path, data in files.items()]
    files[record] = "".join([*rows, f"{record},,\n"]).encode()
    directory.mkdir(parents=True, exist_ok=True)
    with ZipFile(directory / name, "w") as wheel:
        for path, data in files.items():
            entry = ZipInfo(path, created)
            entry.external_attr = (0o100755 if path.endswith(".so") else 0o100644) << 16
            wheel.writestr(entry, data, ZIP_DEFLATED)
    return name


def digest(data: bytes) -> str:
    """Return the hash of a file as a wheel's RECORD lists it."""
    return urlsafe_b64encode(sha256(data).digest()).decode().rstrip("=")
