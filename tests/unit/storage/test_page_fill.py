"""A full leaf passes records to a neighbour before it splits (lmdb-fill.patch)."""

from bisect import bisect_left, insort
from pathlib import Path
from random import Random

import pytest

from regatta.storage import StateMachine
from regatta.storage._env import Environment
from testing.compiled import compiled
from tests.unit.storage.compressing import load
from tests.unit.storage.findings import check_faults, finding_of
from tests.unit.storage.storage import Applier, delete, dump, keep_no_history, put, running
from tests.unit.storage.trees import PAGE, Trees, put_bytes

COUNT = 6000
LAST = b"last"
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


@pytest.mark.parametrize(
    ("key_size", "value_size"), [(8, 1500), (300, 300), (1000, 50), (700, 5000)]
)
def test_cursors_keep_their_places(tmp_path: Path, key_size: int, value_size: int) -> None:
    module = compiled(Path(__file__).with_name("cursors.pyx"))
    chance, model, keys = Random(key_size), {LAST: b""}, [LAST]
    environment = Environment(tmp_path, checkpointed=True)
    for _ in range(20):
        cursors, places, number = module.Cursors(environment), {}, 0
        cursors.put(0, LAST, b"")  # a cursor that has seen the end may miss keys that others append
        for _ in range(500):
            cursor, action = chance.randrange(3), chance.random()
            # Most operations are close to each other, so that the cursors share pages.
            number = (
                number + chance.randint(-3, 6)
                if chance.random() < 0.95
                else chance.randrange(30_000)
            )
            key = b"%06d" % number + bytes(chance.choice((key_size, key_size // 2)))
            if action < 0.65:
                if key not in model:
                    insort(keys, key)
                model[key], places[cursor] = chance.randbytes(chance.randrange(value_size)), key
                cursors.put(cursor, key, model[key])
            elif action < 0.8 and (index := bisect_left(keys, key)) < len(keys) - 1:
                key = keys.pop(index)
                cursors.delete(cursor, key)
                del model[key]
                places = {one: at for one, at in places.items() if one != cursor and at != key}
            elif cursor in places:
                forward = chance.random() < 0.5
                index = bisect_left(keys, places.pop(cursor)) + (1 if forward else -1)
                expected = (keys[index], model[keys[index]]) if 0 <= index < len(keys) else None
                assert cursors.step(cursor, forward) == expected
                places |= {cursor: keys[index]} if expected else {}
            assert all(map(cursors.has_valid_path, places))
        cursors.commit()
    environment.checkpoint()
    environment.close()
    assert list(dump(tmp_path)[0].items()) == sorted(model.items())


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
