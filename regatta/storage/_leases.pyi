from regatta.storage._read_snapshot import ReadSnapshot

def read_lease(snapshot: ReadSnapshot, table_id: int, lease: int) -> tuple[bytes, int, int] | None:
    """Return the value, expiry time and create revision of a lease's record, or None."""

def attached_keys(snapshot: ReadSnapshot, table_id: int, lease: int) -> list[bytes]:
    """Return the keys of a lease, in order."""

def lock_keys(snapshot: ReadSnapshot, table_id: int) -> list[tuple[int, bytes, int]]:
    """Return the create revision, name and lease of each key of etcd's locks and elections."""
