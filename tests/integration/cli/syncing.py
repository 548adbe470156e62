"""Helpers for the tests of `regatta sync`."""

import os
from collections.abc import Callable, Mapping
from contextlib import closing
from pathlib import Path

from regatta.cli.syncing.attempts import Sync
from regatta.cli.syncing.exclusions import Exclusions
from regatta.cli.syncing.patterns import pattern
from regatta.cli.syncing.planning import Scope
from regatta_client import Table


def fill(directory: Path, files: Mapping[str, str | bytes]) -> Path:
    """Create files with their parents, and return the directory."""
    directory.mkdir(parents=True, exist_ok=True)
    for name, data in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(os.fsencode(data))
    return directory


def texts(table: Table) -> dict[str, str]:
    """Return the keys and values of a table."""
    return {
        os.fsdecode(pair.key): os.fsdecode(pair.value) for pair in table.scan(linearizable=True)
    }


def sync_with(
    table: Table,
    directory: Path,
    *interruptions: Callable[[], object],
    prefix: bytes = b"",
    deletes: bool = True,
    exclude: str = "*.own",
) -> tuple[Sync, int]:
    """Run a sync, with one interruption between each comparison and its write, while they last.

    Return the sync and the number of its attempts.
    """
    attempts = 0

    def interrupt(_plan: object) -> None:
        nonlocal attempts
        attempts += 1
        if attempts <= len(interruptions):
            interruptions[attempts - 1]()

    scope = Scope(prefix, Exclusions([pattern(exclude)]), deletes)
    with closing(Sync(table, bytes(directory), scope, keys_only=True)) as sync:
        sync.run(interrupt, dry_run=False)
    return sync, attempts
