"""A read finds a key's earlier version, whatever the cache of recent changes says."""

import asyncio
import random
from pathlib import Path

from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.tables.engine import Engine
from tests.unit.cluster.replica.nodes import engine_in, put, write
from tests.unit.tables.history.scenes import read

States = dict[int, dict[bytes, bytes]]


async def write_randomly(engine: Engine, seed: int) -> States:
    """Change three keys many times, and return the table at each revision."""
    draw, commands, states = random.Random(seed), [], [{}]
    for number in range(120):
        key, state = draw.choice([b"a", b"b", b"c"]), dict(states[-1])
        if draw.random() < 0.15:
            commands.append(Command(type=Command.DELETE, kv=KeyValue(key=key)))
            state.pop(key, None)
        else:
            state[key] = b"%d" % number
            commands.append(put(key, state[key]))
        states.append(state)
    return dict(zip(await write(engine, *commands), states[1:], strict=True))


async def check(engine: Engine, states: States) -> None:
    for revision, state in states.items():
        found = await read(engine, revision=revision)
        assert {pair.key: pair.value for pair in found.kvs} == state, revision


def test_versions_are_right_with_right_and_wrong_hints(tmp_path: Path) -> None:
    """The nodes of one process share the cache, and use the same table ids."""

    async def run() -> None:
        async with engine_in(tmp_path / "first") as first:
            states = await write_randomly(first, 0)
            await check(first, states)
            for seed in range(1, 6):
                async with engine_in(tmp_path / str(seed)) as other:
                    await write_randomly(other, seed)
                await check(first, states)

    asyncio.run(run())
