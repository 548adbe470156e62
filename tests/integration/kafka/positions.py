"""Prints the positions stored with a table as JSON. Runs in a separate process.

A process may open an LMDB environment only once, and the test process may have others open.
"""

import json
import sys
from pathlib import Path

from regatta.storage import ReadSnapshot
from regatta.storage._env import Environment


def positions(directory: Path, table: str) -> list[tuple[str, int, int, int, int]]:
    """Return (topic, partition, next offset, applied, skipped) per partition of a stopped node."""
    environment = Environment(directory, checkpointed=True)
    snapshot = ReadSnapshot(environment)
    state = snapshot.find(table.encode())
    if state is None:
        return []
    return [
        (found.topic, found.partition, found.next, found.applied, found.skipped)
        for found in snapshot.positions(state.group)
    ]


if __name__ == "__main__":
    json.dump(positions(Path(sys.argv[1]), sys.argv[2]), sys.stdout)
