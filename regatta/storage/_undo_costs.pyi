from regatta.storage._read_snapshot import ReadSnapshot

ended_era_bytes: int  # what a former table counts in addition to its records

def batch_cost(snapshot: ReadSnapshot, table_id: int, batch: bytes, author_size: int) -> int:
    """Return an upper bound for the history of changing the keys in a Command's field `batch`."""

def range_cost(
    snapshot: ReadSnapshot,
    table_id: int,
    first: bytes,
    range_end: bytes,
    author_size: int,
    keys_max: int,
) -> tuple[int, bytes | None]:
    """Return that bound for up to *keys_max* keys of a range, and the next key if there is one."""
