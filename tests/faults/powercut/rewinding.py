"""Changes, compacts and rolls back a table inside the daemon, and checks the history after a cut.

Two writers share the table, each with its own prefix. One also rolls its keys back in stages, while
the other keeps writing.
"""

import asyncio
import hashlib
import os
import random
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple

from regatta.base.errors import OutOfRange
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import ReadSnapshot
from regatta.tables.engine import Engine
from regatta.tables.history.change_pages import KeySelection
from regatta.tables.history.timeline import Moment, Timeline
from regatta.tables.rollback.rolling_back import Requester, plan_of
from regatta.tables.rollback.staging import StagedRollback
from regatta.tables.staging.policy import Purpose
from regatta.tables.staging.staged_table import StagedTable
from tests.unit.cluster.replica.nodes import propose
from tests.unit.storage.past import pairs_at
from tests.unit.storage.storage import delete, put

TABLE = b"rewound"
ROLLED_BACK, KEPT = "r", "k"  # the prefixes
KEY_COUNT = 12
# Each key keeps its size: the verifier rejects a short value on the pages of a longer one.
VALUE_SIZES = (10, 500, 5000)
WRITES_BETWEEN_ROLLBACKS = 6
PAUSE_S = 0.03

Pairs = dict[bytes, bytes]


def digest_of(pairs: Pairs, prefix: bytes) -> str:
    """Return a hash of the keys with a prefix, and of their values."""
    selected = sorted(pair for pair in pairs.items() if pair[0].startswith(prefix))
    return hashlib.sha256(repr(selected).encode()).hexdigest()[:16]


class Writer:
    """Changes the keys of one prefix, and logs their state before and after each step."""

    def __init__(self, engine: Engine, notes: int, prefix: str) -> None:
        self._engine, self._notes, self._prefix = engine, notes, prefix.encode()
        self._states: list[tuple[int, Pairs]] = []  # by revision

    async def run(self) -> None:
        """Work forever."""
        revision = await self._write(Command(type=Command.DUMMY))
        with self._engine.snapshot() as snapshot:
            found = pairs_at(snapshot, TABLE)
        self._reach(revision, {key: found[key] for key in found if key.startswith(self._prefix)})
        chance = random.Random(revision)
        while True:
            for _ in range(WRITES_BETWEEN_ROLLBACKS):
                await self._change(chance)
                await asyncio.sleep(PAUSE_S)
            earlier = chance.choice(self._states[-2 * WRITES_BETWEEN_ROLLBACKS :])
            if self._prefix == ROLLED_BACK.encode():
                with suppress(OutOfRange):
                    await self._roll_back(*earlier)
            elif chance.random() < 0.2:
                await self._engine.tables.compact(TABLE, earlier[0])

    async def _change(self, chance: random.Random) -> None:
        pairs, commands = dict(self._states[-1][1]), []
        for _ in range(4):
            number = chance.randrange(KEY_COUNT)
            key = b"%s%02d" % (self._prefix, number)
            if chance.random() < 0.25:
                commands.append(delete(key))
                pairs.pop(key, None)
            else:
                pairs[key] = chance.randbytes(VALUE_SIZES[number % len(VALUE_SIZES)])
                commands.append(put(key, pairs[key]))
        self._note("changing", pairs)
        command = Command(type=Command.SEQUENCE, sequence=commands)
        self._reach(await self._write(command), pairs)

    async def _write(self, command: Command) -> int:
        """Return the command's revision, which differs from its index after a swap."""
        replica = await self._engine.tables.for_write(TABLE)
        return (await propose(self._engine, replica, command)).revision

    async def _roll_back(self, revision: int, pairs: Pairs) -> None:
        keys = KeySelection(self._prefix, self._prefix + b"\xff")
        plan = plan_of(self._engine, Requester(0, "", b""), TABLE, keys, Moment(revision))
        replica = await self._engine.tables.for_write(TABLE)
        self._note("staging", pairs)
        self._reach(
            await StagedRollback(plan, StagedTable(self._engine, replica, Purpose.ROLLBACK)).run(),
            pairs,
        )

    def _reach(self, revision: int, pairs: Pairs) -> None:
        self._states.append((revision, pairs))
        with self._engine.snapshot() as snapshot:
            self._note("reached", pairs, revision, Timeline(snapshot, TABLE).oldest.floor)

    def _note(self, word: str, pairs: Pairs, *numbers: int) -> None:
        words = word, self._prefix.decode(), digest_of(pairs, self._prefix), *map(str, numbers)
        os.write(self._notes, " ".join(words).encode() + b"\n")


class State(NamedTuple):
    """The keys of a prefix at an acknowledged revision."""

    table: bytes
    prefix: bytes
    revision: int
    digest: str


@dataclass
class KnownPast:
    """What the writers know about the history of their tables."""

    states: list[State] = field(default_factory=list)
    newest: dict[bytes, tuple[str, ...]] = field(default_factory=dict)  # possible digests in TABLE
    # No revision of TABLE from this one on was trimmed or compacted; None if that is not known.
    floor_max: int | None = None


def check_past(snapshot: ReadSnapshot, known: KnownPast) -> None:
    """Assert that each known revision is exactly right, unless it may have been compacted."""
    for state in known.states:
        try:
            found = digest_of(pairs_at(snapshot, state.table, state.revision), state.prefix)
        except OutOfRange as error:
            floor_max = known.floor_max if state.table == TABLE else None
            may_be_gone = floor_max is None or state.revision < floor_max
            if not (may_be_gone and "has been compacted" in str(error)):
                raise AssertionError(f"{state} is lost: {error}") from None
        else:
            assert found == state.digest, f"{state} has other keys"
    for prefix, digests in known.newest.items():
        assert digest_of(pairs_at(snapshot, TABLE), prefix) in digests, f"{prefix!r} has other keys"
