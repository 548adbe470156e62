"""The Go programs of other projects' test suites, rebuilt whenever their modules change."""

import hashlib
from pathlib import Path

import pytest

from testing.compiled import ROOT, locked
from testing.go import run_go
from testing.toolchains import missing_tools

HERE = Path(__file__).parent

MISSING = missing_tools("go")
needs_go = pytest.mark.skipif(bool(MISSING), reason=f"needs {MISSING}")


def kubernetes_tests() -> Path:
    """Return the program that runs the tests of Kubernetes' etcd layer."""
    return _built("kubernetes", ["test", "-c", "-vet=off"], "k8s.io/apiserver/pkg/storage/etcd3")


def robustness() -> Path:
    """Return the program that records and checks the traffic of etcd's robustness tests."""
    return _built("robustness", ["build"], ".")


def etcd_tool(name: str) -> Path:
    """Return etcdctl or etcdutl."""
    return _built("tools", ["build"], f"go.etcd.io/etcd/{name}/v3", name)


def _built(module: str, command: list[str], package: str, name: str = "") -> Path:
    sources = sorted(path for path in (HERE / module).rglob("*") if path.is_file())
    digest = hashlib.sha256(b"".join(path.read_bytes() for path in sources)).hexdigest()
    program = ROOT / "build/etcd-suites" / f"{module}-{digest[:16]}" / (name or module)
    with locked(program.parent):
        if not program.exists():
            run_go(*command, "-o", str(program), package, directory=HERE / module)
    return program
