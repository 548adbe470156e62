"""A short run of `make wrecks`: no corrupted page field crashes or hangs the process."""

from collections import Counter
from pathlib import Path

import pytest

from testing.isolation import run_apart
from tests.faults.disk.page_corruption import SPOILERS, Fate, wreck_files

pytestmark = pytest.mark.long


def test_corrupted_fields_never_crash_or_hang_process(tmp_path: Path) -> None:
    fates: Counter[Fate] = Counter()
    for counts in run_apart(wreck_files, tmp_path, 3 * len(SPOILERS), 3).values():
        fates += counts
    assert fates[Fate.CRASHED] == fates[Fate.HUNG] == 0
    assert fates[Fate.GREW] == fates[Fate.BROKE] == 0
    assert fates[Fate.REPORTED] > len(SPOILERS)
