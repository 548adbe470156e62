def records_of(table: bytes, piece: bytes, last: bytes) -> tuple[bytes, bytes]:
    """Return a backup's records for a piece of *table*, and the last key of the piece.

    *last* is the last key before the piece. Raises DataLoss if the piece is malformed.
    """
