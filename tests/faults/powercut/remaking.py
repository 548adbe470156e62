"""Repeatedly creates and deletes a table inside the daemon, and checks the table after a cut."""

import asyncio
import itertools
import os

from regatta.storage import TableState
from regatta.tables.engine import Engine
from tests.unit.cluster.replica.nodes import put, write

TABLE = b"remade"
PAUSE_S = 0.03


async def remake(engine: Engine, notes: int) -> None:
    """Create and delete the table forever, logging started and finished steps to *notes*.

    Some of the tables stay empty.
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


def check_remade(table: TableState | None, revisions: list[int], reported: tuple[str, int]) -> None:
    """Assert that a table with keys of these *revisions* agrees with the last note, *reported*.

    The note's index is that of the last acknowledged put.
    """
    word, index = reported
    if word == "made":
        assert revisions == [index], f"{revisions} after {reported}"
    elif word == "deleting":
        assert not revisions or revisions[0] >= index, f"{revisions} after {reported}"
    elif table is not None:
        assert table.first_index > index, f"{table} after {reported}"
