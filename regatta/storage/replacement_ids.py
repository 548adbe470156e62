"""Tells the restore record of a replacement from those of restores and rollbacks, by its id."""

import hashlib

id_bytes = 16
PREFIX = b"\xffload\xff"


def stored_id(client_id: bytes) -> bytes:
    """Return the id of a replacement's restore record."""
    return (PREFIX + hashlib.sha256(client_id).digest())[:id_bytes]


def is_replacement(restore_id: bytes) -> bool:
    """Return whether a restore record belongs to a replacement."""
    return restore_id.startswith(PREFIX)
