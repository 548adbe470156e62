def records_of(table: bytes, piece: bytes, last: bytes) -> tuple[bytes, bytes]:
    """Return the backup records for a snapshot chunk of *table*, and the chunk's last key.

    *last* is the last key before the chunk. Raises DataLoss if the chunk is malformed.
    """
