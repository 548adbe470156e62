def revision_of_result(result: bytes, index: int) -> int:
    """Return the revision of the log entry *index*, given its encoded CommandResult."""
