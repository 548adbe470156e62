"""Checks the files in which rewinds and adoptions have saved the writes that they discard."""

import json
from collections import defaultdict

from regatta.cli.client.lost_writes import PRESENT
from tests.faults.system.invariants import Invariant
from tests.faults.system.ledger import Version
from tests.faults.system.states import selected
from tests.faults.system.world import World

Write = tuple[int, bytes, bytes]  # a revision, a key and its value


def saved_values(world: World) -> dict[str, set[tuple[bytes, bytes]]]:
    """Return the keys and values in all files, by table."""
    tables = defaultdict(set)
    for path in world.machines.directory.glob("saved-*"):
        for line in map(json.loads, path.read_text().splitlines()):
            if line["after"]:
                tables[line["table"]].add((line["key"].encode(), line["after"]["value"].encode()))
    return tables


def check_saved_files(world: World) -> None:
    """A list of writes has no gap: it also has the values that later writes have replaced."""
    for path in world.machines.directory.glob("saved-*"):
        tables: dict[str, set[Write]] = defaultdict(set)
        for line in map(json.loads, path.read_text().splitlines()):
            if line["after"] and line["event"] != PRESENT:
                write = line["revision"], line["key"].encode(), line["after"]["value"].encode()
                tables[line["table"]].add(write)
        for table, saved in tables.items():
            tips = world.ledger.at(table, max(saved)[0])
            missing = [writes_up_to(tip, min(saved)[0]) - saved for tip in tips]
            Invariant.DURABILITY.check(
                set() in missing, "a saved file omits a write", path.name, table, missing
            )


def writes_up_to(tip: Version, first_revision: int) -> set[Write]:
    return {
        (record.modified, key, record.value)
        for version in tip.lineage()
        for key, record in selected(version.state.records, b"").items()
        if first_revision <= record.modified <= tip.state.revision
    }
