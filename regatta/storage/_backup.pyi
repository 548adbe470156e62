def records_of(
    table: bytes, chunk: bytes, last: bytes, has_markers: bool = False, has_leases: bool = False
) -> tuple[bytes, bytes]:
    """Return the backup records for a snapshot chunk of *table*, and the chunk's last key.

    *last* is the last key before the chunk. With *has_markers*, a marker precedes the records of
    each revision. Raises DataLoss if the chunk is malformed. If the table *has_leases*, raises
    OutOfRange for a chunk that empties it: no record can delete leases without naming them.
    """
