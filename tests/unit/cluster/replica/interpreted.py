"""Loads replica modules from source, because tests cannot patch methods of compiled classes."""

import importlib.util
import sys
from types import ModuleType

import pytest

import regatta.cluster.replica
from regatta.cluster.replica import opening
from regatta.tables.engine import engine


def interpret(monkeypatch: pytest.MonkeyPatch) -> tuple[ModuleType, ModuleType, ModuleType]:
    """Make this test's nodes run replica.py, ready.py and driver.py uncompiled.

    Returns the three modules.
    """
    replica, ready, driver = (load(name, monkeypatch) for name in ("replica", "ready", "driver"))
    monkeypatch.setattr(opening, "Replica", replica.Replica)
    monkeypatch.setattr(engine, "Driver", driver.Driver)
    return replica, ready, driver


def load(name: str, monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    """Import a module's source in place of its compiled version."""
    full_name = f"{regatta.cluster.replica.__name__}.{name}"
    path = f"{regatta.cluster.replica.__path__[0]}/{name}.py"
    spec = importlib.util.spec_from_file_location(full_name, path)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    monkeypatch.setitem(sys.modules, full_name, module)
    spec.loader.exec_module(module)
    return module
