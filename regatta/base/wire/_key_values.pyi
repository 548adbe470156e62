def take_records(
    records: bytes, start: int, size_max: int, allows_ttl: bool = True
) -> tuple[int, bytes, int]:
    """Return a command for the records from *start* on, of about *size_max* bytes at most.

    The result is the type of a Command, its encoded fields but for the type, and the end of the
    records that it has. That is *start* if the next record is incomplete. With the type DUMMY there
    is nothing to do, and the fields are those of a record that states a revision, if any. Raises
    FailedPrecondition for a key with a TTL unless *allows_ttl*, and ValueError for an invalid
    record.
    """
