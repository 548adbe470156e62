"""Conflicting packages are detected by their dist-info directories."""

from pathlib import Path

import pytest

from regatta.cli import installation


@pytest.mark.parametrize(
    ("folders", "removed"),
    [
        (["regatta_kv-0.6.0", "regatta_schema-1.0"], None),
        (["regatta_kv-0.6.0", "regatta-0.6.0"], "regatta regatta-kv"),
        (["regatta_client-0.6.0"], "regatta-client regatta-kv"),
        (["regatta-0.5.0", "regatta_client-0.6.0"], "regatta regatta-client regatta-kv"),
    ],
)
def test_warning_names_packages_to_uninstall(
    tmp_path: Path, folders: list[str], removed: str | None
) -> None:
    for name in folders:
        (tmp_path / f"{name}.dist-info").mkdir()
    found = installation.warnings(tmp_path)
    assert len(found) == (removed is not None)
    assert all(f"run `pip uninstall {removed}`, then" in warning for warning in found)


def test_other_missing_modules_are_reraised() -> None:
    with pytest.raises(ModuleNotFoundError, match="yaml"):
        installation.explained(ModuleNotFoundError("no yaml", name="yaml"))
