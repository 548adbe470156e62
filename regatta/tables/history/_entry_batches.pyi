from regatta.raft import Entry
from regatta.storage import ReadSnapshot

def encode_batches(
    snapshot: ReadSnapshot,
    group: int,
    entries: list[Entry],
    after: int,
    *,
    is_followed: bool,
    revision_offset: int = 0,
    last: int = ...,
    until_ms: int = ...,
) -> tuple[list[tuple[bytes, int, int]], int, int]:
    """Return the revisions after *after* and up to *last*, encoded as `sequence` fields.

    Each batch comes with its last revision and that revision's checksum. A batch ends after a range
    write, which may be slow to apply. *snapshot* must have the outcomes of the *entries*. If
    *is_followed* is set, the entries contain the entries of the leader cluster.

    The batches end before the first write that is later than *until_ms*. Also returns the index of
    the last entry that was read completely, and the time of that write; each is 0 if there is none.
    """

def first_batch(snapshot: ReadSnapshot, group: int, entries: list[Entry]) -> tuple[int, int] | None:
    """Return the index of the first entry that applied a replicated batch, or None.

    The index is paired with the table's revision before that entry.
    """

def write_time(snapshot: ReadSnapshot, group: int, entry: Entry, last: int) -> int | None:
    """Return the time of an entry, or None if it is not a write; 0 if it has no time.

    For a replicated batch, return the time of its last write up to the revision *last*.
    """

def is_complete(message: bytes) -> bool:
    """Return whether a message consists of complete fields, so that more can be appended."""

def unknown_type(entries: bytes) -> int | None:
    """Return the first command type in a batch that this version doesn't know, or None."""
