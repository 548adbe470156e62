"""Free pages are released to the file system, unless a reader or the checkpoint needs them."""

import random
import shutil
from mmap import PAGESIZE

import pytest

from regatta.base.limits import MIB
from regatta.storage import ReadSnapshot, StateMachine
from tests.unit.storage.storage import Applier, check_pages, delete, keep_no_history, put, running

VALUE_COUNT = 400
EVERYTHING = 1 << 40


def write_halves(machine, value_pages=1):
    """Write values whose keys alternate between the prefixes 0/ and 1/, and a checkpoint."""
    keep_no_history(machine)
    chance, applier = random.Random(0), Applier(machine)
    pairs = {
        b"%d/%03d" % (number % 2, number): chance.randbytes(value_pages * PAGESIZE - 100)
        for number in range(VALUE_COUNT)
    }
    applier.apply(*[put(key, value) for key, value in pairs.items()])
    machine.checkpoint()
    return applier, pairs


def half(pairs, prefix):
    return {key: value for key, value in pairs.items() if key.startswith(prefix)}


@pytest.mark.parametrize("value_pages", [1, 5])
def test_free_pages_are_released_in_steps_and_reused(tmp_path, value_pages):
    freed_bytes = value_pages * PAGESIZE * VALUE_COUNT // 2
    with running(StateMachine, tmp_path) as machine:
        applier, pairs = write_halves(machine, value_pages)
        environment = machine.environment
        applier.apply(delete(b"0/", b"1/"))
        machine.checkpoint()
        assert environment.hole_bytes() == 0
        first_bytes = environment.release_free_pages(freed_bytes // 4)
        assert first_bytes == pytest.approx(freed_bytes / 4, rel=0.1)
        released_bytes = first_bytes + environment.release_free_pages(EVERYTHING)
        assert released_bytes == pytest.approx(freed_bytes, rel=0.2)
        assert environment.release_free_pages(EVERYTHING) == 0
        assert environment.hole_bytes() == pytest.approx(released_bytes, rel=0.1)
        assert applier.pairs() == half(pairs, b"1/")

    check_pages(tmp_path)
    with running(StateMachine, tmp_path) as machine:
        keep_no_history(machine)
        machine.checkpoint()
        assert machine.environment.hole_bytes() == pytest.approx(released_bytes, rel=0.2)
        applier = Applier(machine)
        applier.apply(*[put(key, value) for key, value in half(pairs, b"0/").items()])
        assert machine.environment.hole_bytes() < released_bytes / 4
        assert applier.pairs() == pairs


def test_pages_of_the_newest_checkpoint_are_kept(tmp_path):
    with running(StateMachine, tmp_path / "data") as machine:
        applier, pairs = write_halves(machine)
        applier.apply(delete(b"0/", b"1/"))
        for _ in range(3):
            applier.apply(put(b"other"))
        machine.environment.release_free_pages(EVERYTHING)
        shutil.copytree(tmp_path / "data", tmp_path / "crashed")
    with running(StateMachine, tmp_path / "crashed") as machine:
        assert Applier(machine).pairs() == pairs


def test_pages_of_an_open_snapshot_are_kept(tmp_path):
    with running(StateMachine, tmp_path) as machine:
        applier, _ = write_halves(machine, value_pages=5)
        with ReadSnapshot(machine.environment):
            applier.apply(delete(b"0/", b"1/"))
            machine.checkpoint()
            assert machine.environment.release_free_pages(EVERYTHING) < MIB / 4
        assert machine.environment.release_free_pages(EVERYTHING) > 3 * MIB
