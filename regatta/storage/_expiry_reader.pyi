from regatta.storage._read_snapshot import ReadSnapshot

def first_expiries(snapshot: ReadSnapshot) -> dict[int, tuple[int, int]]:
    """Return the table id and earliest expiry time of each group that has keys with a TTL."""

def has_expiry_times(snapshot: ReadSnapshot) -> bool:
    """Return whether any key has a TTL, including keys of staged and dropped tables."""

def due_keys(
    snapshot: ReadSnapshot,
    table: int,
    until_ms: int,
    count_max: int,
    bytes_max: int,
    after: tuple[int, bytes] = (0, b""),
) -> list[tuple[int, bytes]]:
    """Return (expiry time, key) for keys due by *until_ms*, in order, starting after *after*.

    Stops at *count_max* keys, or when their total size reaches *bytes_max*.
    """

def shifted_batch(
    snapshot: ReadSnapshot,
    group: int,
    shift_ms: int,
    count_max: int,
    bytes_max: int,
    before: tuple[int, bytes] | None = None,
) -> tuple[bytes, tuple[int, bytes]] | None:
    """Encode the batch of a TOUCH_BATCH that moves expiry times in a group's staged table.

    Keys are taken in descending order of (expiry time, key), starting below *before*, until there
    are *count_max* of them or their records have *bytes_max* bytes. Returns the encoded fields and
    the *before* of the next batch, or None if no key is left. Releases the GIL.
    """
