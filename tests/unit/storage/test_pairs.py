"""Compares range deletes, which drop whole pages where possible, with a model."""

import random
from pathlib import Path

import pytest

from regatta.base.errors import Code
from regatta.pb.mvcc_pb2 import Command, CommandResult, KeyValue
from regatta.storage import StateMachine
from tests.unit.storage.storage import Applier, check_pages, delete, put, running

Model = dict[bytes, bytes]


def fill(applier: Applier, chance: random.Random, model: Model, count: int) -> None:
    """Put *count* keys, some with values on overflow pages."""
    long = chance.random() < 0.3
    made: Model = {}
    for _ in range(count):
        number = chance.randrange(1 << 20)
        key = b"%07d" % number + bytes(chance.randrange(800) if long else chance.randrange(3))
        made[key] = bytes(chance.choice([0, 3, 30, 100, 900, 2500, 9000][: chance.randint(1, 7)]))
    pairs = [KeyValue(key=key, value=value) for key, value in made.items()]
    applier.apply(Command(type=Command.PUT_BATCH, batch=pairs))
    model |= made


def draw_range(chance: random.Random, keys: list[bytes]) -> tuple[bytes, bytes]:
    if chance.random() < 0.1:
        return chance.choice(keys), b"\0"
    if chance.random() < 0.1:
        return chance.choice(keys), chance.choice(keys) + bytes(chance.choice([1, 1100, 3000]))
    first, last = sorted((chance.randrange(len(keys)), chance.randrange(len(keys))))
    return keys[first], keys[last]


def within(key: bytes, start: bytes, end: bytes) -> bool:
    return start <= key and (end == b"\0" or key < end)


@pytest.mark.parametrize(("seed", "rounds"), [(0, 4), *((seed, 12) for seed in range(8))])
@pytest.mark.long
def test_range_deletes_match_model(tmp_path: Path, seed: int, rounds: int) -> None:
    chance = random.Random(seed)
    model: Model = {}
    path = tmp_path / "data"
    with running(StateMachine, path) as machine:
        applier = Applier(machine)
        for _ in range(rounds):
            fill(applier, chance, model, chance.choice([50, 500, 3000, 8000]))
            for _ in range(chance.randint(1, 3)):
                keys = sorted(model) or [b"0"]
                start, end = draw_range(chance, keys)
                gone = [key for key in model if within(key, start, end)]
                # Keys put in the same transaction are deleted too.
                before = [put(key) for key in gone[:5]]
                *_, (code, _, result) = applier.apply(*before, delete(start, end, count=True))
                response = CommandResult.FromString(result).responses[0].response_delete_range
                assert (code, response.deleted) == (0, len(gone))
                for key in gone:
                    del model[key]
            assert applier.pairs() == model
            state = applier.state()
            assert state.key_count == len(model)
            assert machine.environment.entry_count == len(model)
    check_pages(path)


def test_range_delete_keeps_pages_of_other_tables(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "data") as machine:
        applier = Applier(machine)
        pairs = [KeyValue(key=b"%06d" % n, value=bytes(50)) for n in range(20_000)]
        fill_all = Command(type=Command.PUT_BATCH, batch=pairs)
        applier.apply(fill_all, delete(b"\0", b"\0"), fill_all)
        (code, _, result) = applier.apply(delete(b"0", b"\0", count=True))[0]
        response = CommandResult.FromString(result).responses[0].response_delete_range
        assert (code, response.deleted) == (0, 20_000)
        state = applier.state()
        assert (state.key_count, state.byte_count) == (0, 0)
        assert applier.apply(put(b"after")) == [(0, False, b"")]
        assert applier.pairs() == {b"after": b"value"}
    check_pages(tmp_path / "data")


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.long
def test_delete_step_ends_at_same_key_regardless_of_page_layout(tmp_path: Path, seed: int) -> None:
    chance = random.Random(seed)
    model: Model = {}
    with (
        running(StateMachine, tmp_path / "one") as one,
        running(StateMachine, tmp_path / "other") as other,
    ):
        appliers = [Applier(one), Applier(other)]
        fill(appliers[0], chance, model, 6000)
        # The same keys in a different page layout.
        pairs = list(appliers[0].pairs().items())
        chance.shuffle(pairs)
        for key, value in pairs:
            appliers[1].queue(put(key, value))
        appliers[1].apply(put(b"~"), delete(b"~"))
        while True:
            keys = sorted(model)
            start, end = draw_range(chance, keys)
            wanted = [key for key in keys if within(key, start, end)]
            step = delete(start, end, count=True)
            step.pairs_max = chance.choice([1, 10, 100, 1000])
            results = []
            for applier in appliers:
                ((code, _, result),) = applier.apply(step)
                assert code == 0
                results.append(CommandResult.FromString(result))
            assert results[0] == results[1]
            deleted = results[0].responses[0].response_delete_range.deleted
            assert results[0].more == (deleted < len(wanted))
            assert deleted <= step.pairs_max
            for key in wanted[:deleted]:
                del model[key]
            if len(model) < 100:
                break
        assert appliers[0].pairs() == appliers[1].pairs() == model


def test_large_record_counts_once_per_page_in_delete_step(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "data") as machine:
        applier = Applier(machine)
        for number in range(10):
            applier.apply(put(b"%02d" % number, bytes(40_000)))
        step = delete(b"\0", b"\xff", count=True)
        step.pairs_max = 25  # each record counts as ten
        ((_, _, result),) = applier.apply(step)
        found = CommandResult.FromString(result)
        assert (found.responses[0].response_delete_range.deleted, found.more) == (3, True)


def test_delete_with_previous_values_must_fit_one_step(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "data") as machine:
        applier = Applier(machine)
        applier.apply(*[put(b"%02d" % number) for number in range(10)])
        step = delete(b"\0", b"\xff", prev_kvs=True)
        step.pairs_max = 9
        ((code, _, text),) = applier.apply(step)
        assert (code, len(applier.pairs())) == (Code.RESOURCE_EXHAUSTED, 10)
        assert text == b"there are more than 150,000 previous values; nothing was changed"
        step.pairs_max = 10
        ((code, _, result),) = applier.apply(step)
        found = CommandResult.FromString(result)
        assert (code, len(found.responses[0].response_delete_range.prev_kvs)) == (0, 10)
        assert not found.more
        assert applier.pairs() == {}
