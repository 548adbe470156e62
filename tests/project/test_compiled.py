"""What tests need to have compiled first."""

import signal
from pathlib import Path

from testing.compiled import BUILD_S_MAX, locked


def test_building_takes_no_time_of_the_test(tmp_path: Path) -> None:
    before_s, _ = signal.getitimer(signal.ITIMER_REAL)
    with locked(tmp_path):
        assert before_s < signal.getitimer(signal.ITIMER_REAL)[0] <= BUILD_S_MAX
    left_s, _ = signal.getitimer(signal.ITIMER_REAL)
    assert 0 < left_s <= before_s
