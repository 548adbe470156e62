import pytest

from regatta.base import limits


@pytest.fixture(params=["differences", "swap"])
def swaps(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> bool:
    """Run a test with both ways of committing."""
    if request.param == "swap":
        monkeypatch.setattr(limits, "replacement_changes_max", 0)
    return request.param == "swap"
