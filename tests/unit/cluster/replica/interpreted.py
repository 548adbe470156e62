"""Replicas that Python interprets: what is compiled has no methods that a test could replace."""

import importlib.util
import sys
from types import ModuleType

import pytest

import regatta.cluster.replica
from regatta.cluster.replica import opening
from regatta.tables.engine import engine


def interpret(monkeypatch: pytest.MonkeyPatch) -> tuple[ModuleType, ModuleType, ModuleType]:
    """Let nodes of this test run replica.py, ready.py and driver.py as they stand.

    Returns the three modules.
    """
    replica, ready, driver = (load(name, monkeypatch) for name in ("replica", "ready", "driver"))
    monkeypatch.setattr(opening, "Replica", replica.Replica)
    monkeypatch.setattr(engine, "Driver", driver.Driver)
    return replica, ready, driver


def load(name: str, monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    """Import the source of a module in the place of what it was compiled to."""
    full_name = f"{regatta.cluster.replica.__name__}.{name}"
    path = f"{regatta.cluster.replica.__path__[0]}/{name}.py"
    spec = importlib.util.spec_from_file_location(full_name, path)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    monkeypatch.setitem(sys.modules, full_name, module)
    spec.loader.exec_module(module)
    return module
