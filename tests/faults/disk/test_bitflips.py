"""A short run of `make bitflips`: single bit flips never lose data silently."""

from pathlib import Path

import pytest

from testing.isolation import run_apart
from tests.faults.disk.bitflips import Fate, flip_bits


@pytest.mark.long
def test_bit_flips_never_lose_keys_silently(tmp_path: Path) -> None:
    fates = run_apart(flip_bits, tmp_path, 70, 7)
    assert not [fate for _, fate in fates if fate in (Fate.SILENT, Fate.CRASHED)]
    assert fates["data/data.mdb", Fate.REFUSED]
    assert len({name for name, _ in fates}) == 8  # including the journal and the checkpoints
