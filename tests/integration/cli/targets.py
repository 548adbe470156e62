"""What tests of the node that a command asks have in common."""

from pathlib import Path

import pytest

from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.target import Target


@pytest.fixture(autouse=True)
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A user without variables and contexts, in a directory of its own."""
    for name in (*target.NAMES, "context"):
        monkeypatch.delenv(f"REGATTA_CLIENT_{name.upper()}", raising=False)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)
    return tmp_path


def found(*arguments: str) -> Target:
    """Return what a command makes of its arguments."""
    parser = Parser("regatta test")
    target.add_flags(parser, reads=True)
    return target.find(parser.parse_args(arguments))
