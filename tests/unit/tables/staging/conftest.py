import pytest

from regatta.base import limits


@pytest.fixture(autouse=True)
def small_thresholds(monkeypatch):
    """Make twenty keys take the paths of a million."""
    monkeypatch.setattr(limits, "replacement_changes_max", 10)
    monkeypatch.setattr(limits, "txn_compare_pairs_max", 10)
    monkeypatch.setattr(limits, "staging_step_keys", 13)
    monkeypatch.setattr(limits, "staging_steps_pending_max", 2)
    monkeypatch.setattr(limits, "swap_revisions_reserved", 5)
    monkeypatch.setattr(limits, "restore_command_bytes", 400)
