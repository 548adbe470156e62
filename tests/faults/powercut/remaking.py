"""Makes and deletes a table over and over, within the daemon, and says what a cut may leave."""

import asyncio
import itertools
import os

from regatta.storage import TableState
from regatta.tables.engine import Engine
from tests.unit.cluster.replica.nodes import put, write

TABLE = b"remade"
PAUSE_S = 0.03


async def remake(engine: Engine, notes: int) -> None:
    """Go on for ever; *notes* is told of what is done and of what is begun.

    Some of the tables get no pair.
    """
    for turn in itertools.count():
        if TABLE in engine.tables:
            os.write(notes, b"deleting 0\n")
            await engine.tables.delete(TABLE)
            os.write(notes, b"deleted 0\n")
        if turn % 4 == 3:
            await engine.tables.for_write(TABLE)
        else:
            [index] = await write(engine, put(b"key"), table=TABLE)
            os.write(notes, b"made %d\n" % index)
        await asyncio.sleep(PAUSE_S)


def check_remade(table: TableState | None, revisions: list[int], told: tuple[str, int]) -> None:
    """Fail unless the table with pairs of these *revisions* may be there after what was *told*.

    The index is that of the last pair that was acknowledged.
    """
    word, index = told
    if word == "made":
        assert revisions == [index], f"{revisions} after {told}"
    elif word == "deleting":
        assert not revisions or revisions[0] >= index, f"{revisions} after {told}"
    elif table is not None:
        assert table.first_index > index, f"{table} after {told}"
