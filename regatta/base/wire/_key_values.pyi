def take_records(
    records: bytes, start: int, size_max: int, allows_ttl: bool = True, allows_versions: bool = True
) -> tuple[int, bytes, int]:
    """Build one command of about *size_max* bytes at most from the records at offset *start*.

    Returns the command type, its other fields encoded, and the offset after the records consumed.
    That offset is *start* if the next record is incomplete. The type DUMMY means that there is
    nothing to apply; the fields are then those of a record that carries a revision, if any. Raises
    FailedPrecondition for a key with a TTL unless *allows_ttl*, or with a version or a lease unless
    *allows_versions*, and ValueError for an invalid record.
    """
