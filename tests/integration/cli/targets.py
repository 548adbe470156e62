"""Shared helpers for tests of target node selection."""

from pathlib import Path

import pytest

from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.target import Target


@pytest.fixture(autouse=True)
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An empty working directory, with no client variables and no contexts."""
    for name in (*target.NAMES, "context"):
        monkeypatch.delenv(f"REGATTA_CLIENT_{name.upper()}", raising=False)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)
    return tmp_path


def found(*arguments: str) -> Target:
    """Return the target that a command resolves from *arguments*."""
    parser = Parser("regatta test")
    target.add_flags(parser, reads=True)
    return target.find(parser.parse_args(arguments))
