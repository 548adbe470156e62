from regatta.storage._read_snapshot import ReadSnapshot

def has_staged_table(snapshot: ReadSnapshot, group: int) -> bool:
    """Return whether a group has a restore record in any slot."""

def check_not_undeleting(snapshot: ReadSnapshot, group: int) -> None:
    """Raise Unavailable, as the state machine would, if a hidden table is being undeleted."""
