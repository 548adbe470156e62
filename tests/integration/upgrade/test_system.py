"""The system test passes with daemons of the last release, which it upgrades midway."""

import subprocess
import sys

import pytest

from tests.integration.upgrade.releases import V0_8


@pytest.mark.long
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_seed_passes_across_upgrade(seed: int) -> None:
    options = f"--release={V0_8}", f"--first={seed}", "--trace"
    subprocess.run([sys.executable, "-m", "tests.faults.system", *options], check=True)
