"""Finds the former tables in whose keys the scrub has found damage."""

import logging
from contextlib import suppress

from regatta.base.errors import RegattaError
from regatta.base.printable import table_name
from regatta.storage import ReadSnapshot
from regatta.storage._env import Environment
from regatta.storage._history_reads import era_before, names_with_ended_eras

log = logging.getLogger("regatta.history")


def damaged_eras(data: Environment) -> list[tuple[bytes, int]]:
    """Log and return each table name that has a damaged era, with the last revision of that era.

    If the catalogue cannot be read, some are missing; reads of them return DATA_LOSS.
    """
    found = []
    with suppress(RegattaError), ReadSnapshot(data) as snapshot:
        for name in names_with_ended_eras(snapshot):
            ended = era_before(snapshot, name, or_detached=True)
            while ended is not None and not data.damage.covers(ended.table_id):
                ended = era_before(snapshot, name, ended.last, or_detached=True)
            if ended is not None:
                found.append((name, ended.last))
                log.error(
                    "the history of table %s up to revision %d is damaged, and is dropped",
                    *(table_name(name), ended.last),
                )
    return found
