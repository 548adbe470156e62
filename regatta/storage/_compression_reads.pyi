from typing import NamedTuple

from regatta.storage._read_snapshot import ReadSnapshot

class CompressionState(NamedTuple):
    name: bytes  # empty for a staged table or a snapshot transfer
    byte_count: int  # without compression
    stored_bytes: int
    has_dictionary: bool
    is_on: bool  # new records are compressed
    is_converting: bool  # existing records may not match `is_on` yet

def compression_of(snapshot: ReadSnapshot, table_id: int) -> CompressionState | None:
    """Return the state of a table id, or None if it is damaged, history or garbage."""

def has_dictionary(snapshot: ReadSnapshot, table_id: int) -> bool:
    """Return whether a table id, also that of an ended era, has a dictionary."""

def compression_candidates(snapshot: ReadSnapshot) -> list[int]:
    """Return the table ids that have a dictionary, or are large enough to get one."""
