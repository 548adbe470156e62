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
) -> list[tuple[bytes, int, int]]:
    """Return the revisions *after* one and up to *last*, as the `sequence` of commands.

    Each batch comes with its last revision and the checksum of that. It ends behind a write to a
    range, which may take long. *snapshot* has the outcomes of the *entries*; those of a table that
    *is followed* contain the entries of another cluster.
    """

def first_batch(snapshot: ReadSnapshot, group: int, entries: list[Entry]) -> tuple[int, int] | None:
    """Return the index of the first entry that applied some of another cluster, or None.

    The revision that the table had before it follows.
    """

def is_complete(message: bytes) -> bool:
    """Return whether a message consists of whole fields, so that others can be appended."""

def unknown_type(entries: bytes) -> int | None:
    """Return the first command type in a batch that this version doesn't know, or None."""
