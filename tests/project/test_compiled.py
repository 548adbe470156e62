"""Compilation of the modules that tests need."""

import signal
from pathlib import Path

from testing.compiled import BUILD_S_MAX, locked


def test_build_time_does_not_count_against_test_timeout(tmp_path: Path) -> None:
    before_s, _ = signal.getitimer(signal.ITIMER_REAL)
    with locked(tmp_path):
        assert before_s < signal.getitimer(signal.ITIMER_REAL)[0] <= BUILD_S_MAX
    left_s, _ = signal.getitimer(signal.ITIMER_REAL)
    assert 0 < left_s <= before_s
