"""The short form of a long table: single flipped bits lose nothing without a word."""

from pathlib import Path

import pytest

from testing.isolation import run_apart
from tests.faults.disk.bitflips import Fate, flip_bits


@pytest.mark.long
def test_no_flipped_bit_loses_pairs_silently(tmp_path: Path) -> None:
    fates = run_apart(flip_bits, tmp_path, 70, 7)
    assert not [fate for _, fate in fates if fate in (Fate.SILENT, Fate.CRASHED)]
    assert fates["data/data.mdb", Fate.REFUSED]
    assert len({name for name, _ in fates}) == 8  # journal and checkpoints among them
