"""A full leaf passes records to a neighbour before it splits (lmdb-fill.patch)."""

from pathlib import Path
from random import Random

import pytest

from regatta.storage import StateMachine
from tests.unit.storage.compressing import load
from tests.unit.storage.findings import check_faults, finding_of
from tests.unit.storage.storage import Applier, delete, keep_no_history, put, running
from tests.unit.storage.trees import PAGE, Trees, put_bytes

COUNT = 6000
ORDERS = {
    "ascending": (range(COUNT), 0.95),
    "descending": (range(COUNT)[::-1], 0.85),
    "random": (Random(1).sample(range(COUNT), COUNT), 0.8),
    "four ascending runs": ([at % 4 * COUNT + at for at in range(COUNT)], 0.9),
}


@pytest.mark.parametrize("order", ORDERS)
def test_leaves_are_filled(tmp_path: Path, order: str) -> None:
    numbers, share_min = ORDERS[order]
    pairs = {b"%08d" % number: Random(number).randbytes(100) for number in numbers}
    with running(StateMachine, tmp_path) as machine:
        load(applier := Applier(machine), pairs)
        assert applier.pairs() == pairs
    trees = Trees(tmp_path / "data.mdb")
    leaves = trees.leaves[b"data"]
    assert sum(len(trees.used(page)) for page in leaves) > share_min * PAGE * len(leaves)


@pytest.mark.parametrize("seed", range(3))
def test_records_of_any_size_survive_moves(tmp_path: Path, seed: int) -> None:
    chance, model = Random(seed), {}
    keys = [chance.randbytes(2) + bytes(chance.choice((0, 5, 200, 1022))) for _ in range(1500)]
    with running(StateMachine, tmp_path) as machine:
        applier = Applier(machine)
        for _ in range(30):
            commands = []
            for key in chance.choices(keys, k=200):
                if chance.random() < 0.2:
                    model.pop(key, None)
                    commands.append(delete(key))
                else:
                    size = chance.randrange(chance.choice((10, 300, 2100, 6000)))
                    model[key] = chance.randbytes(size)
                    commands.append(put(key, model[key]))
            applier.apply(*commands)
        assert applier.pairs() == model
        assert not finding_of(machine)
    assert check_faults(tmp_path) == []


def test_damaged_neighbour_gets_no_new_checksum(tmp_path: Path) -> None:
    file = tmp_path / "data.mdb"
    with running(StateMachine, tmp_path) as machine:
        keep_no_history(machine)
        load(applier := Applier(machine), {b"%04d" % at: bytes(100) for at in range(100)})
        applier.apply(delete(b"0005", b"0015"))  # room in the first leaf
    trees = Trees(file)
    first, second, *_ = trees.leaves[b"data"]
    put_bytes(file, first * PAGE + 8, bytes([trees.content[first * PAGE + 8] ^ 1]))
    _, key, _ = list(trees.nodes(second))[10]
    with running(StateMachine, tmp_path) as machine:
        load(Applier(machine), {key[8:] + b"%02d" % at: bytes(100) for at in range(5)})
        assert finding_of(machine)
