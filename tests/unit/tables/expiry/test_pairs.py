"""The simulation's model of a table behaves like the state machine."""

from pathlib import Path
from random import Random

import pytest

from regatta.pb.mvcc_pb2 import Command, CommandResult, KeyValue
from regatta.storage import StateMachine
from tests.unit.storage.storage import Applier, running
from tests.unit.tables.expiry.pairs import Pairs


def random_command(random: Random) -> Command:
    pair = KeyValue(key=bytes([random.choice(b"abcdef")]), deadline_ms=random.randrange(1, 9))
    kind = random.choice([Command.PUT, Command.PUT, Command.TOUCH, Command.TOUCH_BATCH])
    if random.random() < 0.2:
        return Command(type=Command.EXPIRE, time_ms=pair.deadline_ms, kv=KeyValue(key=pair.key))
    if kind == Command.TOUCH_BATCH:
        return Command(type=kind, batch=[pair, KeyValue(key=b"c", deadline_ms=5)])
    if random.random() < 0.1:
        pair.deadline_ms = 0
    return Command(type=kind, kv=pair)


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.quick_cases(1)
def test_model_and_state_machine_have_same_expiry_times(tmp_path: Path, seed: int) -> None:
    random, pairs = Random(seed), Pairs()
    with running(StateMachine, tmp_path / "table") as machine:
        applier = Applier(machine)
        for _ in range(150):
            command = random_command(random)
            ((_, _, payload),) = applier.apply(command)
            assert pairs.apply(command) == CommandResult.FromString(payload).number
            assert {pair.key: pair.deadline_ms for pair in applier.key_values()} == pairs.expiries
