"""The declared dependencies match the imports, and are pinned."""

import ast
import re
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from importlib.metadata import packages_distributions
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).parents[2]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())
NEEDED = {canonicalize_name(Requirement(text).name): Requirement(text)
          for text in PROJECT["project"]["dependencies"]}  # fmt: skip
OPTIONAL = {canonicalize_name(Requirement(text).name): Requirement(text)
            for extra in PROJECT["project"]["optional-dependencies"].values()
            for text in extra}  # fmt: skip
OURS = {"regatta", "regatta_client"}
CIMPORT = re.compile(r"^\s*(?:from|import) ([\w.]+)(?: import |$)", re.MULTILINE)
PIN = re.compile(r"^([\w.-]+)==(\S+)(.*?)(?=^[\w]|\Z)", re.MULTILINE | re.DOTALL)


def statements(node: ast.AST) -> Iterator[ast.AST]:
    """Like ast.walk, but skip the expressions, which are most of the nodes."""
    yield node
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, ast.expr):
            yield from statements(child)


def imports() -> Iterator[str]:
    """Yield the dotted name of every import in the packages, including lazy imports."""
    for folder in PROJECT["tool"]["setuptools"]["packages"]["find"]["where"]:
        for package in OURS:
            for path in (ROOT / folder / package).rglob("*.py"):
                for node in statements(ast.parse(path.read_text())):
                    if isinstance(node, ast.Import):
                        yield from (name.name for name in node.names)
                    elif isinstance(node, ast.ImportFrom) and not node.level:
                        yield from (f"{node.module}.{name.name}" for name in node.names)
    for path in (ROOT / "ext").rglob("*.pyx"):
        yield from CIMPORT.findall(path.read_text())


def distribution_of(name: str, distributions: dict[str, list[str]]) -> str:
    """Return the distribution of a module. The shared namespace `google` counts as protobuf."""
    top = name.partition(".")[0]
    return "protobuf" if top == "google" else canonicalize_name(distributions[top][0])


@pytest.mark.lint
def test_every_import_is_a_dependency_and_every_dependency_is_imported() -> None:
    distributions = dict(packages_distributions())
    known = OURS | sys.stdlib_module_names
    found = {distribution_of(name, distributions) for name in imports()
             if name.partition(".")[0] not in known}  # fmt: skip
    assert found == {*NEEDED, *OPTIONAL}


@pytest.mark.parametrize("name", ["runtime.txt", "dev.txt", "image.txt"])
def test_pins_have_hashes_and_satisfy_requirements(name: str) -> None:
    pins = PIN.findall((ROOT / "tools/requirements" / name).read_text())
    assert all("--hash=sha256:" in rest for _, _, rest in pins)
    versions = {canonicalize_name(name): version for name, version, _ in pins}
    for needed, requirement in (NEEDED if "runtime" in name else NEEDED | OPTIONAL).items():
        assert requirement.specifier.contains(versions[needed]), requirement


@pytest.mark.skipif(shutil.which("systemd-analyze") is None, reason="needs systemd")
def test_systemd_accepts_unit_file(tmp_path: Path) -> None:
    unit = (ROOT / "deploy/systemd/regatta.service").read_text()
    program = "/opt/regatta/bin/regatta"  # systemd-analyze requires the program to exist
    assert f"ExecStart={program}\n" in unit
    (tmp_path / "regatta.service").write_text(unit.replace(program, sys.executable))
    done = subprocess.run(
        ["systemd-analyze", "verify", tmp_path / "regatta.service"],
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, "")


def test_client_has_same_licence_as_server() -> None:
    # The file is a copy, because builds reject a symlink that points outside their directory.
    assert (ROOT / "clients/python/LICENSE").read_text() == (ROOT / "LICENSE").read_text()
