"""The heartbeat file keeps a node's last alive time and clock readings across restarts."""

from pathlib import Path

import pytest

from regatta.tables.expiry import heartbeat_file
from regatta.tables.expiry.heartbeat_file import Alive, AliveFile

THEN = Alive(1_766_000_000_000, 1_765_000_000_000, 1_000_000_000)


def test_file_survives_restart_and_detects_reboot(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = AliveFile(str(tmp_path))
    assert file.read() == (None, False)
    file.note(THEN)
    file.note(THEN._replace(time_ms=THEN.time_ms + 1))  # too soon to be written
    assert AliveFile(str(tmp_path)).read() == (THEN, True)
    other = tmp_path / "boot_id"
    other.write_text("0f\n")
    monkeypatch.setattr(heartbeat_file, "boot_id_path", other)
    assert AliveFile(str(tmp_path)).read() == (THEN, False)


@pytest.mark.parametrize("content", [b"", b"soon", b"\0" * 20])
def test_invalid_file_yields_unknown_time(tmp_path: Path, content: bytes) -> None:
    (tmp_path / heartbeat_file.file_name).write_bytes(content)
    assert AliveFile(str(tmp_path)).read() == (Alive(0, 0, 0), False)


def test_write_errors_are_ignored(tmp_path: Path) -> None:
    AliveFile(str(tmp_path / "none")).write(THEN)
