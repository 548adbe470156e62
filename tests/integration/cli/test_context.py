"""Contexts: connection flags saved under a name."""

import json
import stat
from pathlib import Path

import pytest

from regatta.base.errors import StartError
from regatta.cli.client import context_file
from regatta.cli.subcommands import context
from tests.integration.cli import targets

place, found = targets.place, targets.found


def test_contexts_are_saved_in_owner_only_file(capfd: pytest.CaptureFixture[str]) -> None:
    context.run(["set", "home", "--address=a:1", "--token=secret"])
    context.run(["set", "away", "--address=b:1", "--insecure"])
    assert stat.S_IMODE(context_file.file_path().stat().st_mode) == 0o600
    context.run([])
    shown = ["  away  --address=b:1 --insecure", "* home  --address=a:1 --token=***"]
    assert capfd.readouterr().out.splitlines() == shown
    context.run(["use", "away"])
    assert found().insecure
    context.run(["remove", "away"])
    assert found().address == "https://localhost:8443"
    with pytest.raises(StartError, match='context "away" does not exist'):
        context.run(["use", "away"])


def test_node_list_is_stored_so_that_older_versions_use_first_node(
    capfd: pytest.CaptureFixture[str],
) -> None:
    context.run(["set", "home", "--address=a:1, b:1,c:1"])
    stored = json.loads(context_file.file_path().read_text())["contexts"]["home"]
    assert stored == {"address": "a:1", "other_addresses": "b:1,c:1"}
    context.run([])
    assert capfd.readouterr().out == "* home  --address=a:1,b:1,c:1\n"


def test_invalid_context_is_not_saved() -> None:
    for arguments in (
        [],
        ["--address=a"],
        ["--address=http://a:1", "--token=a"],
        ["--address=a:1", "--key=a"],
    ):
        with pytest.raises(StartError):
            context.run(["set", "home", *arguments])
    assert not context_file.file_path().exists()


@pytest.mark.parametrize(
    "text",
    [
        *("", "[]", "{}", json.dumps({"used": "", "contexts": [1]})),
        json.dumps({"used": "a", "contexts": {"a": {"address": "a:1", "timeout": "5s"}}}),
    ],
)
def test_damaged_contexts_file_is_reported(text: str) -> None:
    context_file.file_path().parent.mkdir(parents=True)
    context_file.file_path().write_text(text)
    with pytest.raises(StartError, match=r"contexts\.json is damaged"):
        found()


def test_contexts_are_not_saved_without_home_directory(
    monkeypatch: pytest.MonkeyPatch, place: Path
) -> None:
    """Without a home directory, ~ is not expanded and would be a relative path."""
    monkeypatch.setenv("XDG_CONFIG_HOME", "~nobody-like-that/config")
    assert found().address == "https://localhost:8443"
    with pytest.raises(StartError, match="no home directory"):
        context.run(["set", "home", "--address=a:1"])
    assert list(place.iterdir()) == []


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_contexts_file_may_have_bom_and_crlf(encoding: str) -> None:
    assert context.run(["set", "home", "--address=a:1"]) == 0
    path = context_file.file_path()
    path.write_bytes(path.read_text().replace("\n", "\r\n").encode(encoding))
    assert context_file.read().find("home") == {"address": "a:1"}


def test_contexts_file_writable_by_others_is_rejected() -> None:
    context.run(["set", "home", "--address=a:1"])
    context_file.file_path().chmod(0o666)
    with pytest.raises(StartError, match="is writable by other users"):
        found()
