"""The files of a removed node are deleted, even if that is interrupted, and nothing else is."""

import shutil
from pathlib import Path

import pytest

from regatta.base.errors import StartError
from regatta.storage.discarding import discard, finish_discarding
from regatta.storage.opening import open_stores


def stored_id(log_dir: Path, data_dir: Path) -> bytes:
    stores = open_stores(log_dir, data_dir)
    found = stores.node_id
    stores.close()
    return found


def test_new_node_starts_in_place_of_discarded_one(tmp_path: Path) -> None:
    log_dir = tmp_path / "raft"
    before = stored_id(log_dir, tmp_path / "data-1-2")
    (log_dir / "lost+found").mkdir()
    discard(log_dir, tmp_path / "data-1-2")
    left = sorted(str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*"))
    assert left == ["raft", "raft/lost+found", "raft/regatta.lock"]
    assert stored_id(log_dir, tmp_path / "data-1-12") != before


def test_running_node_is_not_discarded(tmp_path: Path) -> None:
    directories = tmp_path / "raft", tmp_path / "data-1-2"
    stores = open_stores(*directories)
    with pytest.raises(StartError, match="another Regatta node is running"):
        discard(*directories)
    before = stores.node_id
    stores.close()
    finish_discarding(*directories)
    assert stored_id(*directories) == before


def test_interrupted_discard_is_finished_under_any_node_id(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    log_dir = tmp_path / "raft"
    stored_id(log_dir, tmp_path / "data-1-2")
    with monkeypatch.context() as patch:
        patch.setattr(shutil, "rmtree", lambda _: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            discard(log_dir, tmp_path / "data-1-2")
    assert not list(tmp_path.glob("data-*-*"))
    finish_discarding(log_dir, tmp_path / "data-1-1")
    assert [path.name for path in tmp_path.rglob("*")] == ["raft", "regatta.lock"]
