from regatta.storage._read_snapshot import ReadSnapshot

def first_deadlines(snapshot: ReadSnapshot) -> dict[int, tuple[int, int]]:
    """Return the table id and the earliest deadline of each group whose table has deadlines."""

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
    """Return deadlines up to *until_ms* with their keys, in order, from behind *after* on.

    It stops at *count_max* keys, or when they have *bytes_max* bytes.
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
