"""Tells apart the restore records of replacements, restores and rollbacks."""

import hashlib

from regatta.storage._read_snapshot import RestoreState, TableState

id_bytes = 16
PREFIX = b"\xffload\xff"


def stored_id(client_id: bytes) -> bytes:
    """Return the id of a replacement's restore record."""
    return (PREFIX + hashlib.sha256(client_id).digest())[:id_bytes]


def is_replacement(restore_id: bytes) -> bool:
    """Return whether a restore record belongs to a replacement."""
    return restore_id.startswith(PREFIX)


def is_restore(table: TableState, staged: RestoreState | None) -> bool:
    """Return whether a table has a restore record of neither a rollback nor a replacement."""
    return staged is not None and not (table.is_staging or is_replacement(staged.id))
