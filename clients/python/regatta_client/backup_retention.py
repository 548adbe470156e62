"""Decides which earlier backups a new one displaces.

A run only displaces what it is a newer version of. So the backups of another cluster are never
deleted, and a backup without keys does not count against one that has keys.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import TypeVar

from regatta_client.backup_files import SavedTable, revision_block
from regatta_client.backup_manifest import StoredBackup

incarnation_digits = 32  # that identify a table; the rest identifies a position

Saved = TypeVar("Saved", StoredBackup, SavedTable)


class Ownership:
    """Tells the chains of the cluster that a run has reached from those of other clusters.

    Versions before 0.9 have no cluster id in a backup. The chains of such a backup, or of such a
    node, belong to the cluster if one of them has the incarnation of a chain that does.
    """

    def __init__(
        self, cluster: str, taken: Iterable[SavedTable], backups: Sequence[StoredBackup]
    ) -> None:
        """*taken* are the tables that the run has saved. *backups* are ordered newest first."""
        self._origins = {cluster} if cluster else set()
        incarnations = set(map(incarnation_of, taken))
        for backup in backups:
            for table in backup.chains:
                is_unknown = not (cluster and table.cluster)
                if is_unknown and table.incarnation and incarnation_of(table) in incarnations:
                    self._origins.add(table.cluster or backup.name)
            own = (table for table in backup.chains if self.has_chain(backup, table))
            incarnations.update(map(incarnation_of, own))

    def has_chain(self, backup: StoredBackup, table: SavedTable) -> bool:
        """Return whether a chain of a backup belongs to the cluster."""
        return (table.cluster or backup.name) in self._origins

    def has_backup(self, backup: StoredBackup) -> bool:
        """Return whether no chain in a backup belongs to another cluster."""
        return all(self.has_chain(backup, table) for table in backup.chains)


def incarnation_of(table: SavedTable) -> tuple[str, int]:
    """Return what identifies a table in its cluster until it is reset, restored or promoted."""
    return table.incarnation[:incarnation_digits], table.index // revision_block


def expired(
    current: Saved, older: Iterable[Saved], keep: int, is_whole: Callable[[Saved], bool]
) -> list[Saved]:
    """Return the *older* backups or chains, newest first, that *keep* whole ones displace."""
    found, count, count_with_keys = [], 1, int(current.has_keys)
    for backup in older:
        if (count_with_keys if backup.has_keys else count) >= keep:
            found.append(backup)
        elif is_whole(backup):
            count, count_with_keys = count + 1, count_with_keys + backup.has_keys
    return found


def replaced(current: StoredBackup, older: Iterable[StoredBackup]) -> list[StoredBackup]:
    """Return the previous backup with keys, and the empty ones since, if *current* displaces them.

    Still older ones were kept on request.
    """
    found = []
    for backup in older:
        if current.has_keys or not backup.has_keys:
            found.append(backup)
        if backup.has_keys:
            break
    return found
