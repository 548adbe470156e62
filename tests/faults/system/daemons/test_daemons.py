"""The system test passes with real daemons, and leaves no process behind."""

import shutil
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from testing import processes
from testing.waiting import wait_until
from tests.faults.system.daemons.upgrades import POSTPONED
from tests.faults.system.generator import generate
from tests.faults.system.operations import OPERATIONS
from tests.faults.system.tree import CLUSTERS

COMMAND = sys.executable, "-m", "tests.faults.system", "--daemons"


@pytest.mark.long
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_seed_passes_with_daemons(seed: int) -> None:
    subprocess.run([*COMMAND, f"--first={seed}", "--trace"], check=True)


def is_alive(process_id: int) -> bool:
    with suppress(OSError):
        return bool(Path(f"/proc/{process_id}/cmdline").read_bytes())
    return False


@pytest.mark.long
def test_no_process_outlives_killed_run(tmp_path: Path) -> None:
    (script := tmp_path / "script.txt").write_text("pause s=100 next=0.1\nwait s=100\n")
    with subprocess.Popen([*COMMAND, script, "--trace"], stdout=subprocess.PIPE, text=True) as run:
        assert any("step 2: wait" in line for line in run.stdout)
        _, player, node = processes.tree(run.pid)
        directory = Path(f"/proc/{node}/cwd").readlink()
        run.kill()
    wait_until(lambda: not (is_alive(player) or is_alive(node)), "the end of all processes")
    assert directory.name.startswith("regatta-")
    shutil.rmtree(directory)


@pytest.mark.parametrize("seed", range(10))
def test_all_nodes_are_upgraded_before_postponed_operations(seed: int) -> None:
    assert POSTPONED.keys() <= OPERATIONS.keys()
    script = generate(seed, "release", ["backup"])
    old = {(name, 1 + node) for name in CLUSTERS for node in range(script.setup.get(name, 0))}
    for name, arguments in script.steps[:-1]:
        assert not (old and name in POSTPONED)
        if name == "upgrade":
            old.discard((arguments.get("at"), arguments.get("node")))
    assert not old
